package fsm

import (
	"cmp"
	"iter"
	"strconv"
	"sync"

	"github.com/tidwall/btree"

	"github.com/vtop-log/vtop"
)

// State is the complete replicated state after one entry of the log. A published State and everything reachable from
// it never changes: any number of goroutines may read it without a lock, for any time. The next State shares
// everything that has not changed.
//
// It has only what was committed. It does not know which nodes are alive, or what is on this node's disk.
type State struct {
	index uint64
	// routingIndex and topicRouting are not saved, so they may differ between nodes. No command may read them.
	routingIndex uint64
	topicRouting *btree.BTreeG[topicRouting]
	cluster      Cluster
	// recoveries are the last MaxRecoveries recoveries of the metadata.
	recoveries []Recovery

	lastBroker     vtop.BrokerID
	lastReplica    vtop.ReplicaID
	nextProducerID int64
	// firstEpoch is the number above which the epochs of new ranges begin.
	firstEpoch vtop.Epoch

	nodes      *btree.BTreeG[*Node]
	topics     *btree.BTreeG[*Topic]
	names      *btree.Map[string, vtop.TopicID]
	ranges     *btree.BTreeG[keyedRange]
	held       *btree.BTreeG[nodeReplica]
	segments   *btree.BTreeG[*Segment]
	tombstones *btree.BTreeG[*Tombstone]
	// tombstonesByIndex orders the tombstones by index, so that the oldest can be removed first.
	tombstonesByIndex *btree.Map[uint64, vtop.TopicID]

	lastRepair RepairID
	repairs    *btree.BTreeG[*RepairJob]
	// repairing and repairsTo are indexes of the active jobs. ended orders the other jobs, so that the oldest can be
	// removed first.
	repairing *btree.BTreeG[rangeRepair]
	repairsTo *btree.BTreeG[nodeRepair]
	ended     *btree.BTreeG[endedRepair]

	groups groupTables
	quotas *btree.BTreeG[ClientQuota]
	access *Access

	// forkMu is only for fork: copying a tree changes a mark in it that readers never use.
	forkMu sync.Mutex
}

// topicRouting is an entry for State.TopicRoutingIndex.
type topicRouting struct {
	topic vtop.TopicID
	index uint64
}

// keyedRange keeps the id in the tree, so that a search does not load every range that it passes.
type keyedRange struct {
	id vtop.Range
	r  *Range
}

// setRange stores a range, and returns the one that it replaces.
func (s *State) setRange(r *Range) (old *Range, had bool) {
	e, had := s.ranges.Set(keyedRange{r.ID, r})
	return e.r, had
}

// nodeReplica is an entry of the index from nodes to their replicas.
type nodeReplica struct {
	node vtop.NodeName
	r    vtop.Range
	id   vtop.ReplicaID
}

func (a nodeReplica) compare(b nodeReplica) int {
	return cmp.Or(cmp.Compare(a.node, b.node), a.r.Compare(b.r), cmp.Compare(a.id, b.id))
}

// rangeRepair, nodeRepair and endedRepair are entries of the indexes of repair jobs.
type rangeRepair struct {
	r    vtop.Range
	node vtop.NodeName
	id   RepairID
}

type nodeRepair struct {
	node vtop.NodeName
	id   RepairID
}

type endedRepair struct {
	index uint64
	id    RepairID
}

func (a rangeRepair) compare(b rangeRepair) int {
	return cmp.Or(a.r.Compare(b.r), cmp.Compare(a.node, b.node), cmp.Compare(a.id, b.id))
}

func (a nodeRepair) compare(b nodeRepair) int {
	return cmp.Or(cmp.Compare(a.node, b.node), cmp.Compare(a.id, b.id))
}

func (a endedRepair) compare(b endedRepair) int {
	return cmp.Or(cmp.Compare(a.index, b.index), cmp.Compare(a.id, b.id))
}

// NewState returns an empty state.
func NewState() *State {
	return &State{
		topicRouting:      newTree(func(a, b topicRouting) bool { return compareUUID(a.topic, b.topic) < 0 }),
		nodes:             newTree(func(a, b *Node) bool { return a.Name < b.Name }),
		topics:            newTree(func(a, b *Topic) bool { return compareUUID(a.ID, b.ID) < 0 }),
		nextProducerID:    1,
		names:             new(btree.Map[string, vtop.TopicID]),
		ranges:            newTree(func(a, b keyedRange) bool { return a.id.Compare(b.id) < 0 }),
		held:              newTree(func(a, b nodeReplica) bool { return a.compare(b) < 0 }),
		segments:          newTree(segmentLess),
		tombstones:        newTree(func(a, b *Tombstone) bool { return compareUUID(a.Topic, b.Topic) < 0 }),
		tombstonesByIndex: new(btree.Map[uint64, vtop.TopicID]),
		repairs:           newTree(func(a, b *RepairJob) bool { return a.ID < b.ID }),
		repairing:         newTree(func(a, b rangeRepair) bool { return a.compare(b) < 0 }),
		repairsTo:         newTree(func(a, b nodeRepair) bool { return a.compare(b) < 0 }),
		ended:             newTree(func(a, b endedRepair) bool { return a.compare(b) < 0 }),
		groups:            newGroupTables(),
		quotas:            newTree(quotaLess),
		access:            newAccess(),
	}
}

func newTree[T any](less func(a, b T) bool) *btree.BTreeG[T] {
	return btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})
}

func segmentLess(a, b *Segment) bool {
	if c := a.Range.Compare(b.Range); c != 0 {
		return c < 0
	}
	return a.Base < b.Base
}

func compareUUID(a, b vtop.UUID) int { return vtop.Range{Topic: a}.Compare(vtop.Range{Topic: b}) }

// fork returns a copy that may be changed until it is published. It costs a few words, regardless of the size of the
// state.
func (s *State) fork() *State {
	s.forkMu.Lock()
	defer s.forkMu.Unlock()
	return &State{
		routingIndex: s.routingIndex, topicRouting: s.topicRouting.Copy(),
		index: s.index, cluster: s.cluster, recoveries: s.recoveries,
		lastBroker: s.lastBroker, lastReplica: s.lastReplica, nextProducerID: s.nextProducerID, firstEpoch: s.firstEpoch,
		nodes: s.nodes.Copy(), topics: s.topics.Copy(), names: s.names.Copy(), ranges: s.ranges.Copy(), held: s.held.Copy(),
		segments: s.segments.Copy(), tombstones: s.tombstones.Copy(), tombstonesByIndex: s.tombstonesByIndex.Copy(),
		lastRepair: s.lastRepair, repairs: s.repairs.Copy(), repairing: s.repairing.Copy(), repairsTo: s.repairsTo.Copy(),
		ended:  s.ended.Copy(),
		groups: s.groups.fork(), quotas: s.quotas.Copy(), access: s.access,
	}
}

// Index is the Raft index of the last command applied; 0 before the first. Raft's own entries (barriers, no-ops,
// configurations) do not count, so compare it only with the Index of another State or Outcome.
func (s *State) Index() uint64 { return s.index }

// RoutingIndex rises when a node changes or a topic is deleted. The routing of a topic is unchanged as long as this
// index and its TopicRoutingIndex are. Compare them only between states of one Machine.
func (s *State) RoutingIndex() uint64 { return s.routingIndex }

// TopicRoutingIndex rises when the lease, last epoch, replicas or target of one of the topic's ranges changes; for
// OffsetsTopic, when a coordinator's lease does. Floors, sealed segments and offset commits leave it unchanged.
func (s *State) TopicRoutingIndex(id vtop.TopicID) uint64 {
	entry, _ := s.topicRouting.Get(topicRouting{topic: id})
	return entry.index
}

// Cluster returns the properties of the cluster. Its ID is zero before the cluster is bootstrapped.
func (s *State) Cluster() Cluster { return s.cluster }

// Node finds a node by its name, even if it is gone.
func (s *State) Node(name vtop.NodeName) (*Node, bool) { return s.nodes.Get(&Node{Name: name}) }

// NodeByBroker finds a node by its broker id. It checks all nodes.
func (s *State) NodeByBroker(id vtop.BrokerID) (*Node, bool) {
	for n := range s.Nodes() {
		if n.Broker == id {
			return n, true
		}
	}
	return nil, false
}

// Nodes iterates over the nodes by name, including those that are gone.
func (s *State) Nodes() iter.Seq[*Node] { return all(s.nodes) }

// NodeCount is the number of nodes ever registered, including those that are gone.
func (s *State) NodeCount() int { return s.nodes.Len() }

// Topic finds a topic by its id.
func (s *State) Topic(id vtop.TopicID) (*Topic, bool) { return s.topics.Get(&Topic{ID: id}) }

// TopicByName finds a topic by its name.
func (s *State) TopicByName(name string) (*Topic, bool) {
	id, ok := s.names.Get(name)
	if !ok {
		return nil, false
	}
	return s.Topic(id)
}

// Topics iterates over the topics by name.
func (s *State) Topics() iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		s.names.Scan(func(_ string, id vtop.TopicID) bool {
			t, ok := s.Topic(id)
			return !ok || yield(t)
		})
	}
}

// TopicCount is the number of topics.
func (s *State) TopicCount() int { return s.topics.Len() }

// Deleted reports whether the topic with that id was deleted. Only then may its directories be deleted. If a topic
// neither exists nor was deleted, it is unknown, and nodes set its data aside.
func (s *State) Deleted(id vtop.TopicID) bool {
	_, ok := s.tombstones.Get(&Tombstone{Topic: id})
	return ok
}

// Tombstones iterates over the deleted topics by id.
func (s *State) Tombstones() iter.Seq[*Tombstone] { return all(s.tombstones) }

// Range finds a range.
func (s *State) Range(id vtop.Range) (*Range, bool) {
	e, ok := s.ranges.Get(keyedRange{id: id})
	return e.r, ok
}

// Ranges iterates over all ranges by topic id and index.
func (s *State) Ranges() iter.Seq[*Range] {
	return func(yield func(*Range) bool) { s.ranges.Scan(func(e keyedRange) bool { return yield(e.r) }) }
}

// RangeCount is the number of ranges of all topics.
func (s *State) RangeCount() int { return s.ranges.Len() }

// RangesOfTopic iterates over the ranges of a topic by index.
func (s *State) RangesOfTopic(id vtop.TopicID) iter.Seq[*Range] {
	return func(yield func(*Range) bool) {
		first := keyedRange{id: vtop.Range{Topic: id}}
		s.ranges.Ascend(first, func(e keyedRange) bool { return e.id.Topic == id && yield(e.r) })
	}
}

// RangesOf iterates over the ranges of which the node has a replica, including lost replicas, by topic id and index.
// Each range appears once. It uses an index, so its cost does not depend on the size of the state.
func (s *State) RangesOf(node vtop.NodeName) iter.Seq[*Range] {
	return func(yield func(*Range) bool) {
		var last *Range
		s.held.Ascend(nodeReplica{node: node}, func(h nodeReplica) bool {
			if h.node != node {
				return false
			}
			if last != nil && last.ID == h.r {
				return true // a lost replica and the learner that replaces it
			}
			r, ok := s.Range(h.r)
			if !ok {
				return true
			}
			last = r
			return yield(r)
		})
	}
}

// LeasesOf iterates over the ranges whose lease the node holds, in any incarnation.
func (s *State) LeasesOf(node vtop.NodeName) iter.Seq[*Range] {
	return func(yield func(*Range) bool) {
		for r := range s.RangesOf(node) {
			if r.Lease.Holder == node && !yield(r) {
				return
			}
		}
	}
}

// RangeName returns the name that people see: topic name and index, or the topic id if the topic is unknown.
func (s *State) RangeName(id vtop.Range) string {
	if t, ok := s.ReadableTopic(id.Topic); ok {
		return t.Name + "/" + strconv.Itoa(int(id.Index))
	}
	if t, ok := s.tombstones.Get(&Tombstone{Topic: id.Topic}); ok {
		return t.Name + "/" + strconv.Itoa(int(id.Index)) + " (deleted)"
	}
	return id.IDString()
}

// Catalogue iterates over the sealed segments of a range by base, from the first one that ends above the log start.
func (s *State) Catalogue(id vtop.Range) iter.Seq[*Segment] { return s.CatalogueFrom(id, 0) }

// CatalogueFrom iterates over the sealed segments of a range whose base is at or above base.
func (s *State) CatalogueFrom(id vtop.Range, base vtop.Offset) iter.Seq[*Segment] {
	return func(yield func(*Segment) bool) {
		s.segments.Ascend(&Segment{Range: id, Base: base}, func(seg *Segment) bool { return seg.Range == id && yield(seg) })
	}
}

// Segment finds the catalogue entry of a range that begins at base.
func (s *State) Segment(id vtop.Range, base vtop.Offset) (*Segment, bool) {
	return s.segments.Get(&Segment{Range: id, Base: base})
}

// SegmentAt finds the catalogue entry of a range that contains an offset.
func (s *State) SegmentAt(id vtop.Range, offset vtop.Offset) (found *Segment, ok bool) {
	s.segments.Descend(&Segment{Range: id, Base: offset}, func(seg *Segment) bool {
		if seg.Range == id && offset < seg.End {
			found, ok = seg, true
		}
		return false
	})
	return found, ok
}

// LastSegment finds the newest catalogue entry of a range.
func (s *State) LastSegment(id vtop.Range) (last *Segment, ok bool) {
	s.segments.Descend(&Segment{Range: id, Base: 1<<63 - 1}, func(seg *Segment) bool {
		if seg.Range == id {
			last, ok = seg, true
		}
		return false
	})
	return last, ok
}

func all[T any](tree *btree.BTreeG[T]) iter.Seq[T] {
	return func(yield func(T) bool) { tree.Scan(yield) }
}
