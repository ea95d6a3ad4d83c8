package sim

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/test/internal/well"
	"github.com/vtop-log/vtop/test/simnet"
)

// awaitWell ends every run: package well must find nothing within settleLimit.
func (w *world) awaitWell(ctx context.Context) {
	written := map[vtop.Range]bool{}
	for end := time.Now().Add(settleLimit); len(w.oracle.failed()) == 0; _ = simnet.Sleep(ctx, time.Second) {
		state, err := w.observe(ctx, written)
		findings := well.Check(state)
		if err != nil {
			findings = append(findings, err.Error())
		}
		if len(findings) == 0 {
			return
		}
		if time.Now().After(end) {
			w.oracle.fail("the cluster did not get well: %s", strings.Join(findings, "; "))
		}
	}
}

// observe collects the input of well.Check. written has the ranges that have taken their record.
func (w *world) observe(ctx context.Context, written map[vtop.Range]bool) (state well.Cluster, err error) {
	st := w.ledger.now()
	for rg := range st.Ranges() {
		r := observeRange(st, rg)
		if !written[rg.ID] {
			r.NoWrites = w.whyNoWrite(ctx, rg.ID)
			written[rg.ID] = r.NoWrites == ""
		}
		state.Ranges = append(state.Ranges, r)
		for job := range st.ActiveRepairs(rg.ID) {
			state.Repairs = append(state.Repairs, fmt.Sprintf("%s to %s is %s: %s", r.Name, job.Destination, job.Step,
				job.Waiting))
		}
	}
	for _, h := range w.hosts {
		if h.running() == nil {
			continue
		}
		h.mu.Lock()
		fs := h.fs
		h.mu.Unlock()
		disk, err := well.ReadDisk(fs, "/store")
		if err != nil {
			return state, fmt.Errorf("read the disk of %s: %w", h.name, err)
		}
		state.Nodes = append(state.Nodes, well.Node{Name: string(h.name), Disk: disk})
	}
	return state, nil
}

func observeRange(st *fsm.State, rg *fsm.Range) well.Range {
	r := well.Range{Name: st.RangeName(rg.ID), Dir: layout.DirName(rg.ID), SealedEnd: int64(rg.CatalogueEnd),
		SealedBytes: controller.SealedBytes(st, rg.ID), LostRecords: len(rg.LostOffsets) > 0}
	for _, node := range rg.Target {
		r.Target = append(r.Target, string(node))
	}
	for _, rep := range rg.Replicas {
		if rep.CanVote() {
			r.Voters = append(r.Voters, string(rep.Node))
		} else {
			r.Others = append(r.Others, string(rep.Node))
		}
	}
	return r
}

// whyNoWrite writes one record with acks=all, and returns the error or "".
func (w *world) whyNoWrite(ctx context.Context, r vtop.Range) string {
	p := &producer{client: newClient(w, fmt.Sprintf("w%d", r.Index)), r: r}
	p.refresh(ctx, r)
	b, _ := p.build(0, 1)
	if _, err := p.produce(ctx, r, b, -1); err != nil {
		return err.Error()
	}
	return ""
}
