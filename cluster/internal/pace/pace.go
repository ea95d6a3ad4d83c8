// Package pace limits background work that must keep up with the producers: compaction, backups and tiered reads.
package pace

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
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
)

// Pacer limits the bytes that one kind of work reads on a node. It yields to clients as a repair does, but not so far
// that their writes outrun it.
type Pacer struct {
	budget   atomic.Pointer[budget.Budget]
	pressure func() int

	mu     sync.Mutex
	growth float64 // bytes per second
	at     time.Time
}

// New returns a pacer that follows the load of the node, from 0 to 100.
func New(pressure func() int) *Pacer {
	p := &Pacer{pressure: pressure, at: time.Now()}
	p.Restart()
	return p
}

// Restart forgets the load that earlier work has met.
func (p *Pacer) Restart() { p.budget.Store(budget.New()) }

// Wrote records that a range has grown.
func (p *Pacer) Wrote(bytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, window := time.Now(), growthWindow.Seconds()
	p.growth = p.growth*math.Exp(-now.Sub(p.at).Seconds()/window) + float64(bytes)/window
	p.at = now
	p.budget.Load().SetMinimum(catchUpFactor * p.growth)
}

// Take waits until the bytes fit the rate. sourcePressure is the load of the node that sent them, or 0.
func (p *Pacer) Take(ctx context.Context, bytes, sourcePressure int) error {
	return p.observed(sourcePressure).Take(ctx, bytes)
}

// Reserve is Take for a caller that does the waiting itself.
func (p *Pacer) Reserve(bytes int) time.Duration { return p.observed(0).Reserve(bytes) }

func (p *Pacer) observed(sourcePressure int) *budget.Budget {
	p.Wrote(0) // lets the average decay
	b := p.budget.Load()
	b.Observe(max(p.pressure(), sourcePressure))
	return b
}
