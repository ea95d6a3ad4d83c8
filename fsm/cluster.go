package fsm

import (
	"fmt"
	"reflect"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// Cluster has the properties of the cluster. The zero value means that the cluster is not bootstrapped yet.
type Cluster struct {
	ID    vtop.ClusterID `cbor:"1,keyasint,omitempty"`
	Level Level          `cbor:"2,keyasint,omitempty"`
	// Generation counts recoveries from a lost quorum, from 1. Every handshake between nodes includes it.
	Generation uint64 `cbor:"3,keyasint,omitempty"`
	// CreatedAt is for display only: Unix milliseconds by the proposer's clock.
	CreatedAt int64 `cbor:"4,keyasint,omitempty"`
	// Heal says whether healing is paused, Balance whether the balancing of replicas and leases is.
	Heal    Pause `cbor:"5,keyasint,omitempty"`
	Balance Pause `cbor:"6,keyasint,omitempty"`
	// OffsetsShown is set by ShowOffsetsTopic.
	OffsetsShown bool `cbor:"7,keyasint,omitempty" since:"shown-offsets-topic"`
}

// Pause says whether an operator has paused an automatic activity of the cluster. During a pause, existing repair jobs
// continue, but no new ones with that origin start.
type Pause struct {
	Paused bool `cbor:"1,keyasint,omitempty"`
	// Why is displayed to operators.
	Why string `cbor:"2,keyasint,omitempty"`
	// Index is the Raft index of the last change, 0 before the first. At is for display only: Unix milliseconds.
	Index uint64 `cbor:"3,keyasint,omitempty"`
	At    int64  `cbor:"4,keyasint,omitempty"`
}

// clusterValues is the part of a State that is not in any table.
type clusterValues struct {
	cluster Cluster
	// recoveries are the last MaxRecoveries recoveries of the metadata.
	recoveries []Recovery
	// defaults are the cluster defaults of topic settings.
	defaults map[string]string

	lastBroker     vtop.BrokerID
	lastReplica    vtop.ReplicaID
	lastRepair     RepairID
	nextProducerID int64
	// firstEpoch is the number above which the epochs of new ranges begin.
	firstEpoch vtop.Epoch
}

const recordCluster = 1

var clusterDomain = domain{
	create: func(s *State) { s.nextProducerID = 1 },
	fork:   func(from, to *State) { to.clusterValues = from.clusterValues },
	check:  (*State).checkCounters,
	records: []recordKind{{
		number: recordCluster,
		typ:    reflect.TypeFor[clusterRecord](),
		save:   func(s *State, out *recordWriter) { out.record(recordCluster, s.clusterRecord()) },
		load:   (*State).loadClusterRecord,
	}},
}

// Cluster returns the properties of the cluster. Its ID is zero before the cluster is bootstrapped.
func (s *State) Cluster() Cluster { return s.cluster }

// Heal returns whether healing is paused.
func (s *State) Heal() Pause { return s.cluster.Heal }

// Balance returns whether the balancing of replicas and leases is paused.
func (s *State) Balance() Pause { return s.cluster.Balance }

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

	Defaults map[string]string `cbor:"10,keyasint,omitempty" since:"cluster-defaults"`
}

func (s *State) clusterRecord() *clusterRecord {
	return &clusterRecord{
		Index: s.index, Cluster: s.cluster, Recoveries: s.recoveries, Defaults: s.defaults,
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
	c = clusterRecord{}
	if err := unmarshal(body, &c); err != nil {
		return err
	}
	s.index, s.cluster, s.recoveries, s.defaults = c.Index, c.Cluster, c.Recoveries, c.Defaults
	s.lastBroker, s.lastReplica, s.lastRepair = c.LastBroker, c.LastReplica, c.LastRepair
	s.nextProducerID, s.firstEpoch, s.access.mode = c.NextProducerID, c.FirstEpoch, c.ACLMode
	return nil
}

func (v *clusterValues) checkCounters() error {
	if v.nextProducerID < 1 || v.firstEpoch < 0 {
		return fmt.Errorf("invalid next producer id %d or first epoch %d", v.nextProducerID, v.firstEpoch)
	}
	return nil
}
