package fsm

import "github.com/vtop-log/vtop"

// RepairID identifies a repair job. Ids are assigned from 1 and never reused; 0 means none.
type RepairID uint64

// RepairStep is the present step of a repair job. Steps rise, unless the job starts again (RepairUpdate).
type RepairStep uint8

const (
	// RepairQueued: the destination has not started, or has to start again.
	RepairQueued RepairStep = iota + 1
	// RepairSealing: the destination asks the leader to seal the end of its log, and for the list of sealed segments.
	RepairSealing
	// RepairTransferring: the destination copies the sealed segments.
	RepairTransferring
	// RepairAdopting: the leader adds a learner, and the copied segments become its log in one step (I11).
	RepairAdopting
	// RepairCatchingUp: the learner follows the leader's log.
	RepairCatchingUp
	// RepairPromoting: the learner has all committed records and waits to become a voter.
	RepairPromoting
	// RepairDone: ended, and the result was measured on the destination: the replica is healthy or has a gap.
	RepairDone
	// RepairFailed: ended with an error; the job has the cause.
	RepairFailed
	// RepairCancelled: ended by an operator or the cluster, or because the range was deleted.
	RepairCancelled
)

var repairStepNames = []string{
	RepairQueued: "queued", RepairSealing: "sealing", RepairTransferring: "transferring", RepairAdopting: "adopting",
	RepairCatchingUp: "catching-up", RepairPromoting: "promoting", RepairDone: "done", RepairFailed: "failed",
	RepairCancelled: "cancelled",
}

// String returns the name that operators see.
func (s RepairStep) String() string { return nameOf(s, repairStepNames) }

// Active reports whether the job has not ended.
func (s RepairStep) Active() bool { return s >= RepairQueued && s <= RepairPromoting }

// RepairOrigin says who requested a repair.
type RepairOrigin uint8

const (
	// OriginOperator: an operator or a client.
	OriginOperator RepairOrigin = iota + 1
	// OriginHeal: the cluster, to replace a missing or damaged replica.
	OriginHeal
	// OriginDrain: the cluster, to move replicas away from a draining node.
	OriginDrain
	// OriginReplace: an operator who replaces one node with another.
	OriginReplace
	// OriginBalance: the cluster, to spread replicas evenly over the nodes.
	OriginBalance
)

var repairOriginNames = []string{
	OriginOperator: "operator",
	OriginHeal:     "heal",
	OriginDrain:    "drain",
	OriginReplace:  "replace",
	OriginBalance:  "balance",
}

// String returns the name that operators see.
func (o RepairOrigin) String() string { return nameOf(o, repairOriginNames) }

// RepairOutcome is the result of a repair job.
type RepairOutcome uint8

const (
	// OutcomeNone: the job has not ended.
	OutcomeNone RepairOutcome = iota
	// OutcomeHealthy: the replica is healthy. It has all records up to the floor, and it votes.
	OutcomeHealthy
	// OutcomeGap: the replica lacks offsets. The job has their measured number and the cause.
	OutcomeGap
	// OutcomeFailed: the repair was not possible.
	OutcomeFailed
	// OutcomeRefused: the repair is not allowed: it was fenced, the range was never written to, or no source exists.
	OutcomeRefused
	// OutcomeCancelled: the repair is no longer needed.
	OutcomeCancelled
)

var repairOutcomeNames = []string{
	OutcomeHealthy:   "healthy",
	OutcomeGap:       "gap",
	OutcomeFailed:    "failed",
	OutcomeRefused:   "refused",
	OutcomeCancelled: "cancelled",
}

// String returns the name that operators see; empty for OutcomeNone.
func (o RepairOutcome) String() string {
	if o == OutcomeNone {
		return ""
	}
	return nameOf(o, repairOutcomeNames)
}

// Transfer says how the data of a replica is copied, and who requested it.
type Transfer struct {
	// SealTail makes the leader seal the end of its log first, so that sealed segments contain everything up to its log
	// end.
	SealTail bool `cbor:"1,keyasint,omitempty"`
	// Sources lists the nodes to copy from, at most MaxRepairSources. If it is empty, the destination chooses.
	Sources []vtop.NodeName `cbor:"2,keyasint,omitempty"`
	// MaxRate is in bytes per second; 0 uses the normal budget, which gives priority to clients.
	MaxRate int64        `cbor:"3,keyasint,omitempty"`
	Origin  RepairOrigin `cbor:"4,keyasint,omitempty"`
	// Reason is displayed to operators.
	Reason string `cbor:"5,keyasint,omitempty"`
}

// DroppedSource is a source that a repair has stopped using.
type DroppedSource struct {
	Node   vtop.NodeName `cbor:"1,keyasint,omitempty"`
	Reason string        `cbor:"2,keyasint,omitempty"`
}

// RepairProgress is the state of a job as reported by its destination. Each update replaces all of it.
type RepairProgress struct {
	// Epoch is the epoch of the leader that has provided the list of sealed segments; NoEpoch before that.
	Epoch vtop.Epoch `cbor:"1,keyasint,omitempty"`
	// SealedEnd is the end of the sealed segments to copy; NoOffset until it is known.
	SealedEnd vtop.Offset `cbor:"2,keyasint,omitempty"`
	// RecordsSealed is the number of records that were sealed for this job.
	RecordsSealed int64 `cbor:"3,keyasint,omitempty"`
	// Segments is the number of segments that the replica needs, including those that need not be copied.
	Segments   int32 `cbor:"4,keyasint,omitempty"`
	BytesTotal int64 `cbor:"5,keyasint,omitempty"`
	BytesDone  int64 `cbor:"6,keyasint,omitempty"`
	// CopiedTo is the offset up to which the destination has everything from the log start on. Retention keeps the
	// rest; see RepairJob.Keeps.
	CopiedTo vtop.Offset `cbor:"7,keyasint,omitempty"`
	// BytesPerSecond is the rate at UpdatedAt; 0 after the job has ended.
	BytesPerSecond int64 `cbor:"8,keyasint,omitempty"`
	// ActiveSources lists the sources in use; after the transfer, those from which data was copied.
	ActiveSources  []vtop.NodeName `cbor:"9,keyasint,omitempty"`
	DroppedSources []DroppedSource `cbor:"10,keyasint,omitempty"`
	LastError      string          `cbor:"11,keyasint,omitempty"`
	// Waiting says why the job makes no progress; empty if it does or has ended.
	Waiting string        `cbor:"12,keyasint,omitempty"`
	Outcome RepairOutcome `cbor:"13,keyasint,omitempty"`
	// Cause says why the outcome is not OutcomeHealthy.
	Cause string `cbor:"14,keyasint,omitempty"`
	// LogEnd, Floor, Gap and Voter were measured on the destination (I12). LogEnd and Floor are NoOffset until then. Gap
	// is the number of missing offsets.
	LogEnd vtop.Offset `cbor:"15,keyasint,omitempty"`
	Floor  vtop.Offset `cbor:"16,keyasint,omitempty"`
	Gap    int64       `cbor:"17,keyasint,omitempty"`
	Voter  bool        `cbor:"18,keyasint,omitempty"`
}

// NewRepairProgress returns the progress of a job that has not started.
func NewRepairProgress() RepairProgress {
	return RepairProgress{SealedEnd: NoOffset, LogEnd: NoOffset, Floor: NoOffset}
}

// RepairJob creates one replica on a node of a range's target (SetTargets), or replaces the damaged segments of an
// existing replica (FillHoles). The destination does the work and reports its progress.
type RepairJob struct {
	ID    RepairID   `cbor:"1,keyasint,omitempty"`
	Range vtop.Range `cbor:"2,keyasint,omitempty"`
	// Destination is the node to repair the replica on.
	Destination vtop.NodeName `cbor:"3,keyasint,omitempty"`
	// Replace is the node whose voter the new replica replaces. It is Destination if that node's own voter is lost, and
	// empty if no voter is replaced.
	Replace vtop.NodeName `cbor:"4,keyasint,omitempty"`
	// Holes says that the job only replaces damaged sealed segments, and that the replica stays.
	Holes bool `cbor:"5,keyasint,omitempty"`
	// RaisedFactor says that the replication factor was raised by one for this replica. If the job is cancelled, the
	// factor is lowered again.
	RaisedFactor bool `cbor:"6,keyasint,omitempty"`
	// Replica is the id of the replica that is repaired; 0 until the leader has added it.
	Replica  vtop.ReplicaID `cbor:"7,keyasint,omitempty"`
	Transfer `cbor:"8,keyasint,omitempty"`
	// Name is the name of the range when the job was created. It remains when the topic is deleted.
	Name string     `cbor:"9,keyasint,omitempty"`
	Step RepairStep `cbor:"10,keyasint,omitempty"`
	// StepVersion rises with each change of Step and when the job starts again. It starts at 1.
	StepVersion uint64 `cbor:"11,keyasint,omitempty"`
	// Attempts is the number of times that the job has started, from 1.
	Attempts       uint32 `cbor:"12,keyasint,omitempty"`
	RepairProgress `cbor:"13,keyasint,omitempty"`
	// Overtaken is the reason why retention deleted records that the job still had to copy; empty if it did not.
	Overtaken string `cbor:"14,keyasint,omitempty"`
	// Created and Ended are the Raft indexes at which the job was created and ended; Ended is 0 while it is active.
	Created uint64 `cbor:"15,keyasint,omitempty"`
	Ended   uint64 `cbor:"16,keyasint,omitempty"`
	// CreatedAt and UpdatedAt are for display only: Unix milliseconds.
	CreatedAt int64 `cbor:"17,keyasint,omitempty"`
	UpdatedAt int64 `cbor:"18,keyasint,omitempty"`
}

// Active reports whether the job has not ended.
func (j *RepairJob) Active() bool { return j.Step.Active() }

// Keeps reports whether retention has to leave the records from j.CopiedTo on to the job: from the moment when it asks
// the leader for the sealed segments until it ends. Damaged segments that retention removes need no repair.
func (j *RepairJob) Keeps() bool { return j.Active() && j.Step >= RepairSealing && !j.Holes }

func (j *RepairJob) clone() *RepairJob {
	c := *j
	return &c
}
