package adminapi

import (
	"encoding/json"
	"time"
)

// Steps of a repair, in order. The last three are final.
const (
	StepQueued       = "queued"
	StepSealing      = "sealing"
	StepTransferring = "transferring"
	StepAdopting     = "adopting"
	StepCatchingUp   = "catching-up"
	StepPromoting    = "promoting"
	StepDone         = "done"
	StepFailed       = "failed"
	StepCancelled    = "cancelled"
)

// Outcomes of a repair.
const (
	// OutcomeHealthy: the destination confirmed that it has all records up to the floor, and votes.
	OutcomeHealthy = "healthy"
	// OutcomeGap: it ended, and offsets are missing at the destination; Gap counts them, Cause says why.
	OutcomeGap = "gap"
	// OutcomeNothingToRepair: the replica was already healthy.
	OutcomeNothingToRepair = "nothing-to-repair"
	// OutcomeRefused: fenced, not allowed, never written, or nothing to repair from; Cause says which.
	OutcomeRefused   = "refused"
	OutcomeFailed    = "failed"
	OutcomeCancelled = "cancelled"
	// OutcomePlanned: a dry run; nothing was started.
	OutcomePlanned = "planned"
)

// Repair is a repair job, or the plan for one. All nodes return the same information.
type Repair struct {
	// ID is 0 in a plan.
	ID uint64 `json:"id"`
	// Range is TOPIC/N.
	Range       string `json:"range"`
	TopicID     string `json:"topic_id"`
	Destination string `json:"destination"`
	// Replaces is the node whose replica is removed when the new replica votes, if any.
	Replaces string `json:"replaces,omitempty"`
	// Origin is operator, heal, drain, replace or balance; Reason says why it was started.
	Origin   string `json:"origin"`
	Reason   string `json:"reason,omitempty"`
	SealTail bool   `json:"seal_tail"`
	// InPlace is true if only the damaged segments of an otherwise healthy replica are replaced.
	InPlace bool `json:"in_place"`
	// Attempts counts restarts of the job, for example after a leader change.
	Attempts int `json:"attempts"`
	// MaxRate is in bytes per second. 0 selects the default budget, which adapts to client load.
	MaxRate int64 `json:"max_rate"`

	Step string `json:"step"`
	// Waiting is the reason why the job makes no progress, if any.
	Waiting string `json:"waiting"`
	// Sources lists the nodes that data is or was copied from. DroppedSources lists those that are no longer trusted.
	Sources        []string        `json:"sources"`
	DroppedSources []DroppedSource `json:"dropped_sources"`
	LastError      string          `json:"last_error"`

	// SealedEnd is the end offset of the segments to copy, or -1 if not known yet. RecordsSealed counts the records that
	// were sealed for this repair.
	SealedEnd     int64 `json:"sealed_end"`
	RecordsSealed int64 `json:"records_sealed"`
	// Segments and Bytes are the planned amount to copy, or the actual amount when the job has finished.
	Segments int   `json:"segments"`
	Bytes    int64 `json:"bytes"`
	// BytesDone of BytesTotal are verified and on the destination's disk.
	BytesDone      int64 `json:"bytes_done"`
	BytesTotal     int64 `json:"bytes_total"`
	BytesPerSecond int64 `json:"bytes_per_second"`
	// ETAMS is the estimated remaining time, or -1 if unknown.
	ETAMS int64 `json:"eta_ms"`

	// ReplicaID is the destination's new replica; 0 before it has one.
	ReplicaID uint64 `json:"replica_id"`
	// Floor, LogEnd and Voter were read back from the destination; -1 before.
	Floor  int64 `json:"floor"`
	LogEnd int64 `json:"log_end"`
	// Gap is the number of offsets below the floor that the destination lacks; -1 if it was not measured.
	Gap   int64 `json:"gap"`
	Voter bool  `json:"voter"`
	// Outcome is empty before the end; Cause says why it is not OutcomeHealthy.
	Outcome string `json:"outcome"`
	Cause   string `json:"cause"`
	// Warning is set in the response to SubmitRepairs if the repair makes a change that the request did not name. It
	// says how to undo that change. It also names the options that a running repair lacks, if the request joins one.
	Warning string `json:"warning,omitempty"`

	// CreatedAt and UpdatedAt come from the nodes' clocks, and are only informational.
	CreatedAt time.Time `json:"created_at"`
	UpdatedAt time.Time `json:"updated_at"`
}

// Ended reports whether the job has taken its last step.
func (r *Repair) Ended() bool {
	return r.Step == StepDone || r.Step == StepFailed || r.Step == StepCancelled
}

// MarshalJSON writes lists that are nil as empty ones.
func (r Repair) MarshalJSON() ([]byte, error) {
	type plain Repair
	if r.Sources == nil {
		r.Sources = []string{}
	}
	if r.DroppedSources == nil {
		r.DroppedSources = []DroppedSource{}
	}
	return json.Marshal(plain(r))
}

// DroppedSource is a source that a repair no longer trusts.
type DroppedSource struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
}

// RepairID names a repair job.
type RepairID struct {
	ID uint64 `path:"id"`
}

func (req *RepairID) check() error {
	if req.ID == 0 {
		return Errorf(CodeInvalid, "repair 0: want a number from 1").WithHint("vtopctl repair list --all shows them")
	}
	return nil
}

// RepairsRequest lists the unfinished jobs, or all jobs if All is set.
type RepairsRequest struct {
	// All includes the jobs that have ended.
	All bool `query:"all"`
}

// RepairRequest asks for repairs.
type RepairRequest struct {
	// Topic and Range identify one range. Omit them and set All to repair every unhealthy replica on Destination.
	// Range is required if the topic has several.
	Topic string `json:"topic,omitempty"`
	Range int32  `json:"range"`
	All   bool   `json:"all,omitempty"`
	// Destination is required.
	Destination string `json:"destination"`
	// Replaces is the node whose replica should be removed.
	Replaces string `json:"replaces,omitempty"`
	// Add adds a replica and increases the replication factor. If the range has no room for Destination, and neither
	// Add nor Replaces is set, Destination replaces a lost replica or else is added, with a Repair.Warning.
	Add bool `json:"add,omitempty"`
	// SealTail makes the leader seal its tail first, so that fewer records come from the leader.
	SealTail bool `json:"seal_tail,omitempty"`
	// Sources restricts the nodes to copy from. If it is empty, any healthy replica may be used.
	Sources []string `json:"sources,omitempty"`
	// MaxRate is in bytes a second; 0 means the default budget.
	MaxRate int64 `json:"max_rate,omitempty"`
	// DryRun only returns the plan.
	DryRun bool `json:"dry_run,omitempty"`
}

// SealRequest asks the leader to seal the tail of a range.
type SealRequest struct {
	RangeRequest
	// Epoch is the expected lease epoch; 0 accepts any epoch.
	Epoch int32 `json:"epoch,omitempty"`
}

func (req *SealRequest) check() error {
	if req.Epoch < 0 {
		return Errorf(CodeInvalid, "epoch %d: want one from 1, or 0 for the current one", req.Epoch)
	}
	return nil
}

// SealResult says what a seal did.
type SealResult struct {
	// Range is TOPIC/N.
	Range         string `json:"range"`
	Leader        string `json:"leader"`
	Epoch         int32  `json:"epoch"`
	SealedEnd     int64  `json:"sealed_end"`
	RecordsSealed int64  `json:"records_sealed"`
	// Segments is how many sealed segments the range has now.
	Segments int `json:"segments"`
}

// InTopic returns the topic that the request is about; empty with All.
func (req RepairRequest) InTopic() string { return req.Topic }

func (req *RepairRequest) check() error {
	switch {
	case req.Destination == "":
		return Errorf(CodeInvalid, "no destination").WithHint("add --node DEST")
	case req.All == (req.Topic != ""):
		return Errorf(CodeInvalid, "topic %q with all %t: want one range or all", req.Topic, req.All).
			WithHint("use TOPIC/N --node DEST, or --node DEST --all")
	case req.Range < 0:
		return Errorf(CodeInvalid, "range %d: want a number from 0", req.Range).WithHint("name a range as TOPIC/N")
	case req.MaxRate < 0:
		return Errorf(CodeInvalid, "max_rate %d: want bytes a second, or 0 for the default budget", req.MaxRate)
	case req.Replaces == req.Destination:
		return Errorf(CodeInvalid, "node %q cannot replace itself", req.Destination).
			WithHint("leave --replace out to repair the replica where it is")
	}
	if req.Add && (req.All || req.Replaces != "") {
		return Errorf(CodeInvalid, "add can't be combined with all (%t) or replaces (%q)", req.All,
			req.Replaces).WithHint("leave --add out, or name one range without --replace")
	}
	for _, s := range req.Sources {
		if s == "" || s == req.Destination {
			return Errorf(CodeInvalid, "source %q of a repair of %q: want another node", s, req.Destination)
		}
	}
	return nil
}
