package sim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/test/history"
	"github.com/vtop-log/vtop/test/simnet"
)

// RunTransactions is like Run, with transactional producers and read_committed readers next to the other clients.
func RunTransactions(seed uint64) Result {
	p := newPlan(seed)
	p.planTransactions(seed)
	w := newWorld(seed, p)
	w.history = history.NewTransactions()
	return w.execute(w.runPlan)
}

// planTransactions adds a range, and more of the faults that separate a decision from its markers.
func (p *plan) planTransactions(seed uint64) {
	rng := simnet.Rand(seed, "transactions")
	p.ranges++
	p.transactionalIDs = 3
	for range 4 {
		e := event{after: time.Duration(rng.IntN(1500)) * time.Millisecond, host: rng.IntN(p.hosts), n: 1 + rng.IntN(25),
			kind: [...]kind{lagMetadata, lagMetadata, moveLease}[rng.IntN(3)], dur: duration(rng)}
		p.events = slices.Insert(p.events, rng.IntN(len(p.events)+1), e)
	}
}

func transactionalID(i int) string { return fmt.Sprintf("t%d", i) }

// startTransactions starts the clients of transactions, which run until ctx ends.
func (w *world) startTransactions(ctx context.Context, clients *sync.WaitGroup) {
	for i := range w.plan.transactionalIDs {
		p := &transactor{client: newClient(w, transactionalID(i)), id: transactionalID(i), others: clients}
		clients.Go(func() { p.run(ctx) })
	}
	for i := range w.plan.ranges {
		c := newCommittedReader(w, fmt.Sprintf("c%d", i), i)
		clients.Go(func() { c.run(ctx) })
	}
}

// finishTransactions waits until the abandoned transactions have timed out, and no marker is due (T1).
func (w *world) finishTransactions(ctx context.Context) {
	w.await(ctx, "all transactions to end and their markers to be committed", settleLimit, func() bool {
		st := w.ledger.now()
		for i := range w.plan.ranges {
			for range st.DueMarkers(w.r(i)) {
				return false
			}
		}
		_, open := st.TransactionCount()
		return open == 0
	})
}

// checkTransactions reads all ranges with read_committed, and passes them and the groups to the checker.
func (w *world) checkTransactions(ctx context.Context) {
	logs := make([]history.Log, w.plan.ranges)
	for i := range logs {
		var err error
		if !w.await(ctx, fmt.Sprintf("range %d to be read with read_committed", i), time.Minute, func() bool {
			logs[i], err = w.readCommitted(w.r(i))
			return err == nil
		}) {
			w.oracle.fail("the last error: %v", err)
			return
		}
	}
	st, groups := w.ledger.now(), map[string]history.Group{}
	for i := range w.plan.transactionalIDs {
		id := transactionalID(i)
		g := history.Group{Unstable: st.HasPendingOffsets(id)}
		if o, ok := st.Offset(id, w.r(0)); ok {
			g.Offset = int64(o.Offset)
		}
		groups[id] = g
	}
	w.history.Check(logs, groups) // reportTransactions reports the violations
}

// readCommitted reads a range from its leader, up to the last stable offset.
func (w *world) readCommitted(r vtop.Range) (log history.Log, _ error) {
	rg, _ := w.ledger.now().Range(r)
	leader := w.process(rg.Lease.Holder)
	if leader == nil {
		return log, vtop.ErrNotLeader
	}
	log.Start = int64(rg.Start())
	for at := rg.Start(); ; {
		spec := committedFetch(at, 1<<16, vtop.AnyEpoch)
		spec.Wait = true
		res, err := leader.engine().Fetch(r, spec, nil)
		if err != nil {
			return log, err
		}
		records, next := w.visible(r, at, res)
		log.Visible = append(log.Visible, records...)
		log.Stable, log.HighWatermark = int64(res.LastStable()), int64(res.HighWatermark)
		switch {
		case res.HighWatermark >= 0 && next >= res.LastStable():
			return log, nil
		case next == at:
			return log, fmt.Errorf("no record at %d, with the last stable offset %d", at, res.LastStable())
		}
		at = next
	}
}

// reportTransactions passes the checker's results to the oracle.
func (w *world) reportTransactions() {
	for _, v := range w.history.Violations() {
		w.oracle.fail("%v", v)
	}
	n := w.history.Totals()
	w.oracle.add(func(c *counts) { c.transactions, c.aborts, c.readCommitted = n.Committed, n.Aborted, n.Read })
}
