//go:build cluster

package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// rangeDir is where a node keeps range 0 of ledger.
func rangeDir(t *testing.T, c *harness.Cluster, n *harness.Node) string {
	t.Helper()
	id := ""
	c.Eventually(30*time.Second, "the id of the topic", func() (err error) {
		id, err = c.TopicID("ledger")
		return err
	})
	return filepath.Join(n.Dir, "store", "ranges", id+"-0")
}

// flip changes one bit in the middle of a file.
func flip(t *testing.T, path string, at func(size int64) int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	var b [1]byte
	offset := at(info.Size())
	if _, err := f.ReadAt(b[:], offset); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 0x10
	if _, err := f.WriteAt(b[:], offset); err != nil {
		t.Fatal(err)
	}
}

// segmentFiles returns the sorted segments of a range directory.
func segmentFiles(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no segments in %s (%v)", dir, err)
	}
	slices.Sort(files)
	return files
}

// E3: one bit flips below the floor in a sealed segment of a follower. The follower restarts, then the other follower
// and the leader die. The range may be unavailable, but the corrupt data is never served. When the other nodes are
// back, all records are readable.
func TestDamage_FlippedBitInASealedSegmentIsNeverServed(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	createTopic(t, c, "ledger", 1, 3, "--config", "segment.bytes=1048576")
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 1, Size: 4096, InFlight: 64})
	ledger.WaitMore(1500, 60*time.Second)
	acks := ledger.Stop(60 * time.Second)
	c.WaitCaughtUp("ledger", 60*time.Second)
	victim := follower(t, c, "ledger")
	c.Eventually(30*time.Second, "a sealed segment", func() error {
		if files, _ := filepath.Glob(filepath.Join(rangeDir(t, c, victim), "*.manifest")); len(files) == 0 {
			return errors.New("no manifest yet")
		}
		return nil
	})
	bad := segmentFiles(t, rangeDir(t, c, victim))[0]
	victim.Kill()
	flip(t, bad, func(size int64) int64 { return size / 2 })
	if _, errOut, code := victim.Ctl("segment", "verify", bad); code != 3 {
		t.Errorf("vtopctl segment verify of a damaged segment: exit %d, want 3: %s", code, errOut)
	}
	victim.Start()
	victim.WaitReady()
	holder, _ := c.Holder("ledger", 0)
	others := []*harness.Node{holder, c.Nodes[3-holder.Index-victim.Index]}
	for _, n := range others {
		n.Kill()
	}
	victim.Kill()
	victim.Start() // it restarts alone with its bad copy
	others[1].Start()
	for _, n := range []*harness.Node{victim, others[1]} {
		n.WaitReady()
	}
	c.VerifyReadable("ledger", acks) // from the intact replica, once it leads
	others[0].Start()
	others[0].WaitReady()
	c.WaitInSync("ledger", 60*time.Second)
	// Try to make the damaged replica the leader. A consumer must still get correct data, from it or from another
	// replica.
	if _, errOut, code := c.RaftLeader().Ctl("lease", "transfer", "ledger/0", "--to", victim.Name); code != 0 {
		t.Logf("the replica with a hole is refused the lease: %s", errOut)
	}
	c.VerifyReadable("ledger", acks)
	c.Eventually(30*time.Second, "the damage named in status, or healed", func() error {
		s, err := c.Status()
		if err != nil {
			return err
		}
		for _, p := range s.Problems {
			if strings.Contains(p.Subject, victim.Name) {
				t.Logf("status says: %s: %s: %s", p.Kind, p.Subject, p.Message)
				return nil
			}
		}
		if _, _, code := victim.Ctl("segment", "verify", bad); code == 0 {
			t.Log("the segment is repaired")
			return nil
		}
		_, l := c.Holder("ledger", 0)
		return fmt.Errorf("problems %+v, lease %+v", s.Problems, l)
	})
}

// I10: a byte below the durable mark is corrupted in a follower's tail, so its acknowledgements cannot be trusted.
// The replica is reported as lost and rebuilt with a new id. The second such byte is below a checkpoint.
func TestDamage_TailBelowTheDurableMarkLosesTheReplica(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	createTopic(t, c, "ledger", 1, 3)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 1, Size: 512, InFlight: 16})
	ledger.WaitMore(3000, 60*time.Second)
	victim := follower(t, c, "ledger")
	for _, orderly := range []bool{false, true} {
		old, err := replicaOf(c, "ledger", victim)
		if err != nil {
			t.Fatal(err)
		}
		dir := rangeDir(t, c, victim)
		if orderly {
			ledger.WaitMore(500, 60*time.Second)
			c.WaitInSync("ledger", 60*time.Second)
			victim.Stop(60 * time.Second)
		} else {
			victim.Kill()
		}
		files := segmentFiles(t, dir)
		flip(t, files[len(files)-1], func(int64) int64 { return 100 }) // the first batch is never in the write journal
		victim.Start()
		victim.WaitReady()
		c.Eventually(90*time.Second, "a new voter on "+victim.Name, func() error { return newVoter(c, victim, old) })
	}
	c.VerifyLedger("ledger", ledger.Stop(60*time.Second))
}

// A node whose store/identity is damaged ends with exit code 2, names the file and the remedy, and changes nothing; the
// remedy works.
func TestDamage_Identity(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: append([]string{"--heal-after", "3s"}, steady...)})
	createTopic(t, c, "ledger", 1, 3)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger",
		harness.LedgerOptions{Ranges: 1, InFlight: 16, PerSecond: 1000})
	ledger.WaitMore(500, 60*time.Second)
	victim := follower(t, c, "ledger")
	identity := filepath.Join(victim.Dir, "store", "identity")
	good, err := os.ReadFile(identity)
	if err != nil {
		t.Fatal(err)
	}
	for how := range 3 {
		victim.Kill()
		spoil(t, identity, how)
		bad, _ := os.ReadFile(identity)
		victim.Start()
		if code := victim.WaitEnd(60 * time.Second); code != 2 {
			t.Errorf("exit code %d, want 2", code)
		}
		if left, err := os.ReadFile(identity); err != nil || !bytes.Equal(left, bad) {
			t.Errorf("the damaged file was changed: %v", err)
		}
		if log := victim.LogTail(5); !strings.Contains(log, identity) || !strings.Contains(log, "start it again") {
			t.Errorf("the last lines do not name %s and the remedy:\n%s", identity, log)
		}
		if err := os.WriteFile(identity, good, 0o600); err != nil {
			t.Fatal(err)
		}
		victim.Start()
		victim.WaitReady()
	}
	victim.Kill()
	spoil(t, identity, 0)
	if err := os.Rename(victim.Dir, victim.Dir+".damaged"); err != nil {
		t.Fatal(err)
	}
	victim.Start()
	victim.WaitReady()
	c.WaitInSync("ledger", 90*time.Second)
	c.VerifyLedger("ledger", ledger.Stop(60*time.Second))
}

// spoil empties a file, cuts it in half or fills it with zeros.
func spoil(t *testing.T, path string, how int) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	switch how % 3 {
	case 0:
		b = nil
	case 1:
		b = b[:len(b)/2]
	default:
		clear(b)
	}
	t.Logf("%s: %d bytes left, of them %d not zero", filepath.Base(path), len(b), len(b)-strings.Count(string(b), "\x00"))
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
}

// E13, M10: the raft.db of a stopped follower is damaged: its first pages are overwritten, or one bit of a log entry
// flips. The node neither panics nor exits. It fetches the metadata from the other nodes, reaches the same state, and
// keeps its segments.
func TestDamage_RaftDatabase(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	createTopic(t, c, "ledger", 1, 3)
	createTopic(t, c, "orders-07", 1, 3)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 1, InFlight: 16})
	ledger.WaitMore(300, 60*time.Second)
	var last int64
	for _, damage := range []struct {
		what string
		do   func(b []byte) []byte
	}{
		{"one bit of a log entry flipped",
			func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("orders-07"), []byte("orders-06")) }},
		{"its first pages overwritten", func(b []byte) []byte {
			for i := range min(len(b), 64<<10) {
				b[i] ^= 0x5a
			}
			return b
		}},
	} {
		victim := follower(t, c, "ledger")
		victim.Kill()
		db := filepath.Join(victim.Dir, "raft", "raft.db")
		before, err := os.ReadFile(db)
		if err != nil {
			t.Fatal(err)
		}
		after := damage.do(bytes.Clone(before))
		if bytes.Equal(before, after) {
			t.Fatalf("%s: nothing was changed", damage.what)
		}
		if err := os.WriteFile(db, after, 0o600); err != nil {
			t.Fatal(err)
		}
		at := len(victim.Log())
		victim.Start()
		victim.WaitReady()
		said := victim.Log()[at:]
		if strings.Contains(said, "goroutine ") || strings.Contains(said, "panic:") ||
			!strings.Contains(said, "raft.db is damaged") {
			t.Errorf("%s: want the damage named without a stack trace:\n%s", damage.what, said[:min(len(said), 2000)])
		}
		last = sameStates(t, c, victim, last)
	}
	c.WaitInSync("ledger", 60*time.Second)
	c.VerifyLedger("ledger", ledger.Stop(60*time.Second))
}

// lostNamed returns nil if status names the replica on node as lost or its node as a claimant.
func lostNamed(s *adminapi.Status, node *harness.Node) error {
	for _, l := range s.LostReplicas {
		if l.Node == node.Name && l.Reason != "" {
			return nil
		}
	}
	for _, p := range s.PendingNodes {
		if p.Name == node.Name && p.Reason != "" {
			return nil
		}
	}
	return fmt.Errorf("lost_replicas %+v, pending_nodes %+v", s.LostReplicas, s.PendingNodes)
}
