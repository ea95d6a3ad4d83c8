package replica

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/protocol"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// confirmTime limits each of Confirm's two attempts: asking the voters, then asking the metadata.
const confirmTime = time.Second

// Confirm reports for each range whether this node still led it at some moment after the call began. A nil error
// confirms that. vtop.ErrNotLeader or vtop.ErrNotReady means that the node does not lead the range, or could not find
// out.
//
// A node may not know that its lease has ended, because it is cut off from the metadata or cannot write to its Raft
// log. The next leader may then have acknowledged records beyond this node's log end. So a node must confirm its
// lease before it reports to a client that an offset is the end of the log (I7).
//
// A later epoch starts only after a majority of the voters has promised it. So if a majority answers that it has
// promised no later epoch, no other node can have become the leader. If too few voters answer, Confirm catches up with
// the metadata and checks the lease there.
func (e *Engine) Confirm(ctx context.Context, ranges []vtop.Range) []error {
	c := &confirmation{errs: make([]error, len(ranges)), asked: make([]askedLease, len(ranges))}
	byNode := make(map[vtop.NodeName][]int)
	for i, r := range ranges {
		ld, err := e.serving(r, vtop.AnyEpoch)
		if c.errs[i] = err; err != nil {
			continue
		}
		c.asked[i].ld = ld
		c.open++
		if c.answered(i, ld.self, ld.log.Promised()) {
			continue
		}
		for _, f := range *ld.flows.Load() {
			byNode[f.peer.node] = append(byNode[f.peer.node], i)
		}
	}
	if c.open > 0 {
		e.askVoters(ctx, c, byNode)
	}
	if c.open > 0 {
		e.askMetadata(ctx, c, ranges)
	}
	return c.errs
}

// confirmation gathers the answers for the ranges of one call of Confirm.
type confirmation struct {
	errs []error

	mu    sync.Mutex
	asked []askedLease
	open  int // ranges whose lease is not confirmed yet
}

type askedLease struct {
	ld *leadership
	// by holds the replicas that have not promised a later epoch.
	by protocol.Set
	ok bool
}

// answered records a voter's promise and reports whether the lease of range i is confirmed.
func (c *confirmation) answered(i int, id vtop.ReplicaID, promised vtop.Epoch) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	a := &c.asked[i]
	if a.ok || promised > a.ld.epoch {
		return a.ok
	}
	a.by = a.by.With(id)
	if a.ok = a.ld.confirmedBy(a.by); a.ok {
		c.open--
	}
	return a.ok
}

func (l *leadership) confirmedBy(by protocol.Set) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.quorum.Confirmed(by)
}

// askVoters asks all followers in parallel, until the lease of every range is confirmed.
func (e *Engine) askVoters(ctx context.Context, c *confirmation, byNode map[vtop.NodeName][]int) {
	ctx, cancel := context.WithTimeout(ctx, confirmTime)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	for node, items := range byNode {
		wg.Go(func() {
			for part := range slices.Chunk(items, maxFenceItems) {
				if e.askVoter(ctx, c, node, part) {
					cancel()
				}
			}
		})
	}
}

// askVoter asks one node for the promises of its replicas. It reports whether all leases are confirmed now.
func (e *Engine) askVoter(ctx context.Context, c *confirmation, node vtop.NodeName, items []int) (done bool) {
	req := &peerpb.LogEndsRequest{}
	for _, i := range items {
		ld := c.asked[i].ld
		item := &peerpb.LogEndsItem{Range: transport.RangeTo(ld.r)}
		for _, f := range *ld.flows.Load() {
			if f.peer.node == node {
				item.ReplicaId = uint64(f.replica)
			}
		}
		req.Items = append(req.Items, item)
	}
	resp, err := transport.LogEnds.Call(ctx, e.cfg.Network, node, req)
	if err != nil || len(resp.Results) != len(items) {
		return false
	}
	for k, res := range resp.Results {
		if res.Code == peerpb.Code_CODE_UNSPECIFIED && req.Items[k].ReplicaId != 0 {
			c.answered(items[k], vtop.ReplicaID(res.ReplicaId), vtop.Epoch(res.Promised))
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.open == 0
}

// askMetadata catches up with the metadata, then checks the leases that the voters did not confirm.
func (e *Engine) askMetadata(ctx context.Context, c *confirmation, ranges []vtop.Range) {
	ctx, cancel := context.WithTimeout(ctx, confirmTime)
	defer cancel()
	err := e.cfg.CatchUp(ctx)
	for i, a := range c.asked {
		switch {
		case a.ld == nil || a.ok:
		case err != nil:
			c.errs[i] = fmt.Errorf("%w: neither a majority of the voters of range %s nor the metadata confirmed the lease "+
				"of epoch %d: %w",
				vtop.ErrNotLeader, ranges[i], a.ld.epoch, err)
		default:
			_, c.errs[i] = e.serving(ranges[i], vtop.AnyEpoch)
		}
	}
}
