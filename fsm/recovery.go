package fsm

import (
	"fmt"
	"math"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/limits"
)

// How far the counters skip ahead when the metadata is recovered. Raft entries that only the lost nodes had may have
// assigned numbers, and clients and disks that saw those numbers still exist. Each step is far more than such entries
// can have used.
const (
	skippedEpochs      = limits.SkippedEpochs
	skippedReplicas    = 1_000_000
	skippedBrokers     = MaxNodes
	skippedProducerIDs = 1_000_000_000
	// MaxRecoveries is the number of recoveries that the state keeps; the oldest is removed first.
	MaxRecoveries = 16
)

// Recovery records that the metadata was rebuilt from one node's disk, after most Raft voters were permanently lost.
type Recovery struct {
	// Generation is the generation of the cluster after the recovery.
	Generation vtop.Generation `cbor:"1,keyasint,omitempty"`
	// Node is the node whose disk the metadata came from.
	Node vtop.NodeName `cbor:"2,keyasint,omitempty"`
	// Lost lists the nodes that were given up.
	Lost []vtop.NodeName `cbor:"3,keyasint,omitempty"`
	// Truncated is the number of ranges that continue from one replica without a majority, and may lack acknowledged
	// records. Unavailable is the number of ranges without a usable replica, or with several of which an operator has to
	// choose one.
	Truncated   int `cbor:"4,keyasint,omitempty"`
	Unavailable int `cbor:"5,keyasint,omitempty"`
	// Index is the Raft index of the recovery. At is for display only: Unix milliseconds.
	Index uint64 `cbor:"6,keyasint,omitempty"`
	At    int64  `cbor:"7,keyasint,omitempty"`
}

// Survivor describes the data directory that the metadata is recovered from.
type Survivor struct {
	Node vtop.NodeName
	// Generation is the new generation of the cluster: that of the state, then Next.
	Generation vtop.Generation
	// RaftID is the id of the Raft server that continues.
	RaftID string
	// Others lists other nodes whose data directories survive. Their replicas keep their votes.
	Others []vtop.NodeName
	// Replicas lists the replicas on the disk of Node.
	Replicas map[vtop.Range]SurvivingReplica
	// At is in Unix milliseconds. The hold of the last points counts from it.
	At int64
}

// SurvivingReplica is one replica that was found on disk.
type SurvivingReplica struct {
	ID         vtop.ReplicaID
	Start, End vtop.Offset
	Runs       []vtop.EpochRun
	Promised   vtop.Epoch
	// Unusable says why the range cannot continue from the replica; empty if it can.
	Unusable string
	// Commits lists the commit markers in the log. Only those of transactions that are open in the state are needed.
	Commits []CommitMarker
}

// RangeFate is the effect of a recovery of the metadata on one range.
type RangeFate uint8

const (
	// FateComplete: a majority of the voters survives, so no acknowledged record is lost.
	FateComplete RangeFate = iota + 1
	// FateTruncated: the range continues from the survivor's replica, which may lack acknowledged records.
	FateTruncated
	// FateUndecided: replicas survive on other nodes, but not a majority. An operator chooses one with RecoverRange.
	FateUndecided
	// FateLost: no usable replica survives.
	FateLost
)

var rangeFateNames = []string{
	FateComplete:  "complete",
	FateTruncated: "continues here",
	FateUndecided: "undecided",
	FateLost:      "lost",
}

// String returns the name that operators see.
func (f RangeFate) String() string { return nameOf(f, rangeFateNames) }

// RangeRecovery describes the effect on one range.
type RangeRecovery struct {
	Range vtop.Range
	Name  string
	Fate  RangeFate
	// Start and End are the log start and log end of the survivor's replica, or NoOffset if it has none that is usable.
	Start, End vtop.Offset
	// Floor is the offset below which all records were acknowledged. LogEnd is the highest log end ever reported.
	Floor, LogEnd vtop.Offset
	// Reason says why the survivor's replica is not used; empty if it is used or does not exist.
	Reason string
}

// Recover returns the state with which the cluster continues from one surviving data directory, and the effect on each
// range. It is not a command, so no node can propose it: only 'vtopd recover' calls it, while the node is stopped. It
// does not change s.
//
// The generation rises, so that nodes of the old generation are refused. Nodes that are neither Node nor in Others
// become gone, and their replicas are lost. All leases end. All counters skip ahead, so that no number is used twice.
// A range without a majority continues from the survivor's replica if no other surviving node has one; the loss is
// recorded as RecoverRange does. Open transactions commit if Survivor.Committed says so, and abort otherwise. Every
// transactional id gets a new producer id. The last points are held. From level 17, every range that continues gets
// a gap.
//
// index is the index of the new state. It must be higher than that of every entry that led to s.
func (s *State) Recover(index uint64, from Survivor) (*State, []RangeRecovery, error) {
	if err := s.canRecover(index, from); err != nil {
		return nil, nil, err
	}
	d := newDraft(s)
	d.index, d.s.index = index, index
	r := recovering{draft: d, from: from,
		reason: fmt.Sprintf("the metadata was recovered from %q without this node", from.Node)}
	r.keepPoints()
	pauseImports(d)
	lost := r.loseNodes()
	r.endTransactions()
	var fates []RangeRecovery
	for _, rg := range slices.Collect(d.s.Ranges()) {
		fates = append(fates, r.rangeOf(rg.ID))
	}
	if err := r.skipNumbers(); err != nil {
		return nil, nil, err
	}
	r.replaceProducers()
	r.keepNode()
	note := Recovery{Generation: from.Generation, Node: from.Node, Lost: lost, Index: index, At: from.At}
	for _, f := range fates {
		switch f.Fate {
		case FateTruncated:
			note.Truncated++
		case FateUndecided, FateLost:
			note.Unavailable++
		}
	}
	d.s.cluster.Generation = uint64(note.Generation)
	d.s.recoveries = appendCapped(d.s.recoveries, note, MaxRecoveries)
	return d.s, fates, d.s.Check()
}

func (s *State) canRecover(index uint64, from Survivor) error {
	if s.cluster.ID.IsZero() {
		return fmt.Errorf("the cluster was never bootstrapped: there is nothing to recover")
	}
	if old := vtop.Generation(s.cluster.Generation); from.Generation.Number() <= old.Number() {
		return fmt.Errorf("generation %s is not later than the present generation %s", from.Generation, old)
	}
	if index <= s.index {
		return fmt.Errorf("recovery at index %d: the state is already at index %d", index, s.index)
	}
	for _, name := range append([]vtop.NodeName{from.Node}, from.Others...) {
		n, ok := s.Node(name)
		switch {
		case !ok:
			return fmt.Errorf("node %q is not registered in the metadata", name)
		case n.State == NodeGone:
			return fmt.Errorf("node %q was removed from the cluster", name)
		}
	}
	return nil
}

// recovering is one run of Recover.
type recovering struct {
	*draft
	from   Survivor
	reason string
}

func (r recovering) survives(node vtop.NodeName) bool {
	return node == r.from.Node || slices.Contains(r.from.Others, node)
}

// loseNodes removes the nodes that do not survive. If a majority of a range survives, the lost voters stay in the
// range and count in its quorum until its leader has replaced them, one at a time.
func (r recovering) loseNodes() (lost []vtop.NodeName) {
	for _, n := range slices.Collect(r.s.Nodes()) {
		if r.survives(n.Name) || n.State == NodeGone {
			continue
		}
		lost = append(lost, n.Name)
		r.endRepairsTo(n.Name)
		r.loseAll(n.Name, r.reason, r.from.At)
		gone := *n
		gone.State, gone.Pending = NodeGone, nil
		r.putNode(&gone)
	}
	return lost
}

// rangeOf decides how one range continues, and ends its lease.
func (r recovering) rangeOf(id vtop.Range) RangeRecovery {
	old, _ := r.s.Range(id)
	out := RangeRecovery{Range: id, Name: r.s.RangeName(id), Start: NoOffset, End: NoOffset, Floor: old.Floor,
		LogEnd: old.LogEnd}
	here, usable := r.usable(old, &out)
	elsewhere := slices.ContainsFunc(old.Replicas,
		func(rep Replica) bool { return rep.CanVote() && rep.Node != r.from.Node })
	able := old.AbleVoters()
	if here.CanVote() && !usable {
		able--
	}
	switch {
	case able > len(old.Voters())/2:
		if out.Fate = FateComplete; usable && !elsewhere {
			r.adoptEpochs(id)
		}
	case elsewhere:
		out.Fate = FateUndecided
	case usable:
		out.Fate = FateTruncated
		if refusal := r.continueFrom(old, here, out.End); refusal != nil {
			out.Fate, out.Reason = FateLost, refusal.Message
		}
	default:
		out.Fate = FateLost
	}
	if out.Fate == FateComplete {
		r.leaveGap(id, out.End)
	}
	r.endLeaseOf(id)
	r.allowAdoption(id)
	return out
}

// usable finds the survivor's replica of a range. It sets its offsets in out, or the reason why the replica cannot be
// used.
func (r recovering) usable(rg *Range, out *RangeRecovery) (Replica, bool) {
	rep, ok := rg.On(r.from.Node)
	if !ok {
		if i := slices.IndexFunc(rg.Replicas, func(rep Replica) bool { return rep.Node == r.from.Node }); i >= 0 {
			out.Reason = rg.Replicas[i].Lost
		}
		return rep, false
	}
	disk, found := r.from.Replicas[rg.ID]
	switch {
	case !found && rg.EverStarted():
		out.Reason = fmt.Sprintf("the directory of replica %d does not exist", rep.ID)
	case !found: // a range that never had records has no directory
		out.Start, out.End = 0, 0
		return rep, true
	case disk.ID != rep.ID:
		out.Reason = fmt.Sprintf("the directory belongs to replica %d, but the metadata has replica %d", disk.ID, rep.ID)
	case disk.Unusable != "":
		out.Reason = disk.Unusable
	case rep.Role == Learner && disk.Start > rg.LogStart:
		out.Reason = fmt.Sprintf("replica %d is still being repaired", rep.ID)
	default:
		out.Start, out.End = disk.Start, disk.End
		if cut, ok := withEpochsOf(disk.Runs, rg.Epochs).Cut(disk.Runs, disk.End); ok {
			out.End = cut
		}
		return rep, true
	}
	return rep, false
}

// continueFrom makes the survivor's replica the only one of a range, and records the loss.
func (r recovering) continueFrom(rg *Range, here Replica, end vtop.Offset) *Refusal {
	cmd := &RecoverRange{
		Range: rg.ID, Keep: here.ID, Config: rg.ConfigVersion, Epoch: rg.LastEpoch, From: end,
		To:     max(end, rg.Floor, rg.LogEnd),
		Reason: "most metadata voters were lost", At: r.from.At,
	}
	if refusal := cmd.apply(r.draft).Refusal; refusal != nil {
		return refusal
	}
	r.adoptEpochs(rg.ID)
	return nil
}

// adoptEpochs completes the epoch table of a range whose only voter is the survivor's replica.
func (r recovering) adoptEpochs(id vtop.Range) {
	now, _ := r.s.Range(id)
	next := now.clone()
	next.Epochs = withEpochsOf(r.from.Replicas[id].Runs, now.Epochs)
	if last, ok := next.Epochs.Last(); ok {
		next.LastEpoch = max(next.LastEpoch, last.Epoch)
	}
	r.putRange(next)
}

// withEpochsOf adds epochs that the log has and the table lacks because metadata entries are damaged. Normally such
// records would be quarantined (I8). Here the log is the only one left, so nothing can contradict it.
func withEpochsOf(runs []vtop.EpochRun, table vtop.EpochTable) vtop.EpochTable {
	for _, run := range runs {
		if last, _ := table.Last(); run.Epoch > last.Epoch {
			table, _ = table.With(run.Epoch, run.Start) // fails only if the epoch is not above the last one
		}
	}
	return table
}

// leaveGap is for a range that seems to have lost nothing. The disk may be older than the range's last voters.
func (r recovering) leaveGap(id vtop.Range, end vtop.Offset) {
	old, _ := r.s.Range(id)
	rg := old.clone()
	planGap(r.draft, rg, end, r.from.At)
	r.putRange(rg)
}

func (r recovering) endLeaseOf(id vtop.Range) {
	old, _ := r.s.Range(id)
	if old.Lease.Holder == "" {
		return
	}
	rg := old.clone()
	rg.endLease(r.draft, LeaseRevoked, "the metadata was recovered", r.from.At)
	r.putRange(rg)
}

// allowAdoption lets the replicas of a range restore the results of compaction rounds that were lost.
func (r recovering) allowAdoption(id vtop.Range) {
	old, _ := r.s.Range(id)
	rg := old.clone()
	rg.Compaction.Recovered = true
	r.putRange(rg)
}

// skipNumbers raises every counter above all numbers that lost entries can have assigned. A range's epoch also rises
// above every epoch that the surviving disk has promised or written.
func (r recovering) skipNumbers() error {
	s := r.s
	if s.lastBroker > math.MaxInt32-2*skippedBrokers || s.firstEpoch > math.MaxInt32-2*skippedEpochs ||
		s.nextProducerID > math.MaxInt64-2*skippedProducerIDs {
		return fmt.Errorf("broker id %d, epoch %d or producer id %d is too high to skip ahead", s.lastBroker, s.firstEpoch,
			s.nextProducerID)
	}
	s.lastBroker += skippedBrokers
	s.lastReplica += skippedReplicas
	s.lastRepair += skippedReplicas
	s.nextProducerID += skippedProducerIDs
	s.firstEpoch += skippedEpochs
	for _, old := range slices.Collect(s.Ranges()) {
		seen := old.LastEpoch
		if disk, ok := r.from.Replicas[old.ID]; ok {
			seen = max(seen, disk.Promised)
			if n := len(disk.Runs); n > 0 {
				seen = max(seen, disk.Runs[n-1].Epoch)
			}
		}
		if seen > math.MaxInt32-2*skippedEpochs {
			return fmt.Errorf("epoch %d of %s is too high to skip ahead", seen, s.RangeName(old.ID))
		}
		rg := old.clone()
		rg.LastEpoch = seen + skippedEpochs
		r.putRange(rg)
	}
	for c := range s.Coordinators() {
		if c.Epoch > math.MaxInt32-2*skippedEpochs {
			return fmt.Errorf("epoch %d of coordinator slot %d is too high to skip ahead", c.Epoch, c.Slot)
		}
		r.putCoordinator(&Coordinator{Slot: c.Slot, Epoch: c.Epoch + skippedEpochs})
	}
	s.groups.skipLogAhead()
	return nil
}

// keepNode registers the new Raft server of the surviving node, and makes the node active in case it was draining.
func (r recovering) keepNode() {
	old, _ := r.s.Node(r.from.Node)
	n := *old
	n.RaftID, n.State, n.Pending = r.from.RaftID, NodeActive, nil
	r.putNode(&n)
}

// Recoveries lists the recoveries of the metadata, oldest first.
func (s *State) Recoveries() []Recovery { return s.recoveries }
