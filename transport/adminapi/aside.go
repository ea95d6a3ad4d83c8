package adminapi

// SetAside is a file or directory that a node has set aside, such as a replica that was moved away.
type SetAside struct {
	Node string `json:"node"`
	Path string `json:"path"`
	// Range is empty if the item belongs to none.
	Range string `json:"range,omitempty"`
	// Cause is removed, replaced, write_journal, damaged_journal, rollback, raft_entries, old_metadata or unknown. Detail
	// has the words that the node noted at the time.
	Cause  string `json:"cause"`
	Detail string `json:"detail,omitempty"`
	// Bytes is the size of all its files, and DeletableBytes the size of those that may go.
	Bytes          int64 `json:"bytes"`
	DeletableBytes int64 `json:"deletable_bytes"`
	// Verdict is may_go, waits, stays or unchecked, and Reason explains it.
	Verdict string `json:"verdict"`
	Reason  string `json:"reason"`
	// Automatic is true if the node deletes it without being asked, once it may go.
	Automatic bool `json:"automatic"`
	// Deleted is true if this call has deleted the files that may go. Error says why it could not.
	Deleted bool   `json:"deleted,omitempty"`
	Error   string `json:"error,omitempty"`
}

// SetAsideRequest limits a call to one node, if Node is not empty.
type SetAsideRequest struct {
	// Node is the name of a node.
	Node string `query:"node"`
}

// SetAsideList has the items of the nodes that answered, by node and path.
type SetAsideList struct {
	Items []SetAside `json:"items"`
	// Unanswered has the error of each other node.
	Unanswered map[string]string `json:"unanswered,omitempty"`
}

// SetAsideSummary counts what was set aside, as of the nodes' last checks.
type SetAsideSummary struct {
	Count          int   `json:"count"`
	Bytes          int64 `json:"bytes"`
	DeletableBytes int64 `json:"deletable_bytes"`
	// Items has the largest ones, at most 100 for each node.
	Items []SetAside `json:"items"`
}
