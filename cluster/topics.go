package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/wait"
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
	return max(1, min(int(n.cfg.DefaultReplicas), activeNodes(n.State()), fsm.MaxReplicas))
}

// DeleteTopic deletes the topic with the given id. If the node has a store, the topic gets a last backup afterwards.
func (n *Node) DeleteTopic(ctx context.Context, id vtop.TopicID) error {
	return n.propose(ctx, &fsm.DeleteTopic{ID: id, At: time.Now().UnixMilli(), Keep: n.backups.WhyNoUndelete() == nil})
}

// CreateRanges increases a topic's number of ranges to `to`. It fails unless the topic currently has `from` ranges.
// The new ranges get the replication factor of range 0. placed lists their nodes; if it is nil, they are chosen here.
func (n *Node) CreateRanges(ctx context.Context, id vtop.TopicID, from, to int32, placed [][]vtop.NodeName) error {
	first, ok := n.State().Range(vtop.Range{Topic: id})
	if !ok {
		return fmt.Errorf("topic %s: %w", id, vtop.ErrUnknownRange)
	}
	if to <= from {
		return fmt.Errorf("topic %s has %d ranges: want more than that, got %d", id, from, to)
	}
	if placed == nil {
		var err error
		placed, err = n.assign(ctx, int(to-from), max(1, min(int(first.Factor), activeNodes(n.State()))))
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
	out, err := n.proposeInTurn(ctx, cmd)
	if err == nil {
		err = out.Err()
	}
	return out, err
}

func (n *Node) propose(ctx context.Context, cmd fsm.Command) error {
	_, err := n.Propose(ctx, cmd)
	return err
}

// assignWait is how long placement waits for more nodes. Just after bootstrap, some nodes may still be registering.
const assignWait = 3 * time.Second

// assign places ranges on live nodes. replicas is interpreted as in ReplicasFor.
func (n *Node) assign(ctx context.Context, ranges, replicas int) ([][]vtop.NodeName, error) {
	ctx, cancel := context.WithTimeout(ctx, assignWait)
	defer cancel()
	for {
		sites := n.sites(n.State(), false)
		placed, err := placement.Assign(sites, ranges, n.ReplicasFor(replicas))
		var few *placement.TooFewNodesError
		if !errors.As(err, &few) {
			return placed, err
		}
		if wait.Sleep(ctx, 50*time.Millisecond) != nil {
			return n.assignToAbsent(ranges, n.ReplicasFor(replicas), err)
		}
	}
}

// assignToAbsent also places replicas on nodes that are down; they catch up when they return. It returns tooFew
// unless every range has a majority of its replicas on live nodes.
func (n *Node) assignToAbsent(ranges, replicas int, tooFew error) ([][]vtop.NodeName, error) {
	placed, err := placement.Assign(n.sites(n.State(), true), ranges, replicas)
	if err != nil {
		return nil, tooFew
	}
	for _, nodes := range placed {
		alive := 0
		for _, name := range nodes {
			if n.Alive(name) {
				alive++
			}
		}
		if alive <= replicas/2 {
			return nil, tooFew
		}
	}
	return placed, nil
}

// activeNodes counts the nodes that accept replicas. It includes nodes that are down, so that an outage never reduces
// a new topic's number of replicas.
func activeNodes(state *fsm.State) int {
	count := 0
	for node := range state.Nodes() {
		if node.State == fsm.NodeActive {
			count++
		}
	}
	return count
}

// sites returns the active nodes as placement candidates. Unless absent is set, it omits nodes that appear to be
// down.
func (c *Core) sites(state *fsm.State, absent bool) []placement.Site {
	first := map[vtop.NodeName]int{}
	for r := range state.Ranges() {
		first[r.Target[0]]++
	}
	var out []placement.Site
	for node := range state.Nodes() {
		if node.State != fsm.NodeActive || !absent && !c.Alive(node.Name) {
			continue
		}
		count := 0
		for range state.RangesOf(node.Name) {
			count++
		}
		out = append(out, placement.Site{Name: node.Name, Rack: node.Rack, Replicas: count, First: first[node.Name]})
	}
	return out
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
	for i := range inside.Of(st).Imports() {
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
