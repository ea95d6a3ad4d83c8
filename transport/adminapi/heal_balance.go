package adminapi

import (
	"time"
)

// PauseRequest says why healing or balancing is paused.
type PauseRequest struct {
	// Why is shown with the pause, for other operators.
	Why string `json:"why,omitempty"`
}

// Pause says whether healing or balancing is paused.
type Pause struct {
	Paused bool `json:"paused"`
	// Why and Since describe the pause. Since uses the clock of the node that received the request.
	Why   string    `json:"why,omitempty"`
	Since time.Time `json:"since,omitzero"`
}

// HealStatus describes the running and blocked automatic repairs.
type HealStatus struct {
	Pause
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
	// DiskFull: vtopd runs there, but cannot serve because its disk is full.
	DiskFull bool `json:"disk_full,omitempty"`
}

// BalanceStatus describes the load of each node, and the moves that will even it out.
type BalanceStatus struct {
	Pause
	// Nodes lists the nodes that take part in balancing: those that are active and alive.
	Nodes []BalanceNode `json:"nodes"`
	// Moves lists the next planned moves, at most 1000. It is empty if the shares are equal.
	Moves []BalanceMove `json:"moves"`
	// StoppedRanges is the number of ranges that take no writes because of full disks. Their replicas move to nodes with
	// room, whatever the shares are. Moves does not have these moves.
	StoppedRanges int `json:"stopped_ranges,omitempty"`
	// Repairs are the moves under way.
	Repairs []Repair `json:"repairs"`
	// Waiting says why the planned moves have not started. It is missing if there are none, or during a pause.
	Waiting *BalanceWait `json:"waiting,omitempty"`
}

// BalanceWait is the reason why no planned move starts yet.
type BalanceWait struct {
	Reason string `json:"reason"`
	// LeftMS is roughly the time until the next move starts, or -1 if that depends on something else.
	LeftMS int64 `json:"left_ms"`
}

// BalanceNode is the load that is assigned to a node.
type BalanceNode struct {
	Node string `json:"node"`
	// Bytes counts sealed segments. First is the number of ranges for which the node is the preferred leader.
	Bytes    int64 `json:"bytes"`
	Replicas int   `json:"replicas"`
	First    int   `json:"first"`
}

// BalanceMove moves a replica to another node. If Bytes is 0, it may change only the preferred leader.
type BalanceMove struct {
	Range string `json:"range"`
	From  string `json:"from"`
	To    string `json:"to"`
	Bytes int64  `json:"bytes"`
	// Target lists the nodes that will hold the range, the preferred leader first.
	Target []string `json:"target"`
}
