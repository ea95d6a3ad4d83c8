package adminapi

// GossipKey is a new gossip key.
type GossipKey struct {
	// Key is 16, 24 or 32 bytes in base64.
	Key string `json:"key"`
	// Step is set in requests to a single node: add, use or retire.
	Step string `json:"step,omitempty"`
}

// GossipRotation is the progress of a gossip key rotation.
type GossipRotation struct {
	// Done: every node uses the new key and accepts no other.
	Done  bool             `json:"done"`
	Nodes []GossipKeyState `json:"nodes"`
}

// GossipKeyState is one node's progress in a gossip key rotation.
type GossipKeyState struct {
	Node string `json:"node"`
	// Step is the last one that the node has taken with the new key: empty, add, use or retire.
	Step string `json:"step"`
	// Reason says why the node did not take the next step; empty if it did, or if it waits for others.
	Reason string `json:"reason,omitempty"`
}
