// Package pace limits background work that must keep up with the producers: compaction and backups.
package pace

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/vtop-log/vtop/cluster/budget"
)

const (
	// catchUpFactor is the lowest rate, as a multiple of the rate at which the ranges grow. At the default dirty ratio,
	// compaction reads three bytes for each new one, first on the leader and then on the followers. A backup reads each
	// byte up to four times: in a slice and in its segment, each for the checksum and for the upload.
	catchUpFactor = 6
	// growthWindow is the time over which that growth is averaged.
	growthWindow = 20 * time.Second
	// restTime without work ends a job. As in a repair, the next one gets a new budget, because the load has changed.
	restTime = 2 * time.Second
)

// Pacer limits the bytes that one kind of work reads on a node. It yields to clients as a repair does, but not so far
// that their writes outrun it.
type Pacer struct {
	pressure func() int

	mu     sync.Mutex
	budget *budget.Budget
	growth float64 // bytes per second
	at     time.Time
	// waiting counts the calls of Take that have not returned, and worked is when one last did.
	waiting int
	worked  time.Time
}

// New returns a pacer that follows the load of the node, from 0 to 100.
func New(pressure func() int) *Pacer {
	return &Pacer{budget: budget.New(), pressure: pressure, at: time.Now()}
}

// Wrote records that a range has grown.
func (p *Pacer) Wrote(bytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.wroteLocked(bytes)
}

func (p *Pacer) wroteLocked(bytes int64) {
	now, window := time.Now(), growthWindow.Seconds()
	p.growth = p.growth*math.Exp(-now.Sub(p.at).Seconds()/window) + float64(bytes)/window
	p.at = now
	p.budget.SetMinimum(catchUpFactor * p.growth)
}

// Take waits until the bytes fit the rate. sourcePressure is the load of the node that sent them, or 0.
func (p *Pacer) Take(ctx context.Context, bytes, sourcePressure int) error {
	b := p.begin()
	defer p.end()
	b.Observe(max(p.pressure(), sourcePressure))
	return b.Take(ctx, bytes)
}

// Reserve is like Take for a caller that waits by itself, for the time that it returns.
func (p *Pacer) Reserve(bytes int) time.Duration {
	b := p.begin()
	defer p.end()
	b.Observe(p.pressure())
	return b.Reserve(bytes)
}

func (p *Pacer) begin() *budget.Budget {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting == 0 && time.Since(p.worked) > restTime {
		p.budget = budget.New()
	}
	p.waiting++
	p.wroteLocked(0) // lets the average decay
	return p.budget
}

func (p *Pacer) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting, p.worked = p.waiting-1, time.Now()
}
