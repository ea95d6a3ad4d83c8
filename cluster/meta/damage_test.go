package meta

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
)

// flipWord flips one bit of a word's first letter everywhere in a file, also in old copies of the page.
func flipWord(t *testing.T, file, word string) {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	n := bytes.Count(b, []byte(word))
	if n == 0 {
		t.Fatalf("%q is not in %s: nothing was tested", word, file)
	}
	changed := append([]byte{word[0] ^ 1}, word[1:]...)
	if err := os.WriteFile(file, bytes.ReplaceAll(b, []byte(word), changed), 0o600); err != nil {
		t.Fatal(err)
	}
}

// I9: one bit of a log entry flips in the raft.db of a stopped follower. The changed entry is never applied. The
// node moves its raft.db away, and gets the metadata from the others as a new Raft server.
func TestMeta_FlippedBitInALogEntryIsNotApplied(t *testing.T) {
	t.Parallel()
	for _, flips := range []bool{true, false} {
		t.Run(fmt.Sprintf("flips %v", flips), func(t *testing.T) {
			w := newCluster(t, "a", "b", "c")
			leader := w.leader()
			for i := range 20 {
				if _, err := w.createTopic(leader, fmt.Sprintf("orders-%02d", i)); err != nil {
					t.Fatal(err)
				}
			}
			victim := w.box("a")
			if victim == leader {
				victim = w.box("b")
			}
			w.until("all topics at the victim", func() bool { return victim.fsm.State().TopicCount() == 20 })
			server := victim.meta.db().ServerID
			victim.kill()
			if flips {
				flipWord(t, filepath.Join(victim.disk.dir, "raft", raftdb.FileName), "orders-07")
			}
			victim.start()
			w.joined(string(victim.name))
			w.until("the same index", func() bool { return victim.fsm.Applied() >= leader.fsm.Applied() })
			w.until("the same state", func() bool {
				s, l := victim.fsm.State(), leader.fsm.State()
				if s.Index() == l.Index() && s.Hash() != l.Hash() {
					t.Fatalf("the state differs at index %d", s.Index())
				}
				return s.Index() == l.Index()
			})
			if again := victim.meta.db().ServerID; (again == server) == flips {
				t.Errorf("raft server %s became %s; damaged: %v", server, again, flips)
			}
			w.wantVoters("a b c")
		})
	}
}

// If its metadata is damaged and the others have no majority, a node takes no part in Raft and keeps its files.
// It waits, and rebuilds its metadata when the others can commit again.
func TestMeta_DamagedNodeWaitsForAMajorityOfOthers(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c")
	if _, err := w.createTopic(w.box("b"), "orders-07"); err != nil {
		t.Fatal(err)
	}
	victim := w.box("a")
	w.until("the topic at the victim", func() bool { return victim.fsm.State().TopicCount() == 1 })
	for _, b := range w.boxes {
		b.kill()
	}
	file := filepath.Join(victim.disk.dir, "raft", raftdb.FileName)
	flipWord(t, file, "orders-07")
	victim.start()
	w.box("b").start()
	w.until("a node that says what it waits for",
		func() bool { return contains(victim.meta.Status(), "not taking part in Raft") })
	w.until("the other node to miss a majority, too",
		func() bool { return contains(w.box("b").meta.Status(), "waiting for a majority") })
	if victim.meta.server.Load() != nil || victim.fsm.Applied() != 0 {
		t.Error("a node with damaged metadata takes part in Raft")
	}
	if _, err := os.Stat(file); err != nil {
		t.Error(err)
	}
	w.box("c").start()
	w.joined("a", "b", "c")
	w.wantVoters("a b c")
	if _, ok := victim.fsm.State().TopicByName("orders-07"); !ok {
		t.Error("the topic is not there")
	}
}
