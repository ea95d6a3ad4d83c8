package adminapi

import (
	"time"
)

// BalanceStatus describes the load of each node, and the moves that will even it out.
type BalanceStatus struct {
	Paused bool `json:"paused"`
	// Why and Since describe the pause. Since uses the clock of the node that received the request.
	Why   string    `json:"why,omitempty"`
	Since time.Time `json:"since,omitzero"`
	// Nodes lists the nodes that take part in balancing: those that are active and alive.
	Nodes []BalanceNode `json:"nodes"`
	// Moves lists the next planned moves, at most 1000. It is empty if the cluster is balanced.
	Moves []BalanceMove `json:"moves"`
	// Repairs are the moves under way.
	Repairs []Repair `json:"repairs"`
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
