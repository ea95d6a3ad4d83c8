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
	// scrubEvery is how often the background scrub begins with the sealed segments of this node, if it is not busy with
	// them still.
	scrubEvery = time.Hour
	// scrubCalm is the pressure under which a scrub begins with the next range; scrubPause how long it waits for it.
	scrubCalm  = 40
	scrubPause = time.Second
)

// startRepairs starts the runner of the jobs to this node, and lets others read its sealed segments.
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

// follows is what the engine knows of the replica of a range on this node.
func follows(e *replica.Engine, r vtop.Range) repair.Following {
	d, err := e.Describe(r)
	if err != nil {
		return repair.Following{HighWatermark: -1, Why: err.Error()}
	}
	return repair.Following{HighWatermark: d.HighWatermark, Why: d.Why}
}

// onDamage hands on what the store found damaged. What it finds before there is an engine, that finds by itself.
func (n *Node) onDamage(d storage.Damage) {
	select {
	case <-n.opened:
		n.engine.Damaged(d)
	default:
	}
}

// scrub reads the sealed segments of this node again and again, gently (L3): what has rotted becomes a hole, and is
// fetched again.
func (n *Node) scrub() {
	defer n.wg.Done()
	if n.cfg.ScrubRate <= 0 || n.meta.WaitCaughtUp(n.ctx) != nil {
		return
	}
	for {
		if wait.Sleep(n.ctx, scrubPause) != nil { // not with the first moments of a start
			return
		}
		began := monotonic()
		bad := 0
		for _, info := range n.store.List() {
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
				n.log.Debug("replica not scrubbed", "range", n.State().RangeName(info.Range), "error", err)
			}
		}
		n.log.Debug("scrubbed", "took", monotonic()-began, "bad", bad)
		if wait.Sleep(n.ctx, max(scrubEvery-(monotonic()-began), scrubPause)) != nil {
			return
		}
	}
}

// Healing is what this node, being Raft leader, does about replicas that are missing.
func (n *Node) Healing() controller.Healing { return n.control.Healing() }
