package replica

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/handover"
)

// NewHandover returns the service that pauses ranges before their leases move.
func (e *Engine) NewHandover() *handover.Service {
	return &handover.Service{Self: e.self, State: e.machine.State, Network: e.cfg.Network, Log: e.log,
		Arrivals: &e.arrivals,
		Leading: func(r vtop.Range, epoch vtop.Epoch) (handover.Leadership, bool) {
			ld, err := e.serving(r, epoch)
			return ld, err == nil
		},
		Depose: func(lease vtop.Lease, by vtop.NodeName) {
			if ld, err := e.serving(lease.Range, vtop.AnyEpoch); err == nil && ld.epoch < lease.Epoch {
				ld.deposed(lease.Epoch, by)
			}
			e.watches.moved(lease.Range) // a follower may have deposed it before, without naming the successor
		}}
}

// Gate implements handover.Leadership.
func (l *leadership) Gate() *handover.Gate { return &l.gate }

// Finished implements handover.Leadership.
func (l *leadership) Finished() bool {
	return l.ctx.Err() != nil || l.highWatermark() >= l.log.End() && l.waiting() == 0
}
