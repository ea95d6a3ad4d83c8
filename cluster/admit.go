package cluster

import (
	"cmp"
	"context"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/admit"
)

// gates are the ways of this node's clients to the Raft group. They are safe for concurrent use.
type gates struct {
	// all admits all changes by clients, and creations those with new ranges before that.
	all, creations *admit.Gate
	quorum         controller.Quorum
	// directoriesDue counts the replicas that this node has yet to create.
	directoriesDue func() int
}

func (c *Core) openGates() {
	progress := func() admit.Progress {
		return admit.Progress{Applied: c.machine.Applied(), Busy: c.machine.Busy()}
	}
	c.gates = gates{all: admit.New(admit.Config{Slowest: c.slowestNode, Progress: progress}),
		creations: admit.New(admit.Config{}), quorum: c.env.Quorum,
		directoriesDue: func() int { return c.engine.DirectoriesDue() }}
}

// Gate returns the gate through which this node's clients reach the Raft group.
func (c *Core) Gate() *admit.Gate { return c.gates.all }

// Admissions reports what waits at the node's gates.
func (c *Core) Admissions() admit.Report {
	r, creations := c.gates.all.Report(), c.gates.creations.Report()
	admin := r.Counts[admit.Admin]
	admin.Refused += creations.Counts[admit.Admin].Refused
	r.Counts[admit.Admin], r.CatchUp, r.Backlog = admin, max(r.CatchUp, creations.CatchUp),
		cmp.Or(r.Backlog, creations.Backlog)
	return r
}

// recentBeat is the age up to which a heartbeat shows how far a node is.
const recentBeat = 500 * time.Millisecond

// slowestNode returns the live node that has applied the least. Only a Raft voter gets the heartbeats for that. A
// node whose disk is slow is left out, because clients must not wait for that disk.
func (c *Core) slowestNode() (name vtop.NodeName, applied uint64) {
	for node := range c.machine.State().Nodes() {
		if node.Name == c.cfg.Name || node.State == fsm.NodeGone || c.DiskVerdict(node.Name).Slow {
			continue
		}
		v := c.tracker.Verdict(node.Name)
		if v.Alive && v.Incarnation > 0 && v.SilentFor < recentBeat && (name == "" || v.Health.Applied < applied) {
			name, applied = node.Name, v.Health.Applied
		}
	}
	return name, applied
}

// propose proposes a command. If it serves the request of a client, it passes the gate first. The node's own
// commands have no client in their context.
func (g *gates) propose(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	if admit.ClientOf(ctx) == nil {
		return g.quorum.Propose(ctx, cmd)
	}
	ctx = admit.InSteps(ctx)
	if ranges := newRanges(cmd); ranges > 0 {
		done, err := g.admitCreation(ctx, ranges)
		if err != nil {
			return fsm.Outcome{}, err
		}
		defer done()
	}
	ticket, err := g.all.Enter(ctx, requestFor(cmd))
	if err != nil {
		return fsm.Outcome{}, err
	}
	defer ticket.Done()
	return g.quorum.Propose(ctx, cmd)
}

// rangeCost is the work of a new range, with its grant and its first epoch.
const rangeCost = 16

func requestFor(cmd fsm.Command) admit.Request {
	raw, _ := fsm.Encode(cmd) // Propose reports the error
	r := admit.Request{Way: admit.Admin, Cost: admit.EntryCost + admit.CostOfBytes(len(raw)) + rangeCost*newRanges(cmd)}
	switch cmd := cmd.(type) {
	case *fsm.AllocateProducerIDs:
		r.Way = admit.ProducerIDs
	case *fsm.UpdateShares: // where a group begins, which must not move to a later time
		r.Way, r.Cost, r.Finishes = admit.Joins, r.Cost+len(cmd.Items), true
	case *fsm.BeginShares:
		r.Way, r.Finishes = admit.Joins, true
	}
	return r
}

// A new range costs the Raft group little, but each of its nodes a directory and several syncs. So clients that create
// ranges first pass a second gate, whose tickets last until this node's disk has caught up. Deletions need none, because
// only what was created can be deleted.

const (
	// directoryCost lets about 256 new ranges into the largest window. fewDirectories may be due without holding it.
	directoryCost, fewDirectories = 128, 64
	// longestCreation is shorter than a request may wait, so a lone client is slowed down, but never refused.
	longestCreation, creationCheck = 2 * time.Second, 10 * time.Millisecond
)

func newRanges(cmd fsm.Command) int {
	switch cmd := cmd.(type) {
	case *fsm.CreateTopic:
		return len(cmd.Ranges)
	case *fsm.CreateRanges:
		return len(cmd.Ranges)
	}
	return 0
}

// admitCreation waits for the turn of a client that creates ranges. The caller must call done after its proposal.
func (g *gates) admitCreation(ctx context.Context, ranges int) (done func(), err error) {
	ticket, err := g.creations.Enter(ctx, admit.Request{Way: admit.Admin, Cost: directoryCost * ranges})
	if err != nil {
		return nil, err
	}
	return func() { g.releaseWhenCreated(ticket, time.Now().Add(longestCreation)) }, nil
}

func (g *gates) releaseWhenCreated(ticket *admit.Ticket, latest time.Time) {
	time.AfterFunc(creationCheck, func() {
		if g.directoriesDue() > fewDirectories && time.Now().Before(latest) {
			g.releaseWhenCreated(ticket, latest)
		} else {
			ticket.Done()
		}
	})
}
