// Package crowd surrounds one real vtopd with simulated nodes, so that one machine can show what the metadata of a large
// cluster costs its Raft leader.
//
// The simulated nodes use the real peer protocol over TCP. They register, receive Raft's log, send heartbeats, start the
// epochs that they are granted, and report floors. They have no disks and no records, and share one state machine.
package crowd

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
)

// Crowd is the simulated nodes. They stop when the test ends.
type Crowd struct {
	Nodes []*Node
	// Received counts the bytes of Raft that all nodes have received. Floors counts the accepted reports.
	Received, Floors atomic.Int64

	t       testing.TB
	leader  transport.Target
	machine *fsm.Machine
	// committed has the entries for the state machine.
	committed chan []*raft.Log
	load      atomic.Pointer[Load]
	running   sync.WaitGroup
}

// Load is what the nodes report every second.
type Load struct {
	// Busy is the share of the ranges that have a new floor.
	Busy float64
	// Plain keeps the reports unpacked, as below feature level 9.
	Plain bool
}

// Start has nodes join the cluster of a vtopd that is alone, and waits until they all get its log.
func Start(t testing.TB, leader transport.Target, nodes int) *Crowd {
	c := &Crowd{t: t, leader: leader, machine: fsm.New(fsm.Options{}), committed: make(chan []*raft.Log, 1024)}
	c.load.Store(&Load{})
	t.Cleanup(c.running.Wait)
	for i := range nodes {
		c.Nodes = append(c.Nodes, c.newNode(vtop.NodeName(fmt.Sprintf("s%03d", i)), i == 0))
	}
	c.machine.Observe(c.observe)
	c.running.Go(func() { c.apply(t.Context()) })
	for _, n := range c.Nodes {
		n.join()
	}
	c.Await("all nodes to get Raft's log", func() bool {
		for _, n := range c.Nodes {
			if n.log.last.Load() == 0 {
				return false
			}
		}
		return c.State().NodeCount() > nodes
	})
	return c
}

// State returns what the nodes have applied.
func (c *Crowd) State() *fsm.State { return c.machine.State() }

// SetLoad changes the load.
func (c *Crowd) SetLoad(l Load) { c.load.Store(&l) }

// Await fails the test if a condition does not become true within five minutes.
func (c *Crowd) Await(what string, done func() bool) {
	for began := time.Now(); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > 5*time.Minute || c.t.Failed() {
			c.t.Fatalf("gave up waiting for %s", what)
		}
	}
}

// Led reports whether every range has a leader that runs.
func (c *Crowd) Led() bool {
	stopped := map[vtop.NodeName]bool{}
	for _, n := range c.Nodes {
		stopped[n.Name] = n.ctx.Err() != nil
	}
	for r := range c.State().Ranges() {
		if !r.Started || stopped[r.Lease.Holder] {
			return false
		}
	}
	return true
}

// CreateTopic creates a topic with three replicas, which continues the round-robin placement of the earlier ones.
func (c *Crowd) CreateTopic(name string, ranges int) {
	cmd, first := &fsm.CreateTopic{ID: vtop.NewUUID(), Name: name}, c.State().RangeCount()
	for i := first; i < first+ranges; i++ {
		at := func(step int) vtop.NodeName { return c.Nodes[(i+step)%len(c.Nodes)].Name }
		step := 1 + i/len(c.Nodes)%((len(c.Nodes)-1)/2) // so that all nodes share the ranges of one that fails
		cmd.Ranges = append(cmd.Ranges, []vtop.NodeName{at(0), at(step), at(2 * step)})
	}
	out, err := c.Nodes[0].Propose(cmd)
	if err == nil {
		err = out.Err()
	}
	if err != nil {
		c.t.Fatalf("create topic %s: %v", name, err)
	}
}

func (c *Crowd) apply(ctx context.Context) {
	for {
		select {
		case entries := <-c.committed:
			c.machine.ApplyBatch(entries)
		case <-ctx.Done():
			return
		}
	}
}

// observe passes new leases to their holders.
func (c *Crowd) observe(change fsm.Change) {
	if change.FloorsOnly {
		return
	}
	granted := map[vtop.NodeName][]vtop.Range{}
	for _, id := range change.Ranges {
		if r, ok := c.State().Range(id); ok && !r.Started {
			granted[r.Lease.Holder] = append(granted[r.Lease.Holder], id)
		}
	}
	for _, n := range c.Nodes {
		n.grant(granted[n.Name])
	}
}
