package fsm

import (
	"fmt"

	"github.com/vtop-log/vtop"
)

// Code says why a command, or one item of it, was refused. Numbers are only appended, never reused.
type Code uint32

const (
	// CodeInvalid: the command is malformed, which is a bug of the proposer. Final.
	CodeInvalid Code = 1
	// CodeLevel: the command needs a higher feature level than the cluster has. Final until the level is raised.
	CodeLevel Code = 2
	// CodeNotBootstrapped: the cluster is not bootstrapped yet. Retry.
	CodeNotBootstrapped Code = 3
	// CodeOtherCluster: the cluster has another id. Final.
	CodeOtherCluster Code = 4
	// CodeUnknownNode: no node with that name is registered.
	CodeUnknownNode Code = 5
	// CodeUnknownRange: the topic or range does not exist, or was deleted.
	CodeUnknownRange Code = 6
	// CodeTopicExists: another topic has that name. Final.
	CodeTopicExists Code = 7
	// CodeStaleEpoch: the command names an epoch that is not the present one. Final for that epoch.
	CodeStaleEpoch Code = 8
	// CodeStaleIncarnation: the command names an incarnation or data directory that is not the registered one. Final for
	// that process.
	CodeStaleIncarnation Code = 9
	// CodeStaleConfig: the configuration version has changed. Read the state again, then retry.
	CodeStaleConfig Code = 10
	// CodeNotVoter: the node has no voting replica of the range.
	CodeNotVoter Code = 11
	// CodeReplicaLost: the replica may have lost data (I10).
	CodeReplicaLost Code = 12
	// CodeNotStarted: the epoch of the lease has not started yet. Retry.
	CodeNotStarted Code = 13
	// CodeBelowFloor: the command would remove committed records (I8).
	CodeBelowFloor Code = 14
	// CodeAboveFloor: the command would delete records that are not known to be committed yet. Retry when the floor has
	// risen.
	CodeAboveFloor Code = 15
	// CodeGap: the segment does not follow the last one in the catalogue.
	CodeGap Code = 16
	// CodeNotSettled: the last change of the voters has not settled yet. Retry after a floor report.
	CodeNotSettled Code = 17
	// CodeRemovesLeader: a leader cannot remove itself. Move the lease first.
	CodeRemovesLeader Code = 18
	// CodeLostFirst: a lost voter must be removed before a learner is promoted.
	CodeLostFirst Code = 19
	// CodeNoMajority: the remaining voters that can vote would not be a majority.
	CodeNoMajority Code = 20
	// CodeNameTaken: another running process has that name. Final.
	CodeNameTaken Code = 21
	// CodePending: the name belongs to another data directory; the claim was recorded and waits to be admitted.
	CodePending Code = 22
	// CodeRestoredCopy: the data directory is an old copy of one that was in use later; its replicas were marked lost.
	CodeRestoredCopy Code = 23
	// CodeLimit: the command would exceed a documented limit. Final.
	CodeLimit Code = 24
	// CodeConflict: something else has changed first, or the object is not in the state that the command requires.
	CodeConflict Code = 25
	// CodeNodeGone: the node was removed from the cluster.
	CodeNodeGone Code = 26
	// CodeUnknownReplica: the range has no replica with that id. Final for that id.
	CodeUnknownReplica Code = 27
	// CodeStaleTarget: the target of the range has changed. Read the state again.
	CodeStaleTarget Code = 28
	// CodeNoSource: no other replica of the range can vote, so none can be a source for the repair.
	CodeNoSource Code = 29
	// CodeUnknownRepair: no repair job has that id, or it ended long ago and was removed. Final for that id.
	CodeUnknownRepair Code = 30
	// CodeRepairEnded: the repair job has ended already. Final for that job.
	CodeRepairEnded Code = 31
	// CodeStaleStep: the repair job has moved to another step or started again. Read the state again.
	CodeStaleStep Code = 32
	// CodeInUse: the node still has voters or leases. Move them first.
	CodeInUse Code = 33
	// CodeUnknownGroup: the consumer group does not exist, and the command does not create it.
	CodeUnknownGroup Code = 34
	// CodeOvertaken: a later command of the same coordinator was applied first. Propose the change again with a new
	// sequence.
	CodeOvertaken Code = 35
	// CodeLastCopy: acknowledged records may be lost. An operator may accept that.
	CodeLastCopy Code = 36
	// CodeUnknownProducer: the transactional id does not exist, or has another producer id. Final for that producer.
	CodeUnknownProducer Code = 37
	// CodeProducerFenced: the transactional id has another producer epoch. Final for that epoch.
	CodeProducerFenced Code = 38
	// CodeTransactionState: no transaction is open, it has ended the other way, or the group was not added to it. Final.
	CodeTransactionState Code = 39
	// CodePendingOffsets: an open transaction has offsets for the group. Retry when it has ended.
	CodePendingOffsets Code = 40
	// CodeProtected: a setting protects the topic from deletion. Final until the setting is changed.
	CodeProtected Code = 41
)

var codeNames = [...]string{
	CodeInvalid: "invalid", CodeLevel: "feature level", CodeNotBootstrapped: "not bootstrapped",
	CodeOtherCluster: "other cluster", CodeUnknownNode: "unknown node", CodeUnknownRange: "unknown range",
	CodeTopicExists: "topic exists", CodeStaleEpoch: "stale epoch", CodeStaleIncarnation: "stale incarnation",
	CodeStaleConfig: "stale configuration", CodeNotVoter: "not a voter", CodeReplicaLost: "replica lost",
	CodeNotStarted: "not started", CodeBelowFloor: "below the floor", CodeAboveFloor: "above the floor",
	CodeGap: "gap", CodeNotSettled: "not settled", CodeRemovesLeader: "removes the leader",
	CodeLostFirst: "lost voter first", CodeNoMajority: "no majority", CodeNameTaken: "name taken",
	CodePending: "pending", CodeRestoredCopy: "restored copy", CodeLimit: "limit", CodeConflict: "conflict",
	CodeNodeGone: "node gone", CodeUnknownReplica: "unknown replica",
	CodeStaleTarget: "stale target", CodeNoSource: "no source", CodeUnknownRepair: "unknown repair",
	CodeRepairEnded: "repair ended", CodeStaleStep: "stale step", CodeInUse: "in use",
	CodeUnknownGroup: "unknown group", CodeOvertaken: "overtaken", CodeLastCopy: "last copy",
	CodeUnknownProducer: "unknown producer", CodeProducerFenced: "producer fenced",
	CodeTransactionState: "transaction state", CodePendingOffsets: "pending offsets", CodeProtected: "protected",
}

// String names the code.
func (c Code) String() string {
	if c == 0 || int(c) >= len(codeNames) {
		return fmt.Sprintf("code %d", uint32(c))
	}
	return codeNames[c]
}

// Refusal is the reason why a command had no effect. It is an error, can be sent to other nodes, and matches these
// sentinels of package vtop:
//
//	CodeUnknownRange → vtop.ErrUnknownRange    CodeStaleEpoch, CodeStaleIncarnation → vtop.ErrFenced
//	CodeReplicaLost, CodeRestoredCopy → vtop.ErrReplicaLost
//	CodeNotBootstrapped, CodeNotStarted, CodeNotSettled → vtop.ErrNotReady
type Refusal struct {
	Code Code `cbor:"1,keyasint,omitempty"`
	// Message has the values found and expected.
	Message string `cbor:"2,keyasint,omitempty"`
}

// Error implements error.
func (r *Refusal) Error() string { return "refused (" + r.Code.String() + "): " + r.Message }

// Is matches the sentinels listed for the type, and any Refusal with the same code.
func (r *Refusal) Is(target error) bool {
	if other, ok := target.(*Refusal); ok {
		return other.Code == r.Code
	}
	switch r.Code {
	case CodeUnknownRange:
		return target == vtop.ErrUnknownRange
	case CodeStaleEpoch, CodeStaleIncarnation:
		return target == vtop.ErrFenced
	case CodeReplicaLost, CodeRestoredCopy:
		return target == vtop.ErrReplicaLost
	case CodeNotBootstrapped, CodeNotStarted, CodeNotSettled:
		return target == vtop.ErrNotReady
	}
	return false
}

func refusef(code Code, format string, args ...any) *Refusal {
	return &Refusal{Code: code, Message: fmt.Sprintf(format, args...)}
}

// Outcome is the result of applying one command, the same on every node.
type Outcome struct {
	// Index is the Raft index of the command. A node that has waited for it (Machine.WaitApplied) sees the effect.
	Index uint64 `cbor:"1,keyasint,omitempty"`
	// Refusal says why the whole command had no effect; nil if it had one, or if an earlier copy of it had. Two codes do
	// change the state: CodePending and CodeRestoredCopy, see RegisterNode.
	Refusal *Refusal `cbor:"2,keyasint,omitempty"`
	// Items are the results of the items of the command, in the same order. If one item is refused, the others still take
	// effect.
	Items []Item `cbor:"3,keyasint,omitempty"`
	// Registration is the result of RegisterNode and AdmitPending, even if they are refused.
	Registration Registration `cbor:"4,keyasint,omitempty"`
	// ReplicaID is the id that ChangeReplicas has assigned to a new learner. ConfigVersion is the new configuration
	// version.
	ReplicaID     vtop.ReplicaID `cbor:"5,keyasint,omitempty"`
	ConfigVersion uint64         `cbor:"6,keyasint,omitempty"`
	// ProducerIDs is the result of AllocateProducerIDs.
	ProducerIDs ProducerBlock `cbor:"7,keyasint,omitempty"`
}

// eachItem applies the items of a command in order, and returns their results.
func eachItem[T any](items []T, apply func(T) Item) Outcome {
	results := make([]Item, len(items))
	for i, item := range items {
		results[i] = apply(item)
	}
	return Outcome{Items: results}
}

// Err returns the refusal as an error, or nil. It ignores the refusals in Items.
func (o Outcome) Err() error {
	if o.Refusal == nil {
		return nil
	}
	return o.Refusal
}

// Item is the result of one item of a command.
type Item struct {
	Range vtop.Range `cbor:"1,keyasint,omitempty"`
	// Epoch is the epoch that a grant has assigned; for other commands, the one that the item named.
	Epoch vtop.Epoch `cbor:"2,keyasint,omitempty"`
	// Repair is the job that an item of FillHoles has started, or that an item of another repair command named. Existing
	// says that an active job already existed, and that Repair is its id.
	Repair   RepairID `cbor:"3,keyasint,omitempty"`
	Existing bool     `cbor:"4,keyasint,omitempty"`
	// Slot and Group are set for items about consumer groups.
	Slot    Slot     `cbor:"5,keyasint,omitempty"`
	Group   string   `cbor:"6,keyasint,omitempty"`
	Refusal *Refusal `cbor:"7,keyasint,omitempty"`
	// Producer is the result of a TransactionChange.
	Producer Producer `cbor:"8,keyasint,omitempty"`
}

// Err returns the refusal as an error, or nil.
func (i Item) Err() error {
	if i.Refusal == nil {
		return nil
	}
	return i.Refusal
}

// Registration is the registered owner of a node name after the command.
type Registration struct {
	Broker      vtop.BrokerID    `cbor:"1,keyasint,omitempty"`
	Storage     vtop.StorageID   `cbor:"2,keyasint,omitempty"`
	Incarnation vtop.Incarnation `cbor:"3,keyasint,omitempty"`
}

// ProducerBlock is a block of producer ids, [First, First+Count), that is allocated only once.
type ProducerBlock struct {
	First int64 `cbor:"1,keyasint,omitempty"`
	Count int32 `cbor:"2,keyasint,omitempty"`
}
