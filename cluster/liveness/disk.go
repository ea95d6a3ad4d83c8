package liveness

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/wait"
)

// DiskConfig configures the watchdog.
type DiskConfig struct {
	// Probe writes and fsyncs a few bytes on the data disk. It may hang as long as the disk does.
	Probe func(context.Context) error
	// InFlight returns how long the present write of the Raft log has taken; 0 if no write is running. May be nil.
	InFlight func() time.Duration
	// Interval is the time between two probes. One that takes longer is followed by the next immediately.
	Interval time.Duration
	// Limit is the stall after which OnStall is called once. Time in which this process was paused does not
	// count.
	Limit time.Duration
	// OnStall must end the process. Otherwise a Raft leader whose disk never answers stays the leader
	// permanently.
	OnStall func(stalled time.Duration)
	Clock   func() time.Duration
	Log     hclog.Logger
}

// Disk is the watchdog of a node's disk.
type Disk struct {
	cfg     DiskConfig
	started atomic.Int64 // when the probe in flight began, 0 if none
	failing atomic.Bool
	cancel  context.CancelFunc
	wg      sync.WaitGroup
}

// StartDisk starts the watchdog. Close stops it.
func StartDisk(cfg DiskConfig) *Disk {
	ctx, cancel := context.WithCancel(context.Background())
	d := &Disk{cfg: cfg, cancel: cancel}
	go d.probe(ctx) // Close does not wait for it: it may hang in the kernel as long as the disk does
	d.wg.Go(func() { d.watch(ctx) })
	return d
}

// Stalled returns how long the oldest write in progress has taken, on the data disk or in the Raft log.
func (d *Disk) Stalled() time.Duration {
	var stalled time.Duration
	if s := d.started.Load(); s != 0 {
		stalled = d.cfg.Clock() - time.Duration(s)
	}
	if d.cfg.InFlight != nil {
		stalled = max(stalled, d.cfg.InFlight())
	}
	return stalled
}

// Failing reports whether the last probe failed for another reason than a full disk.
func (d *Disk) Failing() bool { return d.failing.Load() }

// Close stops the watchdog. It does not wait for a probe that hangs.
func (d *Disk) Close() {
	d.cancel()
	d.wg.Wait()
}

func (d *Disk) probe(ctx context.Context) {
	for {
		began := d.cfg.Clock()
		d.started.Store(max(int64(began), 1))
		err := d.cfg.Probe(ctx)
		d.started.Store(0)
		if ctx.Err() != nil || errors.Is(err, vtop.ErrClosed) {
			return
		}
		failing := err != nil && !errors.Is(err, vtop.ErrNoSpace)
		if d.failing.Swap(failing) != failing {
			if failing {
				d.cfg.Log.Error("data disk failed a test write", "error", err)
			} else {
				d.cfg.Log.Info("data disk works again")
			}
		}
		if d.cfg.Clock()-began < d.cfg.Interval && wait.Sleep(ctx, wait.UntilTick(d.cfg.Interval)) != nil {
			return
		}
	}
}

func (d *Disk) watch(ctx context.Context) {
	period := min(d.cfg.Interval, d.cfg.Limit/4)
	warned := false
	seen, last := time.Duration(0), d.cfg.Clock()
	for wait.Sleep(ctx, wait.UntilTick(period)) == nil {
		stalled, now := d.Stalled(), d.cfg.Clock()
		seen, last = witnessed(seen, stalled, now-last, 2*period), now
		switch {
		case seen > d.cfg.Limit:
			d.cfg.Log.Error("disk has not responded within the limit: ending the process", "stalled", stalled,
				"limit", d.cfg.Limit)
			d.cfg.OnStall(stalled)
			return
		case stalled > d.cfg.Limit/4 && !warned:
			warned = true
			d.cfg.Log.Warn("disk is not responding", "stalled", stalled)
		case stalled == 0 && warned:
			warned = false
			d.cfg.Log.Info("disk responds again")
		}
	}
}

// witnessed returns for how much of a stall this process was running. seen is the result of the previous call,
// gap ago. At most most of a gap counts. Otherwise a process that was paused during a write (by SIGSTOP, or in a
// paused virtual machine) would treat the pause as a hanging disk.
func witnessed(seen, stalled, gap, most time.Duration) time.Duration {
	if stalled <= gap {
		return min(stalled, most) // it began after the previous call
	}
	return min(seen+min(gap, most), stalled) // the oldest write may have ended, while a later one goes on
}
