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

// confirmTime bounds each of the two ways in which Confirm asks: the voters, then the metadata.
const confirmTime = time.Second

// Confirm reports for each range whether this node still led it at some moment after the call. The error is nil if it
// did, and vtop.ErrNotLeader or vtop.ErrNotReady if it did not or if that cannot be known.
//
// A node may hold a lease that is over and not know it: it is cut off from the metadata, or its disk takes no entry of
// Raft's log. Its log then ends below what the next leader has acknowledged. So a client gets the answer that there is
// nothing above an offset only after the lease was confirmed (I7).
//
// A later epoch starts only with promises of a majority of the voters. If a majority has made none, nobody else has
// led. Where too few voters answer, the metadata is asked: what it had committed when it was asked shows who holds the
// lease.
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
	// by are the replicas that have promised no later epoch.
	by protocol.Set
	ok bool
}

// answered takes a voter's promise into account and reports whether the lease of range i is confirmed.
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
	return l.book.Confirmed(by)
}

// askVoters asks the nodes that this one feeds, all at once, until the lease of every range is confirmed.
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

// askVoter asks one node for the promises of its replicas. It reports whether nothing is left to ask.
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
	resp, err := e.cfg.Network.LogEnds(ctx, node, req)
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

// askMetadata applies what the metadata has committed, and looks who holds the leases that the voters did not confirm.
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
