package metasim

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/test/simnet"
)

// Limits in virtual time.
const (
	// startLimit is the timeout for bootstrap. settleLimit is the timeout for recovery at the end of a run.
	startLimit  = time.Minute
	settleLimit = 5 * time.Minute
	// look is the interval at which the supervisor checks the nodes.
	look = 250 * time.Millisecond
	// restartPause is the time between two attempts to start a node.
	restartPause = 2 * time.Second
)

// world is one run. All of it happens in one bubble of testing/synctest; its methods are called by one goroutine.
type world struct {
	seed   uint64
	plan   *plan
	began  time.Time
	dir    string
	dirs   int
	net    *simnet.Network
	oracle *oracle
	join   []string
	nodes  []*node
	copies []*node // of running nodes' directories
	// tookOver is set if a copy ran Raft in place of its original, which was paused, cut off or down. When the copy
	// ends, that node's newest disk is gone. One more lost disk may then leave no majority, and the cluster needs an
	// operator ('vtopd recover').
	tookOver bool
	// undo lists the actions that end the active faults.
	undo []undo
	// forgot is the set of Raft servers that have lost data.
	forgot map[string]bool
	// swapped is set while two nodes have each other's disks.
	swapped bool

	background sync.WaitGroup
}

type undo struct {
	at time.Time
	fn func()
}

// node is a data directory with a name, an address, and possibly a running process.
type node struct {
	w      *world
	name   vtop.NodeName
	addr   string
	dir    string
	starts int
	proc   *process
	// down is set while the plan keeps the node from running.
	down bool
	// copyOf is the original if the directory is a copy that runs elsewhere.
	copyOf *node
	// server and servers are its Raft server and the Raft configuration as it last knew them.
	server  string
	servers []meta.RaftServer
	// failed is the error of the last start. retry is the time of the next attempt.
	failed string
	retry  time.Time
	// saved is a copy of the directory that was taken while the node ran, savedServer the Raft server in it.
	saved, savedServer string
}

func newWorld(seed uint64, p *plan, dir string) *world {
	w := &world{seed: seed, plan: p, began: time.Now(), dir: dir, net: simnet.New(seed), forgot: map[string]bool{}}
	w.oracle = newOracle(w)
	for i := range p.nodes {
		n := &node{w: w, name: vtop.NodeName(fmt.Sprintf("n%d", i+1)), addr: fmt.Sprintf("10.0.0.%d:9640", i+1)}
		n.dir = w.newDir()
		w.nodes = append(w.nodes, n)
		w.join = append(w.join, n.addr)
	}
	return w
}

// clock is the monotonic clock of all nodes.
func (w *world) clock() time.Duration { return time.Since(w.began) + time.Hour }

func (w *world) newDir() string {
	w.dirs++
	return filepath.Join(w.dir, fmt.Sprint(w.dirs))
}

// copyDir copies a directory atomically, like a volume snapshot, while all processes are idle.
func (w *world) copyDir(from string) string {
	synctest.Wait()
	to := w.newDir()
	if _, err := os.Stat(from); err == nil {
		if err := os.CopyFS(to, os.DirFS(from)); err != nil {
			panic(fmt.Sprintf("copy %s: %v", from, err)) // the test's own disk is full or gone
		}
	}
	return to
}

// start starts the node unless it is running. If the start fails, the supervisor retries.
func (n *node) start() {
	if n.down = false; n.proc != nil {
		return
	}
	n.starts++
	id := fmt.Sprintf("%s#%d", n.name, n.starts)
	if n.copyOf != nil {
		id = fmt.Sprintf("copy-of-%s#%d", n.name, n.starts)
	}
	p, err := n.w.startProcess(id, n.name, n.addr, n.dir)
	if err != nil {
		if n.failed != err.Error() {
			n.w.oracle.note("%s does not start: %v", id, err)
		}
		n.failed, n.retry = err.Error(), time.Now().Add(restartPause)
		return
	}
	n.w.oracle.note("%s starts at %s", id, n.addr)
	n.proc, n.failed = p, ""
}

// observe records the node's view of its Raft group.
func (n *node) observe() {
	if n.proc == nil {
		return
	}
	n.server = n.proc.meta.Stats()["server_id"]
	if servers := n.proc.meta.RaftServers(); len(servers) > 0 {
		n.servers = servers
	}
}

// kill acts like kill -9. The directory keeps its current content, even if components write while they shut down.
func (n *node) kill() {
	n.down = true
	if n.proc == nil {
		return
	}
	p, old := n.proc, n.dir
	n.dir = n.w.copyDir(old)
	n.observe()
	p.dead.Store(true)
	n.w.net.Sever(p, false)
	n.w.net.SetFrozen(n.addr, false)
	n.proc = nil
	n.w.oracle.note("%s is killed", p.id)
	n.w.oracle.count(func(c *counts) { c.Kills++ })
	n.w.background.Go(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_ = p.close(ctx)      // errors of a killed process don't matter
		_ = os.RemoveAll(old) // the run removes all directories at its end
	})
}

// stop shuts the process down gracefully.
func (n *node) stop() {
	n.down = true
	if n.proc == nil {
		return
	}
	n.observe()
	p := n.proc
	ctx, cancel := context.WithTimeout(context.Background(), closeTime)
	defer cancel()
	err := p.close(ctx)
	p.dead.Store(true)
	n.w.net.Sever(p, false)
	n.proc = nil
	n.w.oracle.note("%s was stopped (%v)", p.id, err)
}

// advance lets virtual time pass, ends expired faults, and restarts processes that have exited.
func (w *world) advance(d time.Duration) {
	for end := time.Now().Add(d); ; {
		now := time.Now()
		for i := 0; i < len(w.undo); i++ {
			if u := w.undo[i]; !u.at.After(now) {
				w.undo = slices.Delete(w.undo, i, i+1)
				u.fn()
				i = -1
			}
		}
		w.supervise()
		if !time.Now().Before(end) || w.oracle.failed() {
			return
		}
		time.Sleep(min(time.Until(end), look))
	}
}

// later schedules fn to run after d.
func (w *world) later(d time.Duration, fn func()) {
	w.undo = append(w.undo, undo{time.Now().Add(d), fn})
}

// supervise restarts processes that exited with an error, as systemd does.
func (w *world) supervise() {
	for _, n := range slices.Concat(w.nodes, w.copies) {
		if n.proc != nil {
			if err := n.proc.failed(); err != nil {
				w.oracle.note("%s ends: %v", n.proc.id, err)
				n.kill()
				n.down = false
				continue
			}
			n.observe()
		} else if !n.down && !time.Now().Before(n.retry) {
			n.start()
		}
	}
}

// run bootstraps the cluster, executes the steps, undoes all faults, and expects a full recovery.
func (w *world) run(steps []step) {
	defer w.end()
	for _, n := range w.nodes {
		n.start()
	}
	if !w.await(startLimit, "the cluster to bootstrap") {
		return
	}
	for _, s := range steps {
		w.advance(s.after)
		if w.oracle.failed() {
			return
		}
		w.oracle.note("step %s", s)
		w.do(s)
	}
	w.advance(2 * time.Second)
	w.restore()
	if w.tookOver {
		w.advance(settleLimit / 5) // acknowledged commands must survive, but there may be no leader
		return
	}
	w.await(settleLimit, "a leader, all nodes, and all acknowledged commands")
}

// restore undoes all faults.
func (w *world) restore() {
	w.oracle.note("all faults are undone")
	for len(w.undo) > 0 {
		u := w.undo[0]
		w.undo = w.undo[1:]
		u.fn()
	}
	w.net.Heal()
	for _, n := range w.nodes {
		n.start()
	}
}

func (w *world) await(limit time.Duration, what string) bool {
	missing := ""
	for end := time.Now().Add(limit); time.Now().Before(end) && !w.oracle.failed(); w.advance(look) {
		if missing = w.missing(); missing == "" {
			return true
		}
	}
	if !w.oracle.failed() {
		w.oracle.failf("waited %s for %s: %s", limit, what, missing)
	}
	return false
}

// missing returns why the cluster is not healthy, or "" if it is.
func (w *world) missing() string {
	var leader *node
	for _, n := range w.nodes {
		switch {
		case n.proc == nil:
			return fmt.Sprintf("%s does not run: %s", n.name, n.failed)
		case !n.proc.meta.Joined() || !n.proc.meta.CaughtUp():
			return fmt.Sprintf("%s: joined %v, caught up %v: %s", n.proc.id, n.proc.meta.Joined(), n.proc.meta.CaughtUp(),
				n.proc.meta.Status())
		case n.proc.meta.IsLeader():
			leader = n
		}
	}
	if leader == nil {
		return "no node leads"
	}
	want := leader.proc.machine.Applied()
	for _, n := range w.nodes {
		s := n.proc.machine.State()
		if topic := w.oracle.lacks(s); topic != "" {
			return fmt.Sprintf("%s lacks topic %s", n.proc.id, topic)
		}
		if s.Index() != want {
			return fmt.Sprintf("%s has applied %d, the leader %d", n.proc.id, s.Index(), want)
		}
	}
	return ""
}

// end kills everything and waits for its goroutines.
func (w *world) end() {
	w.undo = nil
	w.net.Heal()
	w.endCopies()
	for _, n := range w.nodes {
		n.kill()
	}
	w.background.Wait()
}
