package compaction

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/vtop-log/vtop/cluster/budget"
)

const (
	// catchUpFactor is the lowest rate of compaction, as a multiple of the rate at which compacted ranges grow. At the
	// default dirty ratio, a pass reads three bytes for each new one, first on the leader and then on the followers.
	catchUpFactor = 6
	// growthWindow is the time over which that growth is averaged.
	growthWindow = 20 * time.Second
)

// pacer limits the bytes that compaction reads on one node. It yields to clients as a repair does, but not so far that
// their writes outrun it and fill the disk.
type pacer struct {
	budget   *budget.Budget
	pressure func() int

	mu     sync.Mutex
	growth float64 // bytes per second
	at     time.Time
}

func newPacer(pressure func() int) *pacer {
	return &pacer{budget: budget.New(), pressure: pressure, at: time.Now()}
}

// wrote records that a compacted range has grown.
func (p *pacer) wrote(bytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, window := time.Now(), growthWindow.Seconds()
	p.growth = p.growth*math.Exp(-now.Sub(p.at).Seconds()/window) + float64(bytes)/window
	p.at = now
	p.budget.SetMinimum(catchUpFactor * p.growth)
}

// take waits until the bytes fit the rate. sourcePressure is the load of the node that sent them, or 0.
func (p *pacer) take(ctx context.Context, bytes, sourcePressure int) error {
	p.wrote(0) // lets the average decay
	p.budget.Observe(max(p.pressure(), sourcePressure))
	return p.budget.Take(ctx, bytes)
}
