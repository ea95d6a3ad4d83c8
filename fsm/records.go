package fsm

import (
	"fmt"
	"iter"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/internal/feature"
)

// The records of a snapshot: the objects of a state, without the indexes and counters that can be computed from them.

// The kinds of records, in the order in which they are saved.
const (
	recordEnd         = 0
	recordCluster     = 1
	recordNode        = 2
	recordTopic       = 3
	recordRange       = 4
	recordSegment     = 5
	recordTombstone   = 6
	recordRepair      = 7
	recordCoordinator = 8
	recordGroup       = 9
	recordMember      = 10
	recordOffset      = 11
	recordQuota       = 12
	recordGroupLog    = 13
	recordGroupConfig = 14
	recordUser        = 15
	recordACL         = 16
)

func (s *State) saveRecords(out *recordWriter) {
	out.record(recordCluster, s.clusterRecord())
	saveAll(out, recordNode, s.Nodes())
	saveAll(out, recordTopic, all(s.topics))
	saveAll(out, recordRange, s.Ranges())
	saveAll(out, recordSegment, all(s.segments))
	saveAll(out, recordTombstone, s.Tombstones())
	saveAll(out, recordRepair, s.Repairs())
	for c := range s.Coordinators() {
		if c.Epoch != vtop.NoEpoch { // the slot was granted at least once
			out.record(recordCoordinator, c)
		}
	}
	saveAll(out, recordGroup, s.Groups())
	saveAll(out, recordMember, all(s.groups.members))
	saveAll(out, recordOffset, all(s.groups.offsets))
	saveAll(out, recordQuota, s.ClientQuotas())
	saveAll(out, recordGroupLog, all(s.groups.log.byPosition))
	for id, config := range s.GroupConfigs() {
		out.record(recordGroupConfig, &groupConfigRecord{id, config})
	}
	saveAll(out, recordUser, s.access.Users())
	saveAll(out, recordACL, s.access.acls.All())
}

func saveAll[T any](out *recordWriter, kind byte, objects iter.Seq[T]) {
	for object := range objects {
		out.record(kind, object)
	}
}

// loaders has one function for each kind of record. It adds a record to a state that is not published yet.
var loaders = [...]func(s *State, body []byte) error{
	recordCluster:     (*State).loadClusterRecord,
	recordNode:        decoding((*State).loadNode),
	recordTopic:       decoding((*State).loadTopic),
	recordRange:       decoding((*State).loadRange),
	recordSegment:     decoding((*State).loadSegment),
	recordTombstone:   decoding((*State).loadTombstone),
	recordRepair:      decoding((*State).loadRepair),
	recordCoordinator: decoding((*State).loadCoordinator),
	recordGroup:       decoding((*State).loadGroup),
	recordMember:      decoding((*State).loadMember),
	recordOffset:      decoding((*State).loadOffset),
	recordQuota:       decoding((*State).loadQuota),
	recordGroupLog:    decoding((*State).loadGroupLogEntry),
	recordGroupConfig: decoding((*State).loadGroupConfig),
	recordUser:        decoding((*State).loadUser),
	recordACL:         decoding((*State).loadACL),
}

// decoding returns a function that decodes the body of a record and calls load with it.
func decoding[T any](load func(*State, *T) error) func(*State, []byte) error {
	return func(s *State, body []byte) error {
		record := new(T)
		if err := unmarshal(body, record); err != nil {
			return err
		}
		return load(s, record)
	}
}

// loadRecord adds one record. previous is the kind of the record before it, or 0. Kinds never decrease, and the cluster
// is the first record and the only one of its kind.
func (s *State) loadRecord(previous, kind byte, body []byte) error {
	if kind < previous || (kind == recordCluster) != (previous == 0) {
		return fmt.Errorf("record of kind %d after kind %d: out of order", kind, previous)
	}
	if int(kind) >= len(loaders) {
		return fmt.Errorf("unknown record kind %d: %w", kind,
			&feature.NewerError{What: "record kind", Found: uint32(kind), Supported: uint32(len(loaders) - 1)})
	}
	if err := loaders[kind](s, body); err != nil {
		return fmt.Errorf("kind %d: %w", kind, err)
	}
	return nil
}

// clusterRecord has the fields of a State that are not in any table.
type clusterRecord struct {
	Index          uint64         `cbor:"1,keyasint,omitempty"`
	Cluster        Cluster        `cbor:"2,keyasint,omitempty"`
	Recoveries     []Recovery     `cbor:"3,keyasint,omitempty"`
	LastBroker     vtop.BrokerID  `cbor:"4,keyasint,omitempty"`
	LastReplica    vtop.ReplicaID `cbor:"5,keyasint,omitempty"`
	LastRepair     RepairID       `cbor:"6,keyasint,omitempty"`
	NextProducerID int64          `cbor:"7,keyasint,omitempty"`
	FirstEpoch     vtop.Epoch     `cbor:"8,keyasint,omitempty"`
	ACLMode        acl.Mode       `cbor:"9,keyasint,omitempty"`
}

func (s *State) clusterRecord() *clusterRecord {
	return &clusterRecord{
		Index: s.index, Cluster: s.cluster, Recoveries: s.recoveries,
		LastBroker: s.lastBroker, LastReplica: s.lastReplica, LastRepair: s.lastRepair,
		NextProducerID: s.nextProducerID, FirstEpoch: s.firstEpoch, ACLMode: s.access.mode,
	}
}

// loadClusterRecord reads the level before anything else, because a newer build may have added fields to the record.
func (s *State) loadClusterRecord(body []byte) error {
	var c clusterRecord
	if lenientDecoder.Unmarshal(body, &c) == nil && c.Cluster.Level > LevelMax {
		s.index = c.Index
		return feature.NewerLevel(c.Cluster.Level)
	}
	return decoding((*State).loadCluster)(s, body)
}

func (s *State) loadCluster(c *clusterRecord) error {
	s.index, s.cluster, s.recoveries = c.Index, c.Cluster, c.Recoveries
	s.lastBroker, s.lastReplica, s.lastRepair = c.LastBroker, c.LastReplica, c.LastRepair
	s.nextProducerID, s.firstEpoch, s.access.mode = c.NextProducerID, c.FirstEpoch, c.ACLMode
	return nil
}

func (s *State) loadNode(n *Node) error {
	if _, twice := s.nodes.Set(n); twice {
		return fmt.Errorf("duplicate node %q", n.Name)
	}
	return nil
}

func (s *State) loadTopic(t *Topic) error {
	_, twice := s.topics.Set(t)
	if _, named := s.names.Set(t.Name, t.ID); twice || named {
		return fmt.Errorf("duplicate topic %q (%s)", t.Name, t.ID)
	}
	return nil
}

func (s *State) loadRange(r *Range) error {
	if _, twice := s.setRange(r); twice {
		return fmt.Errorf("duplicate range %s", r.ID)
	}
	for _, rep := range r.Replicas {
		s.held.Set(nodeReplica{rep.Node, r.ID, rep.ID})
	}
	return nil
}

func (s *State) loadSegment(seg *Segment) error {
	if _, twice := s.segments.Set(seg); twice {
		return fmt.Errorf("duplicate segment %d", seg.Base)
	}
	return nil
}

func (s *State) loadTombstone(t *Tombstone) error {
	_, twice := s.tombstones.Set(t)
	if _, same := s.tombstonesByIndex.Set(t.Index, t.Topic); twice || same {
		return fmt.Errorf("duplicate tombstone %s (index %d)", t.Topic, t.Index)
	}
	return nil
}

func (s *State) loadRepair(j *RepairJob) error {
	if _, twice := s.Repair(j.ID); twice {
		return fmt.Errorf("duplicate repair job %d", j.ID)
	}
	s.setRepair(j)
	return nil
}

func (s *State) loadCoordinator(c *Coordinator) error {
	if c.Slot < 0 || c.Slot >= GroupSlots {
		return fmt.Errorf("coordinator slot %d: must be 0 to %d", c.Slot, GroupSlots-1)
	}
	if s.Coordinator(c.Slot).Epoch != vtop.NoEpoch {
		return fmt.Errorf("duplicate coordinator slot %d", c.Slot)
	}
	s.groups.coordinators[c.Slot] = c
	return nil
}

func (s *State) loadGroup(g *Group) error {
	g.Slot, g.Bytes = GroupSlot(g.ID), g.GroupHeader.bytes(g.ID)
	s.groups.bytes += g.Bytes
	if _, twice := s.groups.all.Set(g); twice {
		return fmt.Errorf("duplicate group %q", g.ID)
	}
	return nil
}

// loadMember adds a member to its group. The group is not published yet, so it may be changed.
func (s *State) loadMember(m *groupMember) error {
	g, ok := s.Group(m.Group)
	if !ok {
		return fmt.Errorf("member of unknown group %q", m.Group)
	}
	if m.GroupMember == nil {
		return fmt.Errorf("empty member of group %q", g.ID)
	}
	g.Members++
	g.Bytes += m.bytes()
	s.groups.bytes += m.bytes()
	if _, twice := s.groups.members.Set(groupMember{g.ID, m.GroupMember}); twice {
		return fmt.Errorf("duplicate member %q of group %q", m.ID, g.ID)
	}
	return nil
}

func (s *State) loadOffset(o *groupOffset) error {
	g, ok := s.Group(o.Group)
	if !ok {
		return fmt.Errorf("offset of unknown group %q", o.Group)
	}
	o.Group = g.ID // share the name, as the state that was saved did
	g.Offsets++
	s.groups.bytes += o.bytes()
	if _, twice := s.groups.offsets.Set(o); twice {
		return fmt.Errorf("duplicate offset of group %q for range %s", g.ID, o.Range)
	}
	s.groups.byRange.Set(o)
	return nil
}

func (s *State) loadQuota(q *ClientQuota) error {
	if _, twice := s.quotas.Set(*q); twice {
		return fmt.Errorf("duplicate quota of %+v", q.Entity)
	}
	return nil
}

func (s *State) loadGroupLogEntry(e *GroupLogEntry) error {
	// Share the names, as the state that was saved did.
	if g, ok := s.Group(e.Group); ok {
		e.Group = g.ID
	}
	if t, ok := s.TopicByName(e.Topic); ok {
		e.Topic = t.Name
	}
	e.slot = GroupSlot(e.Group)
	if s.groups.log.put(e) {
		return fmt.Errorf("duplicate key %+v in the group log", e.GroupLogKey)
	}
	return nil
}

type groupConfigRecord struct {
	Group  string            `cbor:"1,keyasint,omitempty"`
	Config map[string]string `cbor:"2,keyasint,omitempty"`
}

func (s *State) loadGroupConfig(c *groupConfigRecord) error {
	if _, twice := s.groups.configs.Set(c.Group, c.Config); twice {
		return fmt.Errorf("duplicate settings of group %q", c.Group)
	}
	return nil
}
