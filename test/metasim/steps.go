package metasim

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/test/simnet"
)

const (
	// proposeTime is how long a client waits for the answer to a proposal.
	proposeTime = 10 * time.Second
	// witnessTime is how long a witness, a node that knows how much a disk had stored, is kept available to be asked.
	witnessTime = 8 * time.Second
	// writtenTime is how long a node takes to persist its knowledge of other nodes' disks.
	writtenTime = 12 * time.Second
	// lateTime is how much later than the other nodes the witness may start after a power cut. It is just under
	// the three seconds that docs/guarantees.md promises.
	lateTime = 2900 * time.Millisecond
)

// do executes one step, if the state of the run allows it.
func (w *world) do(s step) {
	n, other := w.nodes[s.node], w.nodes[s.other]
	if w.swapped && s.kind >= emptyRaft {
		w.oracle.note("skipped: disks are swapped")
		return
	}
	switch s.kind {
	case createTopic:
		w.createTopic(n)
	case grantLease:
		w.grantLease(n)
	case killNode:
		n.kill()
		w.startLater(n, s.dur)
	case stopNode:
		n.stop()
		w.startLater(n, s.dur)
	case startNode:
		n.start()
	case pauseNode:
		w.pause(n, s.dur)
	case cutWay:
		w.cut(s.dur, simnet.Way{From: n.addr, To: other.addr})
	case cutPair:
		w.cut(s.dur, simnet.Way{From: n.addr, To: other.addr}, simnet.Way{From: other.addr, To: n.addr})
	case isolate:
		w.isolate(n, s.dur)
	case healNetwork:
		w.net.Heal()
	case moveNode:
		w.move(n)
	case emptyRaft, emptyDisk:
		w.empty(n, s.kind == emptyDisk)
	case copyDisk:
		w.startCopy(n, s.dur)
	case saveDisk:
		w.save(n)
	case rollBack:
		w.rollBack(n)
	case powerCut:
		w.powerCut(n, s.dur)
	case swapDisks:
		w.swap(n, other, s.dur)
	}
}

// startLater starts a node after d. If d is 0, it does nothing.
func (w *world) startLater(n *node, d time.Duration) {
	if d > 0 {
		w.later(d, n.start)
	}
}

func (w *world) pause(n *node, d time.Duration) {
	addr := n.addr
	w.net.SetFrozen(addr, true)
	if d > 0 {
		w.later(d, func() { w.net.SetFrozen(addr, false) })
	}
}

func (w *world) cut(d time.Duration, ways ...simnet.Way) {
	for _, way := range ways {
		w.net.SetCut(way, true)
	}
	if d == 0 {
		return
	}
	w.later(d, func() {
		for _, way := range ways {
			w.net.SetCut(way, false)
		}
	})
}

func (w *world) isolate(n *node, d time.Duration) {
	var ways []simnet.Way
	for _, o := range w.nodes {
		if o != n {
			ways = append(ways, simnet.Way{From: n.addr, To: o.addr}, simnet.Way{From: o.addr, To: n.addr})
		}
	}
	w.cut(d, ways...)
}

// move starts a node at another address, which may have been another node's before.
func (w *world) move(n *node) {
	n.kill()
	n.addr = w.freeAddr()
	n.start()
}

// freeAddr returns the lowest address that no node has.
func (w *world) freeAddr() string {
	for i := 1; ; i++ {
		addr := fmt.Sprintf("10.0.0.%d:9640", i)
		taken := func(n *node) bool { return n.addr == addr }
		if !slices.ContainsFunc(w.nodes, taken) && !slices.ContainsFunc(w.copies, taken) {
			return addr
		}
	}
}

// empty kills a node, erases its disk or only its Raft directory, and restarts it.
func (w *world) empty(n *node, all bool) {
	if !w.mayForget(n) {
		w.oracle.note("%s keeps its disk: too few voters would have complete data", n.name)
		return
	}
	n.kill()
	w.forgot[n.server] = true
	if all {
		n.dir = w.newDir()
	} else if err := os.RemoveAll(filepath.Join(n.dir, "raft")); err != nil {
		panic(err) // the test's own disk
	}
	w.oracle.count(func(c *counts) { c.Emptied++ })
	n.start()
}

// startCopy starts a copy of a running node's data directory at another address, as a cloned machine does, and ends it
// after d.
func (w *world) startCopy(n *node, d time.Duration) {
	if n.proc == nil || len(w.copies) > 0 {
		return
	}
	w.oracle.count(func(c *counts) { c.Copies++ })
	c := &node{w: w, name: n.name, addr: w.freeAddr(), dir: w.copyDir(n.dir), copyOf: n, starts: n.starts}
	w.copies = append(w.copies, c)
	c.start()
	w.later(d, w.endCopies)
}

func (w *world) endCopies() {
	for _, c := range w.copies {
		if c.proc != nil && c.proc.meta.RaftServers() != nil {
			w.tookOver = true
		}
		c.kill()
	}
	w.copies = nil
}

// save takes a copy of a running node's disk, to which it may be rolled back.
func (w *world) save(n *node) {
	if n.proc != nil {
		n.observe()
		n.saved, n.savedServer = w.copyDir(n.dir), n.server
	}
}

// rollBack kills a node and restarts it on its saved disk. No other step runs until the node has asked a witness.
func (w *world) rollBack(n *node) {
	if w.witness(n) == nil {
		return
	}
	w.startOnSavedDisk(n)
	w.awaitDecision(n)
}

// powerCut kills all nodes, and restarts n on its saved disk. The other nodes start after d, the witness a little
// later than the rest.
func (w *world) powerCut(n *node, d time.Duration) {
	w.net.Heal()
	if w.advance(writtenTime); len(w.copies) > 0 {
		return
	}
	witness := w.witness(n)
	if witness == nil {
		return
	}
	for _, o := range w.nodes {
		o.kill()
	}
	w.startOnSavedDisk(n)
	w.advance(d)
	for _, o := range w.nodes {
		if o != witness {
			o.start()
		}
	}
	w.advance(lateTime)
	witness.start()
	w.awaitDecision(n)
}

func (w *world) startOnSavedDisk(n *node) {
	n.kill()
	w.forgot[n.server], w.forgot[n.savedServer] = true, true
	n.dir = w.copyDir(n.saved)
	w.oracle.count(func(c *counts) { c.Rollbacks++ })
	n.start()
}

// awaitDecision waits until a node has checked its disk: it either runs Raft or knows that it has lost data.
func (w *world) awaitDecision(n *node) {
	for end := time.Now().Add(witnessTime); time.Now().Before(end); w.advance(10 * time.Millisecond) {
		if n.proc != nil && (n.proc.meta.RaftServers() != nil || n.proc.meta.ReplicasLost() != "") {
			return
		}
	}
}

// witness returns a node that knows how much the disk of n had stored. It returns nil if the cluster is not required
// to survive a rollback of n.
func (w *world) witness(n *node) *node {
	if n.saved == "" || !w.mayForget(n) {
		return nil
	}
	o := w.knownBy(n)
	if o == nil {
		w.oracle.note("%s keeps its disk: no other running node knows how much it has stored", n.name)
	}
	return o
}

// knownBy returns a node that must know the length of n's Raft log: one of the two leads, and the other follows it
// and has applied the same index. Faults that expire meanwhile are harmless, and new faults come only after n has
// checked its disk.
func (w *world) knownBy(n *node) *node {
	if n.proc == nil || !n.proc.meta.Joined() {
		return nil
	}
	for _, o := range w.nodes {
		if o == n || o.proc == nil || !w.net.Connected(o.addr, n.addr) ||
			o.proc.machine.Applied() != n.proc.machine.Applied() {
			continue
		}
		if o.proc.meta.IsLeader() || n.proc.meta.IsLeader() {
			return o
		}
	}
	return nil
}

// swap exchanges the disks of two nodes, until d has passed.
func (w *world) swap(a, b *node, d time.Duration) {
	exchange := func() {
		w.swapped = !w.swapped
		a.kill()
		b.kill()
		a.dir, b.dir = b.dir, a.dir
		a.start()
		b.start()
	}
	w.oracle.count(func(c *counts) { c.Swaps++ })
	exchange()
	w.later(d, exchange)
}

// mayForget reports whether the cluster must survive the loss of a node's Raft state. It must if, in every Raft
// configuration that any node knows, a majority of the voters has lost no data. A leader can then be elected, and its
// voters share an intact server with every majority that committed a command.
func (w *world) mayForget(n *node) bool {
	if n.observe(); n.server == "" {
		return false
	}
	for _, o := range w.nodes {
		o.observe()
		voters, remember := 0, 0
		for _, s := range o.servers {
			if s.Voter {
				voters++
				if !w.forgot[s.ServerID] && s.ServerID != n.server {
					remember++
				}
			}
		}
		if remember <= voters/2 {
			return false
		}
	}
	return true
}

func randomID() (id vtop.UUID) {
	_, _ = rand.Read(id[:]) // never fails
	return id
}

// createTopic creates a topic through a node. The response may arrive later, or never.
func (w *world) createTopic(n *node) {
	if n.proc == nil {
		return
	}
	p, id, name := n.proc, randomID(), fmt.Sprintf("t%d", time.Since(w.began).Milliseconds())
	w.background.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), proposeTime)
		defer cancel()
		out, err := p.meta.Propose(ctx, &fsm.CreateTopic{ID: id, Name: name, Ranges: [][]vtop.NodeName{{n.name}}})
		if err == nil && out.Refusal == nil && !p.Dead() {
			w.oracle.created(id, name)
		}
	})
}

// grantLease makes n propose a new lease for the node that has the range's replica.
func (w *world) grantLease(n *node) {
	if n.proc == nil {
		return
	}
	p := n.proc
	s := p.machine.State()
	for r := range s.Ranges() {
		holder, ok := s.Node(r.Target[0])
		if !ok {
			continue
		}
		item := fsm.Grant{Range: r.ID, Holder: holder.Name, Incarnation: holder.Incarnation, Expected: r.LastEpoch,
			Reason: "test"}
		w.background.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), proposeTime)
			defer cancel()
			out, err := p.meta.Propose(ctx, &fsm.GrantLeases{Items: []fsm.Grant{item}})
			if err == nil && out.Refusal == nil && len(out.Items) == 1 && out.Items[0].Refusal == nil && !p.Dead() {
				w.oracle.granted(item.Range, out.Items[0].Epoch, out.Index)
			}
		})
		return
	}
}
