package kafka

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
)

// __consumer_offsets (fsm.OffsetsTopic)
//
//   - Clients read it like a compacted topic. The group coordinator produces its records from the state machine.
//   - Each range is a coordinator slot. The slot's holder is shown as its leader. Its replicas are the Raft
//     voters, because a commit needs their majority, and the holder.
//   - It is marked as internal. As in Kafka, lists of all topics include it after the first FindCoordinator.
//   - Clients cannot write to it, create it, change it or delete it.

// errInternalTopic refuses a change of fsm.OffsetsTopic.
var errInternalTopic = errors.New("__consumer_offsets is an internal, read-only topic: use the consumer group APIs")

// topics iterates over the topics that clients see, sorted by name.
func (v *view) topics() iter.Seq[*fsm.Topic] {
	return func(yield func(*fsm.Topic) bool) {
		pending := v.state.OffsetsTopicShown()
		for t := range v.state.Topics() {
			if pending && t.Name > fsm.OffsetsTopic.Name {
				if pending = false; !yield(fsm.OffsetsTopic) {
					return
				}
			}
			if !yield(t) {
				return
			}
		}
		if pending {
			yield(fsm.OffsetsTopic)
		}
	}
}

// ranges iterates over the ranges of a topic that clients see, sorted by index.
func (v *view) ranges(t *fsm.Topic) iter.Seq[*fsm.Range] {
	if t != fsm.OffsetsTopic {
		return v.state.RangesOfTopic(t.ID)
	}
	return func(yield func(*fsm.Range) bool) {
		voters := v.raftVoters()
		for c := range v.state.Coordinators() {
			r := &fsm.Range{
				ID: vtop.Range{Topic: t.ID, Index: int32(c.Slot)}, LastEpoch: c.Epoch, Factor: int32(len(voters)),
				Lease:    vtop.Lease{Holder: c.Holder, Incarnation: c.Incarnation, Epoch: c.Epoch},
				Replicas: []fsm.Replica{{Replica: vtop.Replica{Node: c.Holder}, Role: fsm.Voter}},
			}
			for _, name := range voters {
				if name != c.Holder {
					r.Replicas = append(r.Replicas, fsm.Replica{Replica: vtop.Replica{Node: name}, Role: fsm.Voter})
				}
			}
			if !yield(r) {
				return
			}
		}
	}
}

// raftVoters returns the voters of the Raft group, sorted by name.
func (v *view) raftVoters() (names []vtop.NodeName) {
	for _, m := range v.node.MetadataMembers() {
		if m.Voter {
			names = append(names, m.Name)
		}
	}
	return names
}

func isOffsetsRange(r vtop.Range) bool { return r.Topic == fsm.OffsetsTopic.ID }

// clientNode is the node as clients see it. It sends the reads of fsm.OffsetsTopic to the group coordinator, and is not
// ready with outdated ACLs.
type clientNode struct {
	Node
	identifiesClients bool
}

func (n clientNode) open(r vtop.Range, clientEpoch vtop.Epoch) (group.OffsetsRange, error) {
	groups, err := n.Groups()
	if err != nil {
		return group.OffsetsRange{}, err
	}
	return groups.OffsetsRange(fsm.Slot(r.Index), clientEpoch)
}

// Fetch implements Node.
func (n clientNode) Fetch(r vtop.Range, spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, error) {
	if !isOffsetsRange(r) {
		return n.Node.Fetch(r, spec, dst)
	}
	log, err := n.open(r, spec.ClientEpoch)
	if err != nil {
		return vtop.FetchResult{Dst: dst}, err
	}
	return log.Fetch(spec, dst)
}

// Watch implements Node.
func (n clientNode) Watch(ranges []vtop.Range, wake chan<- struct{}) func() {
	stop := n.Node.Watch(ranges, wake)
	groups, err := n.Groups()
	if err != nil || !slices.ContainsFunc(ranges, isOffsetsRange) {
		return stop
	}
	stopOffsets := groups.WatchOffsets(ranges, wake)
	return func() { stop(); stopOffsets() }
}

// confirmWait limits how long Confirm waits for the Raft leader.
const confirmWait = 2 * time.Second

// Confirm implements Node. A node that has caught up with the metadata has all records of fsm.OffsetsTopic.
func (n clientNode) Confirm(ctx context.Context, ranges []vtop.Range) []error {
	others := n.Node.Confirm(ctx, slices.DeleteFunc(slices.Clone(ranges), isOffsetsRange))
	catchUp := sync.OnceValue(func() error {
		ctx, cancel := context.WithTimeout(ctx, confirmWait)
		defer cancel()
		return n.CatchUp(ctx)
	})
	errs := make([]error, len(ranges))
	for i, r := range ranges {
		if !isOffsetsRange(r) {
			errs[i], others = others[0], others[1:]
		} else if errs[i] = catchUp(); errs[i] == nil {
			_, errs[i] = n.open(r, vtop.AnyEpoch)
		}
	}
	return errs
}

// StartOffset implements Node.
func (n clientNode) StartOffset(r vtop.Range, clientEpoch vtop.Epoch) (vtop.EpochOffset, error) {
	if !isOffsetsRange(r) {
		return n.Node.StartOffset(r, clientEpoch)
	}
	_, err := n.open(r, clientEpoch)
	return vtop.EpochOffset{Epoch: -1}, err
}

// EndOffset implements Node.
func (n clientNode) EndOffset(r vtop.Range, clientEpoch vtop.Epoch) (vtop.EpochOffset, error) {
	if !isOffsetsRange(r) {
		return n.Node.EndOffset(r, clientEpoch)
	}
	return n.EpochEnd(r, clientEpoch, -1)
}

// EpochEnd implements Node. A change of coordinator truncates nothing, so every epoch ends where the range does.
func (n clientNode) EpochEnd(r vtop.Range, clientEpoch, epoch vtop.Epoch) (vtop.EpochOffset, error) {
	if !isOffsetsRange(r) {
		return n.Node.EpochEnd(r, clientEpoch, epoch)
	}
	log, err := n.open(r, clientEpoch)
	if err != nil {
		return vtop.EpochOffset{}, err
	}
	return vtop.EpochOffset{Epoch: epoch, Offset: log.End()}, nil
}

// OffsetForTime implements Node.
func (n clientNode) OffsetForTime(r vtop.Range, clientEpoch vtop.Epoch, ts int64) (vtop.TimeOffset, bool, error) {
	if !isOffsetsRange(r) {
		return n.Node.OffsetForTime(r, clientEpoch, ts)
	}
	log, err := n.open(r, clientEpoch)
	if err != nil {
		return vtop.TimeOffset{}, false, err
	}
	at, found := log.OffsetForTime(ts)
	return at, found, nil
}
