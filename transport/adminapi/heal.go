package adminapi

import (
	"time"
)

// HealStatus describes the running and blocked automatic repairs.
type HealStatus struct {
	Paused bool `json:"paused"`
	// Why and Since describe the pause. Since uses the clock of the node that received the request.
	Why   string    `json:"why,omitempty"`
	Since time.Time `json:"since,omitzero"`
	// AfterMS is --heal-after: how long a node must be down before its replicas are rebuilt.
	AfterMS int64 `json:"after_ms"`
	// Running counts the automatic repairs in progress. Limit is the maximum for healing and drains together, or -1 if
	// the Raft leader did not respond.
	Running int `json:"running"`
	Limit   int `json:"limit"`
	// Gone lists the nodes that are down, with the time left until their replicas are rebuilt.
	Gone []GoneNode `json:"gone"`
	// Stuck are ranges that cannot be healed, and why.
	Stuck []Reason `json:"stuck"`
	// Repairs are those that healing started and that have not ended.
	Repairs []Repair `json:"repairs"`
}

// GoneNode is a node that is down.
type GoneNode struct {
	Node string `json:"node"`
	// GoneMS is the downtime, or -1 if unknown. LeftMS is the time until the node is replaced, or 0 if that is due.
	GoneMS   int64 `json:"gone_ms"`
	LeftMS   int64 `json:"left_ms"`
	Replicas int   `json:"replicas"`
}
