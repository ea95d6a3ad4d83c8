package format1

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/fxamacker/cbor/v2"

	"github.com/vtop-log/vtop"
	pb "github.com/vtop-log/vtop/cluster/internal/format1/format1pb"
	"github.com/vtop-log/vtop/fsm"
)

// Level is the MaxLevel of a node that has last registered with release 0.1. It is below every feature level.
const Level fsm.Level = 0

const (
	// futureLimitKey is the setting for how far in the future a record's timestamp may be. Format 1 had no limit.
	futureLimitKey = "message.timestamp.after.max.ms"
	// causeUpgraded is the cause of the repairs that the conversion cancels.
	causeUpgraded = "the cluster was upgraded from data format 1: submit the repair again if it is still needed"
)

// reservedNames are the topic names that format 2 uses for internal topics.
var reservedNames = []string{"__consumer_offsets", "vtop.audit"}

// Changes lists what a conversion has changed that an operator should know.
type Changes struct {
	// Renamed has the new name of each topic whose name is reserved in format 2.
	Renamed map[string]string
	// Cancelled has the repairs that were active.
	Cancelled []fsm.RepairID
}

// Convert returns the same metadata in format 2, at feature level 1. It is a pure function, so all nodes get the same
// result. It writes a snapshot of format 2 and has fsm.Load read it, which checks every invariant.
func (s *State) Convert() (*fsm.State, Changes, error) {
	encoder, err := cbor.EncOptions{Sort: cbor.SortCoreDeterministic, NilContainers: cbor.NilContainerAsEmpty,
		String: cbor.StringToByteString}.EncMode()
	if err != nil {
		return nil, Changes{}, err
	}
	c := &conversion{State: s, out: newFrame(2), encoder: encoder, changes: Changes{Renamed: s.newNames()}}
	c.addCluster()
	c.addTopics()
	c.addRepairs()
	c.addGroups()
	c.addQuotas()
	c.addGroupLog()
	data, err := c.out.finish()
	var converted *fsm.State
	if err == nil {
		converted, err = fsm.Load(bytes.NewReader(data))
	}
	if err != nil {
		return nil, Changes{}, fmt.Errorf("convert the metadata at index %d from format %d: %w", s.Index(), format, err)
	}
	return converted, c.changes, nil
}

// newNames chooses an unused name for each topic with a reserved one.
func (s *State) newNames() map[string]string {
	renamed := map[string]string{}
	for _, old := range reservedNames {
		if _, used := s.names[old]; !used {
			continue
		}
		name := old + "-renamed"
		for n := 2; s.names[name] != ""; n++ {
			name = old + "-renamed-" + strconv.Itoa(n)
		}
		renamed[old] = name
	}
	return renamed
}

type conversion struct {
	*State
	out     *frame
	encoder cbor.EncMode
	changes Changes
}

// The records of format 2 for which package fsm exports no type.
type (
	clusterRecord struct {
		Index          uint64      `cbor:"1,keyasint,omitempty"`
		Cluster        fsm.Cluster `cbor:"2,keyasint,omitempty"`
		LastBroker     int32       `cbor:"4,keyasint,omitempty"`
		LastReplica    uint64      `cbor:"5,keyasint,omitempty"`
		LastRepair     uint64      `cbor:"6,keyasint,omitempty"`
		NextProducerID int64       `cbor:"7,keyasint,omitempty"`
		FirstEpoch     int32       `cbor:"8,keyasint,omitempty"`
	}
	ofGroup[T any] struct {
		Group string `cbor:"1,keyasint,omitempty"`
		Value T      `cbor:"2,keyasint,omitempty"`
	}
)

func add[T any](c *conversion, kind byte, record T) {
	body, err := c.encoder.Marshal(record)
	c.out.add(kind, body, err)
}

func (c *conversion) addCluster() {
	old := c.cluster
	add(c, recordCluster, clusterRecord{
		Index: old.Index, LastBroker: old.LastBroker, LastReplica: old.LastReplica, LastRepair: old.LastRepair,
		NextProducerID: old.NextProducerId, FirstEpoch: old.FirstEpoch,
		Cluster: fsm.Cluster{ID: uuid(old.Id), Level: fsm.Level(old.Level), Generation: old.Generation,
			CreatedAt: old.CreatedAt,
			Heal:      fsm.Pause{Paused: old.HealPaused, Why: old.HealWhy, Index: old.HealIndex, At: old.HealAt}},
	})
	for _, n := range c.nodes.Values() {
		add(c, recordNode, convertNode(n))
	}
}

func (c *conversion) topicName(t *pb.TopicRecord) string {
	if name, ok := c.changes.Renamed[t.GetName()]; ok {
		return name
	}
	return t.GetName()
}

func (c *conversion) addTopics() {
	for _, t := range c.topics.Values() {
		config := configOf(t.Config)
		config[futureLimitKey] = strconv.FormatInt(math.MaxInt64, 10)
		add(c, recordTopic, fsm.Topic{ID: uuid(t.Id), Name: c.topicName(t), Config: config,
			ConfigVersion: t.ConfigVersion, Ranges: t.Ranges, CreatedAt: t.CreatedAt})
	}
	for _, r := range c.ranges.Values() {
		add(c, recordRange, convertRange(r))
	}
	for _, key := range c.ranges.Keys() {
		sealedAt := int64(math.MinInt64)
		for _, old := range c.catalogues[key] {
			sealedAt = max(sealedAt, old.SealedAt) // in format 2, seal times never decrease along a range
			seg := fsm.Segment{Range: rangeID(old.Range), Base: vtop.Offset(old.Base), End: vtop.Offset(old.End),
				Bytes: old.Bytes, Epoch: vtop.Epoch(old.Epoch), SealedAt: sealedAt}
			copy(seg.Root[:], old.Root)
			add(c, recordSegment, seg)
		}
	}
	for _, t := range c.tombstones.Values() {
		add(c, recordTombstone, fsm.Tombstone{Topic: uuid(t.Topic), Name: t.Name, Index: t.Index, DeletedAt: t.DeletedAt})
	}
}

// addRepairs cancels the active jobs, because a job of format 2 exists only for a node of the range's target. Their
// learners stay: the leader of the range removes or promotes them as the target requires.
func (c *conversion) addRepairs() {
	var ended, cancelled []fsm.RepairJob
	for _, old := range slices.SortedFunc(slices.Values(c.repairs.Values()), endedFirst) {
		j := convertRepair(old)
		if !stepIsActive(old.Step) {
			ended = append(ended, j)
			continue
		}
		j.Step, j.StepVersion, j.Ended = fsm.RepairCancelled, j.StepVersion+1, c.Index()
		j.Outcome, j.Cause, j.BytesPerSecond, j.Waiting = fsm.OutcomeCancelled, causeUpgraded, 0, ""
		cancelled = append(cancelled, j)
		c.changes.Cancelled = append(c.changes.Cancelled, j.ID)
	}
	ended = append(ended, cancelled...)
	for _, j := range ended[max(len(ended)-maxEndedRepairs, 0):] {
		add(c, recordRepair, j)
	}
}

func (c *conversion) addGroups() {
	for _, old := range c.grantedSlots() {
		add(c, recordCoordinator, fsm.Coordinator{Slot: fsm.Slot(old.Slot), Holder: vtop.NodeName(old.Holder),
			Incarnation: vtop.Incarnation(old.Incarnation), Epoch: vtop.Epoch(old.Epoch), Sequence: old.Sequence,
			GrantIndex: old.GrantIndex, GrantedAt: old.GrantedAt, GrantReason: old.GrantReason})
	}
	groups := c.groups.Values()
	for _, g := range groups {
		add(c, recordGroup, convertGroup(g.GroupRecord))
	}
	for _, g := range groups {
		for _, m := range g.members.Values() {
			add(c, recordMember, ofGroup[fsm.GroupMember]{string(g.Id), convertMember(m)})
		}
	}
	for _, g := range groups {
		for _, o := range g.offsets.Values() {
			add(c, recordOffset, ofGroup[fsm.GroupOffset]{string(g.Id), fsm.GroupOffset{Range: rangeID(o.Range),
				Offset: vtop.Offset(o.Offset), LeaderEpoch: vtop.Epoch(o.LeaderEpoch), Metadata: string(o.Metadata),
				CommittedAt: o.CommittedAt}})
		}
	}
}

func (c *conversion) addQuotas() {
	for _, q := range c.quotas.Values() {
		client := fsm.QuotaName{Match: fsm.QuotaExact, Name: string(q.Client)}
		if q.Default {
			client = fsm.QuotaName{Match: fsm.QuotaDefault}
		}
		add(c, recordQuota, fsm.ClientQuota{Entity: fsm.QuotaEntity{Client: client}, Produce: q.Produce, Fetch: q.Fetch})
	}
}

// addGroupLog gives every group and every committed offset an entry in the group log, which format 1 did not have.
func (c *conversion) addGroupLog() {
	var next [groupSlots]vtop.Offset
	for _, g := range c.groups.Values() {
		log := func(key fsm.GroupLogKey, at int64) {
			position := &next[slotOf(g.Id)]
			add(c, recordGroupLog, fsm.GroupLogEntry{GroupLogKey: key, Position: *position, At: at})
			*position++
		}
		log(fsm.GroupLogKey{Group: string(g.Id)}, g.UpdatedAt)
		for _, o := range g.offsets.Values() {
			topic, _ := c.topics.Get(string(o.Range.GetTopic()))
			log(fsm.GroupLogKey{Group: string(g.Id), Topic: c.topicName(topic), Index: o.Range.GetIndex()}, o.CommittedAt)
		}
	}
}
