package kafka

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/fsm"
)

func (n *fakeNode) TransferLease(_ context.Context, r vtop.Range, to vtop.NodeName) (vtop.Epoch, error) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	fr, ok := n.c.state.Range(r)
	if !ok {
		return 0, fmt.Errorf("%w: %s", vtop.ErrUnknownRange, r)
	}
	if _, votes := fr.VoterOn(to); !votes || n.c.down[to] {
		return 0, fmt.Errorf("lease of %s can't move to %s: it is not alive", r, to)
	}
	n.c.grantLocked(r, to, true)
	fr, _ = n.c.state.Range(r)
	return fr.Lease.Epoch, nil
}

// outcomes applies a command and returns the result of each item.
func (n *fakeNode) outcomes(cmd fsm.Command) ([]fsm.Item, error) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	if err := fsm.Check(cmd); err != nil {
		return nil, err
	}
	out := n.c.outcomeLocked(cmd)
	return out.Items, out.Err()
}

func (n *fakeNode) SetTargets(_ context.Context, targets []fsm.RangeTarget) ([]fsm.Item, error) {
	return n.outcomes(&fsm.SetTargets{Items: targets})
}

func (n *fakeNode) RaftTerm() uint64     { return 7 }
func (n *fakeNode) AppliedIndex() uint64 { return n.State().Index() }

func (n *fakeNode) MetadataMembers() (out []cluster.MetadataMember) {
	for node := range n.State().Nodes() {
		out = append(out, cluster.MetadataMember{Name: node.Name, Voter: node.Broker <= 3, Applied: n.AppliedIndex(),
			Known: node.Name != "n2"})
	}
	return out
}

func (n *fakeNode) LogDir() cluster.LogDir {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	out := cluster.LogDir{Path: "/data/" + string(n.name), Total: 1 << 40, Free: 1 << 39}
	for rg := range n.c.state.RangesOf(n.name) {
		l, bytes := n.c.log(rg.ID), 0
		for _, b := range l.batches {
			bytes += len(b)
		}
		out.Replicas = append(out.Replicas,
			cluster.LogDirReplica{Range: rg.ID, Bytes: int64(bytes), Lag: int64(l.end - l.high)})
	}
	return out
}

func (n *fakeNode) Producers(r vtop.Range, limit int) ([]cluster.Producer, error) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	var out []cluster.Producer
	for id, seen := range n.c.log(r).producers {
		last := seen[len(seen)-1]
		out = append(out, cluster.Producer{ID: id, Epoch: last.epoch, LastSequence: last.last, Clock: 1})
	}
	slices.SortFunc(out, func(a, b cluster.Producer) int { return int(a.ID - b.ID) })
	return out[:min(limit, len(out))], nil
}

func (n *fakeNode) ChangeAccess(_ context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	if err := fsm.Check(cmd); err != nil {
		return fsm.Outcome{}, err
	}
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	out := n.c.outcomeLocked(cmd)
	return out, out.Err()
}

func (n *fakeNode) TimeLeft() time.Duration {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	if n.c.down[n.name] {
		return 0
	}
	return time.Minute
}

func (n *fakeNode) AlterClientQuotas(_ context.Context, changes []fsm.QuotaChange) ([]fsm.Item, error) {
	return n.outcomes(&fsm.AlterClientQuotas{Items: changes})
}
