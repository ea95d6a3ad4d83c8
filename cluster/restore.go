package cluster

import (
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/cluster/repair"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/wait"
)

const (
	// scrubEvery is how often a background scrub starts, unless the previous one is still running.
	scrubEvery = time.Hour
	// The scrub moves on to the next range only while the engine's pressure is at most scrubCalm. Otherwise it checks
	// again after scrubPause.
	scrubCalm  = 40
	scrubPause = time.Second
)

// startRepairs starts the runner for repairs whose destination is this node.
func (n *Node) startRepairs() error {
	self := n.who.Self()
	runner, err := repair.New(repair.Config{
		Self: self.Name, Incarnation: self.Incarnation, Machine: n.machine, Store: n.store,
		Peers:   n.peers(),
		Propose: n.meta.Propose, CaughtUp: n.meta.CaughtUp,
		Follows: func(r vtop.Range) repair.Following { return follows(n.engine, r) },
		Wake:    n.engine.WakeRange, Alive: n.Alive, Pressure: n.engine.Pressure.Level, Log: n.cfg.Log,
	})
	if err != nil {
		return err
	}
	n.runner.Store(runner)
	return nil
}

// follows returns the replication progress of this node's replica of a range.
func follows(e *replica.Engine, r vtop.Range) repair.Following {
	d, err := e.Describe(r)
	if err != nil {
		return repair.Following{HighWatermark: -1, Why: err.Error()}
	}
	return repair.Following{HighWatermark: d.HighWatermark, Why: d.Why}
}

// onDamage forwards damage reports to the engine. The engine discovers earlier damage itself when it starts.
func (n *Node) onDamage(d storage.Damage) {
	if n.opened.Load() {
		n.engine.Damaged(d)
	}
}

// scrub periodically verifies this node's sealed segments at a limited rate (L3). A corrupt segment becomes a hole
// and is fetched again.
func (n *Node) scrub() {
	if n.cfg.ScrubRate <= 0 || n.meta.WaitCaughtUp(n.ctx) != nil {
		return
	}
	for {
		if wait.Sleep(n.ctx, scrubPause) != nil { // don't compete with startup
			return
		}
		began := monotonic()
		bad := 0
		for _, info := range n.store.List() {
			if _, sealed := n.State().LastSegment(info.Range); !sealed {
				continue
			}
			for n.engine.Pressure.Level() > scrubCalm {
				if wait.Sleep(n.ctx, scrubPause) != nil {
					return
				}
			}
			err := n.Scrub(n.ctx, info.Range, n.cfg.ScrubRate, func(v storage.Verdict) {
				if v.Health == storage.HealthBad {
					bad++
				}
			})
			if err != nil && n.ctx.Err() == nil {
				n.log.Debug("failed to scrub a replica", "range", n.State().RangeName(info.Range), "error", err)
			}
		}
		n.log.Debug("background scrub finished", "took", monotonic()-began, "bad", bad)
		if wait.Sleep(n.ctx, max(scrubEvery-(monotonic()-began), scrubPause)) != nil {
			return
		}
	}
}

// Healing reports what the controller is doing about missing replicas. It is only meaningful on the Raft leader.
func (n *Node) Healing() controller.Healing { return n.control.Healing() }
