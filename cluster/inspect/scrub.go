package inspect

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// scrub runs on all nodes concurrently, each at its own pace.
func (a *Admin) scrub(ctx context.Context, req adminapi.ScrubRequest, found func(adminapi.ScrubVerdict) error) error {
	n, err := a.ready()
	if err != nil {
		return err
	}
	ranges, err := lookup.RangesNamed(n.State(), req.Topic, req.Range)
	if err != nil {
		return err
	}
	var mu sync.Mutex
	report := func(v adminapi.ScrubVerdict) error {
		mu.Lock()
		defer mu.Unlock()
		return found(v)
	}
	all, ctx := errgroup.WithContext(ctx)
	for node := range n.State().Nodes() {
		if node.State != fsm.NodeGone {
			all.Go(func() error { return scrubNode(ctx, n.State(), node, ranges, a.scrubber(n, node, req), report) })
		}
	}
	return all.Wait()
}

// scrubber returns a function that scrubs one node.
func (a *Admin) scrubber(n *cluster.Node, node *fsm.Node,
	req adminapi.ScrubRequest) func(context.Context, func(adminapi.ScrubVerdict) error) error {
	return func(ctx context.Context, found func(adminapi.ScrubVerdict) error) error {
		if node.Name == n.Self() {
			return a.scrubLocal(ctx, req, found)
		}
		c, err := a.clientOf(n.State(), node.Name)
		if err != nil {
			return err
		}
		_, err = adminapi.ScrubLocal.Call(ctx, c, req, found)
		return err
	}
}

// scrubNode forwards the verdicts of a node. It reports "unknown" for each catalogued segment that the node
// should have but sent no verdict for (I12).
func scrubNode(ctx context.Context, state *fsm.State, node *fsm.Node, ranges []*fsm.Range,
	run func(context.Context, func(adminapi.ScrubVerdict) error) error, report func(adminapi.ScrubVerdict) error) error {
	reached := map[string]int64{} // verdicts of one range come in the order of offsets
	var undelivered error
	err := run(ctx, func(v adminapi.ScrubVerdict) error {
		v.Node = string(node.Name)
		reached[v.Range] = max(reached[v.Range], v.End)
		undelivered = report(v)
		return undelivered
	})
	if stopped := cmp.Or(undelivered, ctx.Err()); stopped != nil {
		return stopped
	}
	why := "the replica does not list it"
	if err != nil {
		why = err.Error()
	}
	for _, r := range ranges {
		rep, ok := lookup.ReplicaOn(r, node.Name)
		if !ok {
			continue
		}
		reason := why
		if rep.Lost != "" {
			reason = "the replica may have lost data: " + rep.Lost
		}
		for seg := range state.CatalogueFrom(r.ID, 0) {
			if int64(seg.End) <= reached[state.RangeName(r.ID)] || seg.End <= r.LogStart {
				continue
			}
			v := adminapi.ScrubVerdict{
				Range: state.RangeName(r.ID), Node: string(node.Name), ReplicaID: uint64(rep.ID), Base: int64(seg.Base),
				End:     int64(seg.End),
				Verdict: adminapi.ScrubUnknown, Reason: reason, Want: hex.EncodeToString(seg.Root[:]),
			}
			if err := report(v); err != nil {
				return err
			}
		}
	}
	return nil
}

// scrubLocal verifies the replicas of this node, one range at a time. A corrupt segment is marked as damaged.
func (a *Admin) scrubLocal(ctx context.Context, req adminapi.ScrubRequest,
	found func(adminapi.ScrubVerdict) error) error {
	n, err := a.ready()
	if err != nil {
		return err
	}
	ranges, err := lookup.RangesNamed(n.State(), req.Topic, req.Range)
	if err != nil {
		return err
	}
	for _, r := range ranges {
		rep, ok := r.On(n.Self())
		if !ok {
			continue
		}
		ctx, cancel := context.WithCancelCause(ctx)
		err := n.Scrub(ctx, r.ID, req.MaxRate, func(v storage.Verdict) {
			if err := found(scrubVerdict(n.State().RangeName(r.ID), n.Self(), rep.ID, v)); err != nil {
				cancel(err)
			}
		})
		cause := context.Cause(ctx)
		cancel(nil)
		switch {
		case cause != nil:
			return cause
		case errors.Is(err, vtop.ErrUnknownRange):
			continue // the replica was removed in the meantime
		case err != nil:
			return fmt.Errorf("scrub of %s: %w", n.State().RangeName(r.ID), err)
		}
	}
	return nil
}

func scrubVerdict(name string, node vtop.NodeName, id vtop.ReplicaID, v storage.Verdict) adminapi.ScrubVerdict {
	out := adminapi.ScrubVerdict{
		Range: name, Node: string(node), ReplicaID: uint64(id), Base: int64(v.Segment.Base), End: int64(v.Segment.End),
		Bytes:   v.Read,
		Verdict: v.Health.String(), Reason: v.Reason,
	}
	if v.Want != [32]byte{} {
		out.Want = hex.EncodeToString(v.Want[:])
	}
	if v.Root != [32]byte{} {
		out.Found = hex.EncodeToString(v.Root[:])
	}
	return out
}
