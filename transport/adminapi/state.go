package adminapi

import (
	"time"
)

// Results of a metadata comparison.
const (
	StateSame    = "same"
	StateDiffers = "differs"
	// StateUnknown: a node did not respond, or could not reach the common index. It never counts as same (I12).
	StateUnknown = "unknown"
)

// maxStateWait bounds how long a node waits for an index.
const maxStateWait = 10 * time.Second

// StateHashRequest asks for the hash of a node's state at Index. If the node does not apply that index within WaitMS,
// it hashes its current state.
type StateHashRequest struct {
	Index  uint64 `query:"index"`
	WaitMS int64  `query:"wait_ms"`
}

func (req *StateHashRequest) check() error {
	if req.WaitMS > maxStateWait.Milliseconds() {
		return Errorf(CodeInvalid, "wait_ms %d: want a number from 0 to %d", req.WaitMS, maxStateWait.Milliseconds())
	}
	return nil
}

// StateHash is the hash of one node's metadata.
type StateHash struct {
	Node string `json:"node"`
	// Index is the index of the last applied command, or -1 if the node did not respond.
	Index int64 `json:"index"`
	// Hash is the SHA-256 of the state, in hexadecimal. Nodes with the same index must have the same hash.
	Hash    string `json:"hash,omitempty"`
	Version string `json:"version,omitempty"`
	// Verdict is same, differs or unknown, compared with the most common state; the first node by name breaks a tie.
	// Reason explains any verdict other than same.
	Verdict string `json:"verdict"`
	Reason  string `json:"reason,omitempty"`
}

// StateHashes compares the metadata of all nodes that are not gone.
type StateHashes struct {
	// Index is the Raft index of the comparison, or -1 if no node responded.
	Index int64 `json:"index"`
	// Verdict is same if every node's is; else differs if one differs; else unknown.
	Verdict string `json:"verdict"`
	// Nodes are ordered by name.
	Nodes []StateHash `json:"nodes"`
}
