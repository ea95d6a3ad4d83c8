package replica

import (
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
)

// watchdog looks for lagging followers that make no progress (G7). It first asks them to follow again. If that does not
// help, it closes the connection, so that the peer reconnects. It also has the high watermark sent to idle followers.
func (p *peer) watchdog(now time.Time, timeout time.Duration) {
	p.mu.Lock()
	var stalled *transport.Stream
	for _, f := range p.flows {
		hw := f.ld.highWatermark()
		f.readers.tick(now, hw)
		p.marks = p.marks || f.state == flowLive && f.committed < hw
		idle := f.state == flowLive && !f.behind()
		if idle || f.state == flowFresh || f.state == flowGone || f.state == flowPaused {
			if idle {
				f.moved = now
			}
			continue
		}
		switch stuck := now.Sub(f.moved); {
		case stuck > 2*timeout && p.stream != nil:
			stalled = p.stream
			f.why = fmt.Errorf("%w: no progress for %s", vtop.ErrTimeout, stuck.Round(time.Second))
		case stuck > timeout && f.state == flowLive:
			moved := f.moved
			p.inflight -= f.startOverLocked()
			f.moved, f.stalled = moved, true
			p.enqueueLocked(f)
		}
	}
	p.mu.Unlock()
	if stalled != nil {
		p.rebuilds.Add(1)
		p.log.Warn("a lagging follower makes no progress: reconnecting", "timeout", timeout)
		stalled.Close()
	}
	p.wake.Send()
}
