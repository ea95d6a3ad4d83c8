package adminapi

// DrainRequest begins or ends a drain.
type DrainRequest struct {
	NodeRequest
	// Cancel makes a draining node active again.
	Cancel bool `json:"cancel,omitempty"`
	// DryRun only reports what would move, and where to.
	DryRun bool `json:"dry_run,omitempty"`
}

// DrainResult is the progress of a drain. Draining is a state of the node, so it continues after the client
// disconnects.
type DrainResult struct {
	Node string `json:"node"`
	// State is active, draining or gone.
	State      string `json:"state"`
	LeasesLeft int    `json:"leases_left"`
	// ReplicasLeft includes the replicas that a repair or a restore is about to give the node.
	ReplicasLeft int `json:"replicas_left"`
	// Repairs are the jobs that move its replicas away.
	Repairs []uint64 `json:"repairs"`
	// Stuck lists the replicas that can't be moved, with the reasons. The subject "metadata" is the node's Raft vote.
	Stuck []Reason `json:"stuck"`
	// RaftVote is set if the node has no replica left, but is still a Raft voter. It is "moving", or "kept" if too few
	// other nodes can vote.
	RaftVote string `json:"raft_vote,omitempty"`
	// Done: nothing is left on the node, and Raft does not need it; it may be stopped and removed.
	Done bool `json:"done"`
}

// Reason describes an obstacle and its remedy.
type Reason struct {
	// Subject is TOPIC/N or a node's name.
	Subject string `json:"subject"`
	Message string `json:"message"`
	Hint    string `json:"hint,omitempty"`
	// Permanent and PausesTopic are set only in SafeToStop. Permanent says that the reason lasts until an operator acts.
	// PausesTopic names the topic if the reason is that it has fewer than three replicas.
	Permanent   bool   `json:"permanent,omitempty"`
	PausesTopic string `json:"pauses_topic,omitempty"`
}

// RemoveResult says whether a node was taken out of the metadata.
type RemoveResult struct {
	Node    string `json:"node"`
	Removed bool   `json:"removed"`
	// Left are the leases and replicas that it still has, if it was not removed.
	Left []Reason `json:"left"`
}

// ReplaceRequest asks the cluster to replace a node.
type ReplaceRequest struct {
	NodeRequest
	// With is the node that takes its place: another name, or the same one if a pending node claims it.
	With   string `json:"with"`
	DryRun bool   `json:"dry_run,omitempty"`
	// AcceptDataLoss admits the pending node even if the old disk may have the last copy of some records.
	AcceptDataLoss bool `json:"accept_data_loss,omitempty"`
}

func (req *ReplaceRequest) check() error {
	if req.With == "" {
		return Errorf(CodeInvalid, "no node to replace %q with", req.Node).WithHint("use vtopctl node replace OLD NEW")
	}
	return nil
}

// LastCopy is a range of which the disk of a node may have the last copy. Offsets [From, To) would be lost with it.
type LastCopy struct {
	Range string `json:"range"`
	From  int64  `json:"from"`
	To    int64  `json:"to"`
}

// ReplaceResult says what a replacement started.
type ReplaceResult struct {
	Node string `json:"node"`
	With string `json:"with"`
	// Admitted is true if a pending node was admitted under the name With.
	Admitted bool `json:"admitted"`
	// Repairs are the jobs that rebuild the replicas.
	Repairs []Repair `json:"repairs"`
	// LastCopies were given up, or would be.
	LastCopies []LastCopy `json:"last_copies,omitempty"`
}

// SafeToStop says what the cluster would lose while a node is stopped.
type SafeToStop struct {
	Node string `json:"node"`
	// Safe is true if every range and Raft keep their majority. It is false if that could not be checked.
	Safe bool `json:"safe"`
	// Reasons say why not.
	Reasons []Reason `json:"reasons"`
	// Unknown lists the checks that could not be made.
	Unknown []Reason `json:"unknown"`
}
