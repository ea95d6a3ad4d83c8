package replica

import (
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
)

// watchdog looks for lagging followers that make no progress (G7). It first asks them to follow again. If that does not
// help, it closes the connection, so that the peer reconnects. It also has the high watermark sent to idle followers.
func (p *peer) watchdog(flows []*flow, now time.Time, timeout time.Duration) {
	p.mu.Lock()
	var stalled *transport.Stream
	p.marks = nil
	for _, f := range flows {
		hw := f.ld.highWatermark()
		f.readers.tick(now, hw)
		f.countDownLocked()
		if f.state == flowLive && f.committed < hw {
			p.marks = append(p.marks, f)
		}
		if f.idle {
			f.moved = time.Now() // the slot may have rested since the last visit, which is not a stall
		}
		f.idle = f.state == flowLive && !f.behind()
		if f.idle || f.state == flowFresh || f.state == flowGone || f.state == flowPaused {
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
			p.queue.push(f)
		}
	}
	p.mu.Unlock()
	if stalled != nil {
		p.sender.rebuilds.Add(1)
		p.log.Warn("a lagging follower makes no progress: reconnecting", "timeout", timeout)
		stalled.Close()
	}
	p.wake.Send()
}

// needsWatchdog reports whether the watchdog has work left for a flow. A flow without a connection has none: sending
// its next Follow request touches the slot.
func (f *flow) needsWatchdog() bool {
	f.peer.mu.Lock()
	defer f.peer.mu.Unlock()
	hw := f.ld.highWatermark()
	return f.state == flowAsked || f.state == flowLive && (!f.idle || f.behind() || f.committed < hw) ||
		f.readers.due != hw || f.readers.present.Load() || f.grace > 0
}
