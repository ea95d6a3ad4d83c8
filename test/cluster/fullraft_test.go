//go:build cluster

package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/test/harness"
)

// E9: the disk of a node that leads both Raft and a range is completely full, so even raft.db can't be written. The
// node cannot learn from the metadata that it lost the lease, but must still stop acting as leader. Elections whose
// terms it cannot store must not crash it. It recovers by itself when space is free.
func TestDisk_NoRoomForRaftsLog(t *testing.T) {
	var disks []*harness.Disk
	for range 3 {
		disks = append(disks, harness.NewDisk(t, 256<<20))
	}
	c := harness.Start(t, harness.Options{
		Nodes: 3, Flags: append([]string{"--disk-reserve", "32MiB", "--raft-heartbeat", "500ms", "--lease-time", "5s"},
			steady...),
		Dir: func(i int) string { return filepath.Join(disks[i].Dir, "data") },
	})
	createTopic(t, c, "ledger", 1, 3)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger",
		harness.LedgerOptions{Ranges: 1, InFlight: 32, PerSecond: 500})
	ledger.WaitMore(200, 30*time.Second)
	victim, before := c.PlaceHolder("ledger", true)
	pid, other := victim.PID(), c.Nodes[(victim.Index+1)%3]
	started := time.Now()
	step := func(what string) { t.Logf("%6s %s", time.Since(started).Round(10*time.Millisecond), what) }
	free := disks[victim.Index].FillUp()
	defer func() { free() }()
	takeReserve(t, disks[victim.Index], filepath.Join(victim.Dir, "raft", "raft.db"))
	entries := 0
	c.Eventually(60*time.Second, "raft.db without room", func() error {
		if strings.Contains(victim.Log(), "raft.db: no space left on device") {
			return nil
		}
		entries++
		_, errOut, code := other.Ctl("topic", "create", fmt.Sprint("more", entries), "--ranges", "50", "--replicas", "3")
		return fmt.Errorf("topic create: exit %d: %s", code, errOut)
	})
	step("raft.db has no room")
	waitNotHolder(t, other, victim, before.Epoch)
	step("lease elsewhere")
	c.Eventually(60*time.Second, "disk_full in status", func() error { return fullIn(other, victim) })
	untilRefused(t, victim, time.Now())
	step("the old holder refuses")
	ledger.WaitMore(200, 60*time.Second)
	for range 3 {
		leader := raftLeaderBut(t, c, victim)
		leader.Kill()
		leader.Start()
		ledger.WaitMore(200, 60*time.Second)
	}
	step("three elections later")
	if code, ended := victim.Exited(); ended {
		t.Fatalf("%s ended with code %d: %s", victim.Name, code, victim.LogTail(20))
	}
	free()
	free = func() {}
	// Wait for its metadata, because it also answers lease queries from its own state.
	c.Eventually(120*time.Second, "the metadata at "+victim.Name, func() error {
		here, err := other.Status()
		if err != nil {
			return err
		}
		there, err := victim.Status()
		if err == nil && (!there.Ready || there.AppliedIndex < here.AppliedIndex) {
			err = fmt.Errorf("%s has applied %d, %s %d", victim.Name, there.AppliedIndex, other.Name, here.AppliedIndex)
		}
		return err
	})
	step("its metadata is that of the others")
	c.WaitInSync("", 120*time.Second) // including the replicas that it could not create
	step("in sync")
	if !victim.Runs() || victim.PID() != pid {
		t.Errorf("%s has ended", victim.Name)
	}
	ledger.WaitMore(200, 60*time.Second)
	c.VerifyLedger("ledger", ledger.Stop(60*time.Second))
}

// I7: the holder's disk is completely full, so its raft.db accepts no entry, and the lease moves. The old holder
// can't learn that from the metadata. It must never report an end offset below one that the new holder has reported,
// and must stop acting as leader.
func TestDisk_FullHolderReportsNoOldEnd(t *testing.T) {
	var disks []*harness.Disk
	for range 3 {
		disks = append(disks, harness.NewDisk(t, 256<<20))
	}
	// The write journals are on another disk. On the full one, a node would delete them, and raft.db would get the space.
	journals := t.TempDir()
	c := harness.Start(t, harness.Options{
		Nodes: 3, Flags: append([]string{"--disk-reserve", "32MiB", "--lease-time", "40s", "--journal-dir", journals},
			steady...),
		Dir: func(i int) string { return filepath.Join(disks[i].Dir, "data") },
	})
	createTopic(t, c, "ledger", 1, 3)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger",
		harness.LedgerOptions{Ranges: 1, InFlight: 32, PerSecond: 500})
	ledger.WaitMore(200, 30*time.Second)
	victim, before := c.PlaceHolder("ledger", false)
	old := harness.DialRaw(t, victim.Kafka)
	if _, code := endOffset(t, old); code != 0 {
		t.Fatalf("ListOffsets on the holder returns code %d before its disk is full", code)
	}
	victim.Pause() // it must not learn of the next lease before its disk is full
	free := disks[victim.Index].FillUp()
	takeReserve(t, disks[victim.Index], filepath.Join(victim.Dir, "raft", "raft.db"))
	other := c.Nodes[(victim.Index+1)%3]
	waitNotHolder(t, other, victim, before.Epoch)
	for i := range 5 { // more entries than raft.db has room for
		if _, errOut, code := other.Ctl("topic", "create", fmt.Sprint("more", i), "--ranges", "50", "--replicas",
			"2"); code != 0 {
			t.Fatalf("topic create: exit %d: %s", code, errOut)
		}
	}
	ledger.WaitMore(200, 60*time.Second)
	next, _ := c.Holder("ledger", 0)
	highest, code := endOffset(t, harness.DialRaw(t, next.Kafka))
	if code != 0 {
		t.Fatalf("ListOffsets on the new holder %s returns code %d", next.Name, code)
	}
	if err := old.Send(endRequest()); err != nil { // it is the first thing that the old holder reads
		t.Fatal(err)
	}
	victim.Resume()
	for asked, limit := 0, harness.NewLimit(2*time.Minute); ; asked++ {
		end, code := receiveEnd(t, old)
		if code == 0 && end < highest {
			t.Fatalf("%s reported the end %d, and then %s, the old holder, reported %d", next.Name, highest, victim.Name, end)
		}
		full := strings.Contains(victim.Log(), "raft.db: no space left on device")
		if full && fetchCode(t, old, 0) != 0 {
			t.Logf("the old holder was asked for the end %d times before it stopped answering as leader", asked)
			break
		}
		if limit.Over() {
			t.Fatalf("%s: raft.db is full: %t, Fetch returns code %d; want a full raft.db and a refusal", victim.Name, full,
				fetchCode(t, old, 0))
		}
		if err := old.Send(endRequest()); err != nil {
			t.Fatal(err)
		}
	}
	untilRefused(t, victim, time.Now())
	free()
	c.WaitInSync("", 120*time.Second)
	c.VerifyLedger("ledger", ledger.Stop(60*time.Second))
}

// takeReserve takes away the blocks that raft.db has preallocated beyond its end.
func takeReserve(t *testing.T, disk *harness.Disk, db string) {
	t.Helper()
	harness.Eventually(t, 60*time.Second, "raft.db without a reserve", func() error {
		var st unix.Stat_t
		if err := unix.Stat(db, &st); err != nil {
			return err
		}
		if err := os.Truncate(db, st.Size); err != nil {
			return err
		}
		disk.FillUp()
		if err := unix.Stat(db, &st); err != nil || st.Blocks*512 > st.Size+1<<20 {
			return fmt.Errorf("%d bytes are allocated for %d (%v)", st.Blocks*512, st.Size, err)
		}
		return nil
	})
}

// E9: other files fill all three disks, and the nodes are killed and restarted. Raft keeps working in its
// preallocated space, and status on every node lists the full disks first. Deleting a topic frees space, and writes
// are accepted again.
func TestDisk_AllFullAndATopicIsDeleted(t *testing.T) {
	var disks []*harness.Disk
	for range 3 {
		disks = append(disks, harness.NewDisk(t, 256<<20))
	}
	c := harness.Start(t, harness.Options{
		Nodes: 3, Flags: append([]string{"--disk-reserve", "32MiB"}, steady...),
		Dir: func(i int) string { return filepath.Join(disks[i].Dir, "data") },
	})
	createTopic(t, c, "ledger", 1, 3)
	createTopic(t, c, "bulk", 1, 3)
	bulk := harness.StartLedger(t, c.Bootstrap(), "bulk", harness.LedgerOptions{Ranges: 1, Size: 64 << 10, InFlight: 32})
	bulk.WaitMore(1200, 120*time.Second) // 75 MiB
	bulk.Stop(60 * time.Second)
	c.WaitInSync("bulk", 60*time.Second)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger",
		harness.LedgerOptions{Ranges: 1, InFlight: 32, PerSecond: 500})
	ledger.WaitMore(200, 30*time.Second)
	for _, d := range disks {
		d.FillUp()
	}
	for _, n := range c.Nodes {
		c.Eventually(60*time.Second, "the full disks first in the status of "+n.Name,
			func() error { return namesFullDisksFirst(c, n) })
	}
	for _, d := range disks {
		d.FillUp() // whatever has become free since
	}
	for _, n := range c.Nodes {
		n.Kill()
	}
	for _, n := range c.Nodes {
		n.Start()
	}
	c.WaitReady()
	for i := range 20 { // entries for Raft's log
		for _, args := range [][]string{{"heal", "pause", "--why", strings.Repeat("full disks ", 20)}, {"heal", "resume"}} {
			if _, errOut, code := c.Nodes[i%3].Ctl(args...); code != 0 {
				t.Fatalf("heal %s with full disks: exit %d: %s", args[1], code, errOut)
			}
		}
	}
	if _, errOut, code := c.Nodes[0].Ctl("topic", "delete", "bulk"); code != 0 {
		t.Fatalf("topic delete with full disks: exit %d: %s", code, errOut)
	}
	ledger.WaitMore(200, 120*time.Second)
	c.VerifyLedger("ledger", ledger.Stop(60*time.Second))
}

func namesFullDisksFirst(c *harness.Cluster, asked *harness.Node) error {
	s, err := asked.Status()
	if err != nil {
		return err
	}
	if len(s.Problems) < len(c.Nodes) {
		return fmt.Errorf("problems are %+v", s.Problems)
	}
	for i, n := range c.Nodes {
		if p := s.Problems[i]; p.Kind != "disk_full" || !strings.Contains(p.Message, n.Dir) ||
			!strings.Contains(p.Hint, "topic delete") {
			return fmt.Errorf("want the disk of %s, got %+v", n.Name, s.Problems)
		}
	}
	return nil
}

// fullIn returns nil if other reports that the disk of victim is full.
func fullIn(other, victim *harness.Node) error {
	s, err := other.Status()
	if err != nil {
		return err
	}
	for _, p := range s.Problems {
		if p.Kind == "disk_full" && p.Subject == victim.Name {
			return nil
		}
	}
	return fmt.Errorf("problems are %+v", s.Problems)
}

// raftLeaderBut waits until a node other than victim reports itself as the Raft leader.
func raftLeaderBut(t *testing.T, c *harness.Cluster, victim *harness.Node) *harness.Node {
	t.Helper()
	var found *harness.Node
	c.Eventually(60*time.Second, "a Raft leader other than "+victim.Name, func() error {
		for _, n := range c.Running() {
			if leads, err := n.Metric("vtop_raft_leader"); n != victim && err == nil && leads == 1 {
				found = n
				return nil
			}
		}
		return errors.New("nobody leads")
	})
	return found
}
