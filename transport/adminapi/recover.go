package adminapi

// RecoverRequest is for a range that lost its majority.
type RecoverRequest struct {
	RangeRequest
	// From is the node whose replica is kept. A dry run without it shows the plan for the longest one.
	From string `json:"from"`
	// Empty gives up every record: no replica is left, and From gets an empty one.
	Empty bool `json:"empty,omitempty"`
	// AcceptDataLoss is required, except in a dry run.
	AcceptDataLoss bool `json:"accept_data_loss,omitempty"`
	// DryRun only returns the plan.
	DryRun bool `json:"dry_run,omitempty"`
	// ConfigVersion is the version from the confirmed plan. If it is not 0, it must match the range's current version.
	ConfigVersion uint64 `json:"config_version,omitempty"`
}

func (req *RecoverRequest) check() error {
	if req.From == "" && (req.Empty || !req.DryRun) {
		return Errorf(CodeInvalid, "add --from NODE").WithHint("a dry run without --from names the longest replica")
	}
	if !req.DryRun && !req.AcceptDataLoss {
		return Errorf(CodeInvalid, "a recovery can lose acknowledged records permanently").
			WithHint("check with --dry-run first, then add --accept-data-loss")
	}
	return nil
}

// RecoverPlan says what a recovery keeps and loses.
type RecoverPlan struct {
	// Range is TOPIC/N.
	Range     string `json:"range"`
	From      string `json:"from"`
	ReplicaID uint64 `json:"replica_id"`
	// ConfigVersion is the range's configuration version when the plan was made.
	ConfigVersion uint64 `json:"config_version"`
	// Floor is the committed floor. KeepEnd is the end that the replica reported, or -1 if it did not respond.
	Floor    int64 `json:"floor"`
	LogStart int64 `json:"log_start"`
	KeepEnd  int64 `json:"keep_end"`
	// Lost are offsets that were acknowledged, or may have been, and will be gone.
	Lost []LostOffsets `json:"lost"`
	// Unreadable are the offsets below KeepEnd that the replica has in damaged or missing sealed segments.
	Unreadable []OffsetSpan `json:"unreadable,omitempty"`
	// NothingLost is true only if it is proven that the replica has every acknowledged record. An empty Lost is no proof.
	NothingLost bool `json:"nothing_lost"`
	// Gap says that new records begin after a gap in the offsets. Otherwise they begin at KeepEnd.
	Gap bool `json:"gap,omitempty"`
	// Longest is the node whose replica has the most readable offsets, among those that have answered.
	Longest string `json:"longest,omitempty"`
	// Transactions are the transactional ids whose open transaction includes the range. The recovery aborts them.
	Transactions []string `json:"aborted_transactions,omitempty"`
	// Voters lists the current voters and their reported state.
	Voters []RecoverVoter `json:"voters"`
	// Warnings lists checks that could not be made, and better choices for From.
	Warnings []Reason `json:"warnings"`
	// Backup is the point that has the most records of the range, if any has some.
	Backup *RangeBackup `json:"backup,omitempty"`
	// Applied is false in a dry run.
	Applied bool `json:"applied"`
	// Epoch is the first epoch after the recovery. It is set if Applied is true.
	Epoch int32 `json:"epoch,omitempty"`
}

// LostOffsets are the offsets in [From, To).
type LostOffsets struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// Promised is true for offsets that are known to have been committed. For other offsets, no remaining node knows
	// whether they were acknowledged.
	Promised bool `json:"promised"`
}

// OffsetSpan is the offsets in [From, To).
type OffsetSpan struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// RecoverVoter is one voter of a range that lost its majority.
type RecoverVoter struct {
	Node      string `json:"node"`
	ReplicaID uint64 `json:"replica_id"`
	Alive     bool   `json:"alive"`
	// State is the state that the replica reported: damaged if it lacks only a bad segment, unknown if it did not
	// respond.
	State string `json:"state"`
	// LogEnd is the end of its valid records, or -1 if unknown.
	LogEnd int64  `json:"log_end"`
	Reason string `json:"reason,omitempty"`
}
