//go:build cluster

package badday

import (
	"slices"
	"time"

	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/storm"
)

// fault is something that has gone wrong, until end is called.
type fault struct {
	// The status must have a cause of this kind, whose message has the culprit.
	kind, culprit string
	// node is nil for a fault of a client.
	node  *harness.Node
	began time.Time
	end   func()
}

// healthy returns the members without a fault.
func (d *day) healthy() []*harness.Node {
	return slices.DeleteFunc(slices.Clone(d.members), func(n *harness.Node) bool { return d.busy[n] })
}

// witness returns the node that the operator asks. In a mixed cluster, it runs this build if any healthy node does.
func (d *day) witness() *harness.Node { return d.healthy()[0] }

// victim chooses a healthy node. The Raft leader gets every second fault.
func (d *day) victim() *harness.Node {
	healthy := d.healthy()
	if leader := d.raftLeader(); d.rng.IntN(2) == 0 && slices.Contains(healthy, leader) {
		return leader
	}
	return healthy[d.rng.IntN(len(healthy))]
}

// raftLeader returns nil during an election.
func (d *day) raftLeader() *harness.Node {
	if status, err := d.witness().Status(); err == nil && status.RaftLeader != "" {
		return d.c.Node(status.RaftLeader)
	}
	return nil
}

// strike records a fault of a node that is about to begin.
func (d *day) strike(n *harness.Node, kind, what string, undo func()) fault {
	role := ""
	if d.raftLeader() == n {
		role = ", the Raft leader"
	}
	d.busy[n] = true
	d.note("%s%s: %s", n.Name, role, what)
	return fault{kind: kind, culprit: n.Name, node: n, began: time.Now(), end: func() {
		undo()
		delete(d.busy, n)
		d.note("%s: the fault has ended", n.Name)
	}}
}

func (d *day) slowDisk() fault { return d.slowDiskOf(d.victim()) }

func (d *day) slowDiskOf(n *harness.Node) fault {
	var in *harness.Injection
	f := d.strike(n, kind.SlowDisk, "each sync takes 500 ms", func() { in.Stop() })
	in, err := n.TryInject("trace=fdatasync,fsync", "inject=fdatasync,fsync:delay_enter=500ms")
	if err != nil {
		d.t.Fatalf("slow down the disk of %s with strace: %v", n.Name, err)
	}
	return f
}

func (d *day) silence() fault {
	n := d.victim()
	f := d.strike(n, kind.NodeDown, "all its packets are lost", func() { d.net.Unsilence(n.Index) })
	d.net.Silence(n.Index)
	return f
}

// death is the end of a machine and its disk.
func (d *day) death() fault {
	f := d.silence()
	d.disks[f.node.Index].PowerOff(f.node)
	f.end = nil
	return f
}

// fullDisk lets another program take the space: first all but a part of the node's reserve, and then the last block.
func (d *day) fullDisk() fault {
	var free func()
	n := d.victim()
	f := d.strike(n, kind.FullDisk, "its disk fills", func() { free() })
	free = d.disks[n.Index].Fill(32 << 20)
	time.Sleep(5 * time.Second)
	d.disks[n.Index].FillUp()
	return f
}

const stormTopic, stormRanges, stormGroups = nightly + "-input", 100, 1500

// storm lets many groups commit as fast as they can.
func (d *day) storm() fault {
	to := d.servers(nightly)
	config, _, err := to.Login()
	if err != nil {
		d.t.Fatal(err)
	}
	d.note("%d groups commit without a pause", stormGroups)
	s := storm.Start(d.t, storm.Config{Seeds: to.Seeds, Way: storm.Commits, Name: nightly, Clients: stormGroups,
		Topic: stormTopic, Ranges: stormRanges, Login: &storm.Login{TLS: config, User: nightly, Password: password}})
	return fault{kind: kind.Backlog, culprit: "User:" + nightly, began: time.Now(), end: func() {
		s.Stop()
		d.note("the storm has ended: %d commits of %d groups, %d refusals, other errors: %v", s.Passed(), s.Served(),
			s.Refused(), s.Failures())
		if s.Served() < stormGroups/2 {
			d.t.Fatal("most groups of the storm have never committed")
		}
	}}
}

// forgetStorms removes the offsets of the storms, which the cluster would rightly keep for a week.
func (d *day) forgetStorms() {
	d.ctl("topic", "delete", stormTopic, "--yes")
	d.ctl(createTopic(stormTopic, stormRanges)...)
}
