package sim

import (
	"math"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/producers"
	"github.com/vtop-log/vtop/test/simnet"
)

// markerDelay returns a function that sometimes holds back the goroutine that writes markers, as a busy scheduler
// would. In virtual time, that goroutine would otherwise win every race with a batch or a fetch.
func (p *process) markerDelay() func() {
	w := p.host.world
	if w.history == nil {
		return nil
	}
	rng := simnet.Rand(w.seed, "markers "+p.name())
	return func() {
		if rng.IntN(4) == 0 {
			_ = simnet.Sleep(p.ctx, time.Duration(rng.IntN(200))*time.Millisecond) // the engine stops by itself
		}
	}
}

// checkMarkers checks the log of a leader that has just served a fetch. Readers would see a breach of these two rules
// only after a failover at the worst moment, which few runs have.
func (p *process) checkMarkers(r vtop.Range, epoch vtop.Epoch) {
	log := p.store.Get(r)
	if log == nil {
		return
	}
	end := log.End() // first, so that the state has the decision of every marker below it
	st, oracle := p.machine.State(), p.host.world.oracle
	rg, ok := st.Range(r)
	if !ok || rg.Lease.Epoch != epoch {
		return
	}
	spans := log.Producers(math.MaxInt)
	for due := range st.DueMarkers(r) {
		if due.Index < rg.GrantIndex && slices.ContainsFunc(spans, func(s producers.Info) bool {
			return s.ID == due.ProducerID && s.Open && (!s.Marked || s.MarkerNumber < fsm.MarkerNumber(due.Number))
		}) {
			oracle.fail("I7: %s serves epoch %d without a marker that was due before it: %+v", p.name(), epoch, due)
		}
	}
	data, _, _, _ := log.Read(rg.Floor, 1<<12, end, nil) // after an error, there is nothing to check
	for b, err := range batch.All(data) {
		if err != nil || !b.IsControl() || b.Epoch() > epoch {
			continue
		}
		m := b.Marker()
		if !slices.ContainsFunc(st.DueMarkersOf(r, m.ProducerID), func(due fsm.DueMarker) bool {
			return fsm.MarkerNumber(due.Number) == m.Number
		}) {
			oracle.fail("T1: the marker at offset %d of range %d is no longer due, but the floor is %d", b.BaseOffset(),
				r.Index, rg.Floor)
		}
	}
}
