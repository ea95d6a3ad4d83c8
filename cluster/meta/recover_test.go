package meta

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport"
)

// remains reads the metadata on the disk of a stopped node.
func (d *disk) remains(t *testing.T) *Remains {
	t.Helper()
	r, err := ReadRemains(filepath.Join(d.dir, "raft"), filepath.Join(d.dir, "meta"), hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// recoverAlone makes the node with this disk the only voter of a new generation.
func recoverAlone(r *Remains) (vtop.Generation, error) {
	generation := r.Generation.Next(0xabc)
	return generation, r.Replace(generation, func(serverID string) (*fsm.State, error) {
		next, _, err := r.State.Recover(r.NextIndex(), fsm.Survivor{Node: r.Node, Generation: generation, RaftID: serverID})
		return next, err
	})
}

// lostCluster creates three nodes with a topic. Only the disk of c is left.
func lostCluster(t *testing.T) *world {
	w := newCluster(t, "a", "b", "c")
	if out, err := w.createTopic(w.box("a"), "lines"); err != nil || out.Refusal != nil {
		t.Fatalf("create topic: %v %v", err, out.Refusal)
	}
	w.until("c has the topic", func() bool {
		_, ok := w.box("c").fsm.State().TopicByName("lines")
		return ok
	})
	w.stopAll()
	return w
}

// If the recovery is interrupted at any point, the node has either the old or the new metadata, and the next run
// completes the recovery.
func TestRecover_InterruptedAtEveryStep(t *testing.T) {
	t.Parallel()
	w := lostCluster(t)
	c := w.box("c")
	whole := c.disk
	errCut := errors.New("cut short")
	for cut := 0; ; cut++ {
		c.disk = whole
		c.disk = c.copyDisk()
		r := c.disk.remains(t)
		if r.Alone() || r.Node != "c" || r.Generation != 1 || len(r.Voters) != 3 || time.Since(r.LastAt) > time.Hour {
			t.Fatalf("found %+v", r)
		}
		var last string
		n := 0
		r.step = func(name string) error {
			if last = name; n == cut {
				return errCut
			}
			n++
			return nil
		}
		generation, err := recoverAlone(r)
		if err == nil && cut < 6 || err != nil && !errors.Is(err, errCut) {
			t.Fatalf("cut %d: %v", cut, err)
		}
		finished := err == nil
		committed := n > 1 && last != "commit"
		if again := c.disk.remains(t); again.Alone() != committed || committed && again.Generation != generation {
			t.Fatalf("cut at step %q: generation %s, alone %t, want the new generation: %t", last, again.Generation,
				again.Alone(), committed)
		} else if !committed {
			if _, err := recoverAlone(again); err != nil {
				t.Fatalf("after a cut at step %q: %v", last, err)
			}
		}
		if left, _ := filepath.Glob(filepath.Join(c.disk.dir, "raft", newPrefix+"*")); len(left) > 0 {
			t.Fatalf("cut at step %q: %v is left", last, left)
		}
		if finished {
			break
		}
	}
	c.start()
	w.joined("c")
	if _, ok := c.fsm.State().TopicByName("lines"); !ok || !c.meta.IsLeader() {
		t.Fatalf("the survivor leads: %t; topic found: %t", c.meta.IsLeader(), ok)
	}
}

// A start of the node also completes a committed recovery.
func TestRecover_StartFinishesIt(t *testing.T) {
	t.Parallel()
	w := lostCluster(t)
	c := w.box("c")
	r := c.disk.remains(t)
	r.step = func(name string) error {
		if name == "finish" {
			return os.ErrClosed
		}
		return nil
	}
	if _, err := recoverAlone(r); !errors.Is(err, os.ErrClosed) {
		t.Fatal(err)
	}
	c.start()
	w.joined("c")
	if n := c.fsm.State().Cluster().Generation; vtop.Generation(n).Number() != 2 {
		t.Fatalf("generation %d", n)
	}
}

// A lost node that returns with its old disk is refused with the reason. With an empty disk it can join.
func TestRecover_OldNodesAreRefused(t *testing.T) {
	t.Parallel()
	w := lostCluster(t)
	a, b, c := w.box("a"), w.box("b"), w.box("c")
	if _, err := recoverAlone(c.disk.remains(t)); err != nil {
		t.Fatal(err)
	}
	c.start()
	w.joined("c")
	w.startAll("a", "b") // a majority of the old voters
	for _, old := range []*box{a, b} {
		select {
		case err := <-old.meta.Fatal():
			if !errors.Is(err, transport.ErrWrongGeneration) || !contains(err.Error(), "generation 2-00000abc") {
				t.Errorf("%s ends with: %v", old.name, err)
			}
		case <-time.After(patience):
			t.Fatalf("%s is not refused: %s", old.name, old.meta.Status())
		}
		if old.meta.IsLeader() || old.meta.Joined() {
			t.Errorf("%s takes part in the old generation", old.name)
		}
		old.kill()
		old.wipe()
		old.start()
	}
	w.joined("a", "b", "c")
	w.wantVoters("a b c")
	if _, ok := a.fsm.State().TopicByName("lines"); !ok {
		t.Error("the new node does not know the topic")
	}
}

// Another surviving disk joins the new generation as a new Raft server, and keeps its replicas.
func TestRecover_AnotherSurvivorFollows(t *testing.T) {
	t.Parallel()
	w := lostCluster(t)
	b, c := w.box("b"), w.box("c")
	r := c.disk.remains(t)
	generation := r.Generation.Next(1)
	err := r.Replace(generation, func(serverID string) (*fsm.State, error) {
		next, _, err := r.State.Recover(r.NextIndex(),
			fsm.Survivor{Node: "c", Generation: generation, RaftID: serverID, Others: []vtop.NodeName{"b"}})
		return next, err
	})
	if err != nil {
		t.Fatal(err)
	}
	old := b.disk.remains(t)
	for i, want := range []bool{true, false} {
		done, err := JoinGeneration(filepath.Join(b.disk.dir, "raft"), filepath.Join(b.disk.dir, "meta"), generation)
		if err != nil || done != want {
			t.Fatalf("run %d: done %t, %v", i+1, done, err)
		}
	}
	w.startAll("b", "c")
	w.joined("b", "c")
	n, _ := c.fsm.State().Node("b")
	if n.Storage != b.disk.storage || n.RaftID == old.ServerID() || n.State != fsm.NodeActive {
		t.Errorf("b is registered as %+v", n)
	}
}

// The only voter waits for other nodes once it is marked as restored. Only a recovery ends that.
func TestRecover_TheOnlyVoterWasRestored(t *testing.T) {
	w := newCluster(t, "a")
	disk := w.box("a").disk
	w.stopAll()
	if err := MarkRestored(vfs.OS(), filepath.Join(disk.dir, "meta"), "a test"); err != nil {
		t.Fatal(err)
	}
	r := disk.remains(t)
	if r.Alone() {
		t.Fatal("the disk counts as needing no recovery")
	}
	if _, err := recoverAlone(r); err != nil || !disk.remains(t).Alone() {
		t.Errorf("the disk still needs a recovery: %v", err)
	}
}

func TestReadRemains_Refused(t *testing.T) {
	dir := t.TempDir()
	if _, err := ReadRemains(filepath.Join(dir, "raft"), filepath.Join(dir, "meta"), hclog.NewNullLogger()); err == nil {
		t.Error("an empty directory was read")
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("%v was made in an empty directory", left)
	}
}

// Two nodes were paused while the metadata was recovered from the third one. They continue as a majority of the
// old voters until the leader calls the third node and learns about the recovery. Otherwise both sides would
// acknowledge records.
func TestRecover_OldNodesThatRunEnd(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c")
	c := w.box("c")
	c.kill()
	if _, err := recoverAlone(c.disk.remains(t)); err != nil {
		t.Fatal(err)
	}
	c.start()
	w.joined("c")
	left := []*box{w.box("a"), w.box("b")}
	w.until("both old nodes end", func() bool {
		left = slices.DeleteFunc(left, func(old *box) bool {
			select {
			case err := <-old.meta.Fatal():
				if !errors.Is(err, transport.ErrWrongGeneration) {
					t.Errorf("%s ends with: %v", old.name, err)
				}
				old.kill() // the real process exits here
				return true
			default:
				return false
			}
		})
		return len(left) == 0
	})
}
