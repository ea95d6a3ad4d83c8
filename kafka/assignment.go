package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

func badAssignment(format string, args ...any) error {
	return refusef(kerr.InvalidReplicaAssignment, format, args...)
}

// newPlacement validates the replica assignment of a new topic, and returns the nodes of each range.
func (v *view) newPlacement(t *kmsg.CreateTopicsRequestTopic) (placed [][]vtop.NodeName, err error) {
	if t.NumPartitions != -1 || t.ReplicationFactor != -1 {
		return nil, refusef(kerr.InvalidRequest, "%s and replication factor %d: both must be -1 with a replica assignment",
			phrase.Counted(t.NumPartitions, "partition"), t.ReplicationFactor)
	}
	placed = make([][]vtop.NodeName, len(t.ReplicaAssignment))
	for _, r := range t.ReplicaAssignment {
		if r.Partition < 0 || int(r.Partition) >= len(placed) || placed[r.Partition] != nil {
			return nil, badAssignment("partition %d: the assignment must list 0 to %d, each once", r.Partition, len(placed)-1)
		}
		if placed[r.Partition], err = v.assignedNodes(r.Replicas, len(t.ReplicaAssignment[0].Replicas)); err != nil {
			return nil, err
		}
	}
	return placed, nil
}

// addedPlacement validates the replica assignment of the ranges that t adds. It returns nil if t has no assignment.
func (v *view) addedPlacement(topic *fsm.Topic, t *kmsg.CreatePartitionsRequestTopic) ([][]vtop.NodeName, error) {
	if added := int(t.Count - topic.Ranges); len(t.Assignment) > 0 && len(t.Assignment) != added {
		return nil, badAssignment("got %s for %s", phrase.Counted(len(t.Assignment), "assignment"),
			phrase.Counted(added, "new partition"))
	}
	var placed [][]vtop.NodeName
	for _, r := range t.Assignment {
		nodes, err := v.assignedNodes(r.Replicas, v.replicaCount(topic))
		if err != nil {
			return nil, err
		}
		placed = append(placed, nodes)
	}
	return placed, nil
}

// assignedNodes validates the brokers of one new range. A majority must be up, or the range could not get a leader.
func (v *view) assignedNodes(brokers []int32, replicas int) ([]vtop.NodeName, error) {
	nodes, err := targetNodes(v.state, brokers)
	if err != nil {
		return nil, err
	}
	if len(nodes) != replicas {
		return nil, badAssignment("brokers %v: every partition of this topic must have %s", brokers,
			phrase.Counted(replicas, "replica"))
	}
	up := 0
	for _, name := range nodes {
		n, _ := v.state.Node(name)
		if n.State != fsm.NodeActive {
			return nil, badAssignment("broker %d is %s and takes no new replicas", n.Broker, n.State)
		}
		if v.alive(n) {
			up++
		}
	}
	if up <= replicas/2 {
		return nil, badAssignment("brokers %v: %d %s up, but a partition needs a majority", brokers, up,
			phrase.Plural(up, "is", "are"))
	}
	return nodes, nil
}
