package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/fsm"
)

// restoreOfEvents restores the last complete point of the run's topic under another name.
var restoreOfEvents = cluster.RestoreRequest{Topic: "events", As: "restored", Groups: true}

// checkRestore restores the topic, and compares each replica with the point.
func (w *world) checkRestore(ctx context.Context) {
	var err error
	tries := 0
	if !w.await(ctx, "the restore to begin", settleLimit, func() bool {
		tries++
		err = w.hosts[tries%len(w.hosts)].beginRestore()
		return w.ledger.now().Restore().ID != 0 // even if the process has died
	}) {
		w.oracle.fail("begin the restore: %v", err)
		return
	}
	ended := w.await(ctx, "the restore to end", settleLimit, func() bool { return !w.ledger.now().Restore().Running() })
	r := w.ledger.now().Restore()
	if !ended || r.Failure != "" {
		w.oracle.fail("the restore is %+v", r)
		return
	}
	var p finishedPoint
	w.bucket.with(func() {
		points := w.bucket.points
		p = points[slices.IndexFunc(points, func(p finishedPoint) bool { return p.Key().String() == r.Key })]
	})
	for id, in := range p.Ranges() {
		want, err := p.restored(ctx, id, in)
		if err != nil || !w.await(ctx, "the restored replicas", time.Minute, func() bool {
			err = w.compareRestored(vtop.Range{Topic: r.Topics[0].ID, Index: id.Index}, in.End(), want)
			return err == nil
		}) {
			w.oracle.fail("restored range %d: %v", id.Index, err)
		}
	}
}

// beginRestore does what the admin API does for restoreOfEvents.
func (h *host) beginRestore() error {
	p, done := h.running(), make(chan error, 1)
	if p == nil || !p.spawn(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		backups := p.core.Load().Backups()
		plan, err := backups.Plan(ctx, restoreOfEvents)
		if err == nil {
			err = backups.Begin(ctx, plan)
		}
		done <- err
	}) {
		return fmt.Errorf("%s is not running", h.name)
	}
	return <-done
}

// compareRestored returns an error unless a range serves, and each voter has the point's batches. end is the point's.
func (w *world) compareRestored(id vtop.Range, end vtop.Offset, want []byte) error {
	rg, ok := w.ledger.now().Range(id)
	if !ok || !rg.Started || len(rg.Voters()) < w.plan.replicas || rg.Floor < end {
		return fmt.Errorf("it does not serve up to offset %d with %d voters: %+v", end, w.plan.replicas, rg)
	}
	_, expires := w.plan.config["retention.bytes"]
	for _, rep := range rg.Voters() {
		got, err := w.batchesOf(rg, rep)
		switch {
		case err != nil:
			return fmt.Errorf("on %s: %w", rep.Node, err)
		case w.plan.compacted: // a pass may have rewritten any segment since the restore
		case !bytes.HasSuffix(want, got) || len(got) < len(want) && !expires && !w.plan.tiered:
			return fmt.Errorf("%s has %d bytes that differ from the %d of the point", rep.Node, len(got), len(want))
		}
	}
	if w.plan.tiered {
		return w.compareTiered(rg, want, expires)
	}
	return nil
}

// batchesOf returns all batches of a replica, which must end at the floor.
func (w *world) batchesOf(rg *fsm.Range, rep fsm.Replica) (data []byte, _ error) {
	p := w.process(rep.Node)
	if p == nil {
		return nil, errors.New("the node is not running")
	}
	log := p.store.Get(rg.ID)
	if log == nil || log.End() != rg.Floor {
		return nil, fmt.Errorf("no replica ends at offset %d", rg.Floor)
	}
	for _, seg := range log.Segments() {
		for at := seg.Base; at < seg.End && !w.plan.compacted; {
			batches, next, _, err := log.ReadPeer(at, 1<<20, seg.End, nil)
			if err != nil || next <= at {
				return nil, errors.Join(fmt.Errorf("no batch at offset %d", at), err)
			}
			data, at = append(data, batches...), next
		}
	}
	return data, nil
}
