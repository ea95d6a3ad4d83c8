package cluster

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// CreateTopic places the replicas on live nodes and creates the topic and all its ranges in one Raft entry. 0 for
// ranges or replicas selects the default. If the cluster has fewer nodes than the default replication factor, the
// topic starts with one replica per node and gains more as nodes join. An explicit factor must be satisfiable
// immediately.
//
// Errors: *placement.TooFewNodesError or *fsm.Refusal. After any other error, the outcome is unknown.
func (n *Node) CreateTopic(ctx context.Context, name string, ranges int32, replicas int16,
	config map[string]string) (vtop.TopicID, error) {
	placed, err := n.assign(ctx, int(cmp.Or(ranges, n.cfg.DefaultRanges)), int(replicas))
	if err != nil {
		return vtop.TopicID{}, err
	}
	return n.CreatePlacedTopic(ctx, name, placed, replicas, config)
}

// CreatePlacedTopic is like CreateTopic, but placed lists the nodes of each range, the preferred leader first.
func (n *Node) CreatePlacedTopic(ctx context.Context, name string, placed [][]vtop.NodeName, replicas int16,
	config map[string]string) (vtop.TopicID, error) {
	id := vtop.NewUUID()
	factor := int32(cmp.Or(replicas, min(n.cfg.DefaultReplicas, fsm.MaxReplicas)))
	return id, n.propose(ctx,
		&fsm.CreateTopic{ID: id, Name: name, Config: config, Ranges: placed, Factor: factor, At: time.Now().UnixMilli()})
}

// ReplicasFor returns how many replicas a new topic starts with, given the requested number. 0 requests the default.
func (n *Node) ReplicasFor(asked int) int {
	if asked > 0 {
		return asked
	}
	return max(1, min(int(n.cfg.DefaultReplicas), n.State().ActiveNodes(), fsm.MaxReplicas))
}

// DeleteTopic deletes the topic with the given id. If the node has a store, the topic gets a last backup afterwards.
func (n *Node) DeleteTopic(ctx context.Context, id vtop.TopicID) error {
	return n.propose(ctx, &fsm.DeleteTopic{ID: id, At: time.Now().UnixMilli(),
		Keep: n.Backups.WhyNoUndelete() == nil})
}

// CreateRanges increases a topic's number of ranges to `to`. It fails unless the topic currently has `from` ranges.
// The new ranges get the replication factor of range 0. placed lists their nodes; if it is nil, they are chosen here.
func (n *Node) CreateRanges(ctx context.Context, id vtop.TopicID, from, to int32, placed [][]vtop.NodeName) error {
	first, ok := n.State().Range(vtop.Range{Topic: id})
	if !ok {
		return fmt.Errorf("topic %s: %w", id, vtop.ErrUnknownRange)
	}
	if to <= from {
		return fmt.Errorf("topic %s has %s: want more than that, got %d", id, phrase.Counted(from, "range"), to)
	}
	if placed == nil {
		var err error
		placed, err = n.assign(ctx, int(to-from), max(1, min(int(first.Factor), n.State().ActiveNodes())))
		if err != nil {
			return err
		}
	}
	return n.propose(ctx, &fsm.CreateRanges{Topic: id, Expected: from, Ranges: placed})
}

// AlterTopicConfig sets and unsets keys in one step. The values were validated by topicconfig.
func (n *Node) AlterTopicConfig(ctx context.Context, id vtop.TopicID, set map[string]string, unset []string) error {
	return n.propose(ctx, &fsm.AlterTopicConfig{Topic: id, Set: set, Delete: unset})
}

// Propose submits a command to Raft and returns its outcome once it is applied locally. A rejected command is an
// error. Individual items of the outcome may also be rejected.
func (n *Node) Propose(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	out, err := n.gates.propose(ctx, cmd)
	if err == nil {
		err = out.Err()
	}
	return out, err
}

func (n *Node) propose(ctx context.Context, cmd fsm.Command) error {
	_, err := n.Propose(ctx, cmd)
	return err
}

// producerBlock is how many producer ids a node allocates at a time.
const producerBlock = 1000

// producerIDs is the unused part of this process's block of producer ids. A restart discards it.
type producerIDs struct {
	mu   sync.Mutex
	next int64
	end  int64
}

// lowestProducerID returns the id below which producers may come from the source of a restore or an import.
func lowestProducerID(st *fsm.State) (id int64) {
	if r := st.Restore(); r != nil {
		id = r.NextProducerID
	}
	for i := range st.Imports() {
		id = max(id, i.NextProducerID)
	}
	return id
}

// ProducerID returns a producer id that has never been used in this cluster.
// After a restore or an import, it discards a block of ids that clients may know from the source.
func (n *Node) ProducerID(ctx context.Context) (int64, error) {
	p := &n.ids
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next == p.end || p.next < lowestProducerID(n.State()) {
		self := n.who.Self()
		out, err := n.Propose(ctx,
			&fsm.AllocateProducerIDs{Node: self.Name, Incarnation: self.Incarnation, Count: producerBlock})
		if err != nil {
			return 0, err
		}
		p.next, p.end = out.ProducerIDs.First, out.ProducerIDs.First+int64(out.ProducerIDs.Count)
	}
	p.next++
	return p.next - 1, nil
}
