package replica

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
)

const (
	// pressureFull is how long a client's write must wait for the disk or for followers to give a pressure of 100.
	pressureFull = 50 * time.Millisecond
	// pressureAge is how long a measurement is cached.
	pressureAge = 20 * time.Millisecond
	// pressureActive is the minimum pressure of a node that wrote records within activeTime, as leader or follower.
	pressureActive = 25
	activeTime     = time.Second
)

// Pressure measures how busy this node is with its clients.
type Pressure struct {
	*env
	// synced is true if a log has synced records since the last measurement.
	synced   atomic.Bool
	appended atomic.Uint64

	mu   sync.Mutex
	at   time.Time
	last int
	// behind has an entry for each log that had unsynced data at the last measurement. The entry holds the log's
	// durable end and the time when that value was first seen.
	behind map[vtop.Range]backlog
	// moved is the last measurement that found synced set.
	moved time.Time
}

type backlog struct {
	durable vtop.Offset
	since   time.Time
}

// Appended counts the bytes that this process has accepted from producers.
func (p *Pressure) Appended() uint64 { return p.appended.Load() }

// Level returns the client load from 0 to 100; transfers slow down when it is high. Level measures two waits: how
// long batches have waited for their acknowledgement, and how long logs have waited for an fsync. The result is the
// longest wait, as a percentage of 50 ms. It is at least 25 while clients write, and 100 if the store refuses writes.
// Batches that wait for disk space don't count, because the transfers may be what frees it.
func (p *Pressure) Level() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if now.Sub(p.at) < pressureAge {
		return p.last
	}
	var oldest time.Duration
	behind := make(map[vtop.Range]backlog)
	for _, s := range p.agenda.slots() {
		if s.imported.Load() {
			continue
		}
		if ld := s.leading.Load(); ld != nil {
			if waited := ld.oldest(now); waited > oldest && !p.AwaitsSpace(s.r) {
				oldest = waited
			}
		}
		log := s.opened()
		if log == nil {
			continue
		}
		end, durable, _ := log.Position()
		if durable < end {
			was, known := p.behind[s.r]
			if !known || was.durable != durable {
				was = backlog{durable, now}
			}
			behind[s.r] = was
			oldest = max(oldest, now.Sub(was.since))
		}
	}
	if p.synced.Swap(false) && now.Sub(p.at) < activeTime { // after a longer gap, the time of the write is unknown
		p.moved = now
	}
	p.at, p.behind = time.Now(), behind // with many active ranges, measuring takes longer than pressureAge
	p.last = int(min(100*oldest/pressureFull, 100))
	if !p.moved.IsZero() && now.Sub(p.moved) < activeTime {
		p.last = max(p.last, pressureActive)
	}
	if p.store.Admits() != nil {
		p.last = 100
	}
	return p.last
}

// AwaitsSpace reports whether full disks keep a range that this node leads from committing records.
func (p *Pressure) AwaitsSpace(r vtop.Range) bool {
	rg, ok := p.machine.State().Range(r)
	return ok && p.lacksSpace(rg)
}

// oldest returns how long the oldest waiting batch has waited.
func (l *leadership) oldest(now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(l.all.age(now), l.one.age(now))
}

// age returns how long the first waiter has waited, or 0 if the list is empty.
func (w *waitList) age(now time.Time) time.Duration {
	if w.len() == 0 {
		return 0
	}
	return now.Sub(w.items()[0].since)
}
