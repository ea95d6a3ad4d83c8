package aside

import (
	"context"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

const all = "0 3 6"

func flipLast(data []byte) []byte {
	data[len(data)-1] ^= 1
	return data
}

// withLongerTail replaces the moved replica by one with 14 records.
func withLongerTail(w *world) {
	w.prune()
	w.write(99, "v", 14)
	w.setAside()
}

// withDivergentTail does the same, and starts the next epoch at offset 10.
func withDivergentTail(w *world) {
	withLongerTail(w)
	w.lead(10)
	w.commit(20)
}

func recoverFrom(w *world, from vtop.Offset) {
	rg := w.rg()
	w.apply(&fsm.RecoverRange{Range: orders, Keep: rg.Replicas[0].ID, Config: rg.ConfigVersion, Epoch: rg.LastEpoch,
		From: from, To: max(from, rg.Floor), Reason: "test"})
	w.lead(from)
	w.commit(20)
}

func TestSweeper_AppliesTheRule(t *testing.T) {
	for name, c := range map[string]struct {
		change       func(*world)
		fate         Fate
		reason, left string
	}{
		"all voters have the records": {func(*world) {}, MayGo, "3 of 3 voters", "gone"},
		"one voter is down":           {func(w *world) { delete(w.ends, "n2") }, MayGo, "2 of 3 voters", "gone"},
		"two voters are down": {func(w *world) { delete(w.ends, "n2"); delete(w.ends, "n3") },
			Waits, "only 1 of 3", all},
		"one is down and one lacks the last record": {func(w *world) {
			delete(w.ends, "n2")
			w.ends["n3"] = controller.LogEnd{Range: orders, End: 9, LastEpoch: 1}
		}, Waits, "only 1 of 3", all},
		"one is down and one has a damaged segment": {func(w *world) {
			delete(w.ends, "n2")
			w.ends["n3"] = controller.LogEnd{Range: orders, End: 10, LastEpoch: 1, Damaged: true}
		}, Waits, "only 1 of 3", all},
		"one is down and one is lost": {func(w *world) { delete(w.ends, "n2"); w.register("n3", 2, "its disk") },
			Waits, "only 1 of 3", all},
		"the last records are not committed yet": {withLongerTail, Waits, "only those below 10", all},
		"the last records were never committed":  {withDivergentTail, MayGo, "3 of 3 voters", "gone"},
		"the node knows that divergent records were committed": {func(w *world) {
			withDivergentTail(w)
			w.history.WasCommitted = func(_ vtop.Range, at vtop.Offset, _ []vtop.EpochRun) bool { return at < 12 }
			w.restart()
		}, Stays, "from offset 10 on", all},
		"divergent records are from before a recovery of the metadata": {func(w *world) {
			withLongerTail(w)
			next, _, err := w.state.Recover(w.state.Index()+1, fsm.Survivor{Node: "n4", RaftID: "new",
				Generation: vtop.Generation(w.state.Cluster().Generation).Next(7), Others: []vtop.NodeName{"n1", "n2", "n3"}})
			w.must(err)
			w.state = next
			w.lead(10)
			w.commit(20)
		}, Stays, "from offset 10 on", all},
		"retention has deleted all, and no voter answers": {func(w *world) { w.trim(10); clear(w.ends) },
			MayGo, "were deleted", "gone"},
		"retention has deleted a part, and no voter answers": {func(w *world) { w.trim(9); clear(w.ends) },
			Waits, "only 0 of 3", all},
		"the topic was deleted": {func(w *world) { w.apply(&fsm.DeleteTopic{ID: orders.Topic}); clear(w.ends) },
			MayGo, "topic was deleted", "gone"},
		"the metadata does not know the topic": {func(w *world) { w.state = fsm.NewState() }, Stays, "neither", all},
		"the metadata does not know the epoch": {func(w *world) {
			w.state = fsm.NewState()
			w.apply(&fsm.BootstrapCluster{ID: vtop.UUID{9}, Level: fsm.LevelMax})
			w.register("n1", 1, "")
			w.apply(&fsm.CreateTopic{ID: orders.Topic, Name: "orders", Ranges: [][]vtop.NodeName{{"n1"}}})
		}, Stays, "epoch 1", all},
		"a recovery has lost the last record": {func(w *world) { recoverFrom(w, 9) }, Stays, "from offset 9", all},
		"retention has passed what a recovery lost": {func(w *world) { recoverFrom(w, 9); w.trim(20) },
			Stays, "from offset 9", all},
		"a recovery has lost nothing": {func(w *world) { recoverFrom(w, 10) }, MayGo, "1 of 1 voter confirms", "gone"},
		"a recovery has raised the log start": {func(w *world) {
			w.apply(&fsm.RecoverRange{Range: orders, Empty: "n1", Config: w.rg().ConfigVersion, Epoch: 1, To: 10, Reason: "t"})
		}, Stays, "from offset 0", all},
		"the tail is damaged": {func(w *world) { w.edit(tail, flipLast) }, MayGo, "a part stays", "6"},
		"the tail ends with allocated space": {func(w *world) {
			w.edit(tail, func(b []byte) []byte { return append(b, make([]byte, 100_000)...) })
		}, MayGo, "3 of 3 voters", "gone"},
		"a manifest is damaged": {func(w *world) { w.edit(layout.FileName(3, layout.Manifest), flipLast) },
			MayGo, "3 of 3 voters", "gone"},
		"a segment that retention has deleted is damaged": {func(w *world) {
			w.edit(layout.FileName(0, layout.Manifest), flipLast)
			w.edit(layout.FileName(0, layout.Log), flipLast)
			w.trim(3)
		}, MayGo, "3 of 3 voters", "gone"},
		"the catalogue has another segment at the same offsets": {func(w *world) {
			w.apply(&fsm.RegisterSegment{Range: orders, Epoch: 1, Config: w.rg().ConfigVersion, End: 3, Bytes: 100,
				Root: [32]byte{1}})
		}, MayGo, "differs", "0"},
		"the identity is damaged": {func(w *world) { w.edit(layout.ReplicaFile, flipLast) }, Stays, "damaged", all},
		"an operator has put a file there": {func(w *world) { w.put(moved+"/export.jsonl", "{}") },
			MayGo, `did not write the file "export.jsonl"`, ""},
		"an operator has made an empty folder there": {func(w *world) { w.must(w.fs.MkdirAll(moved + "/export")) },
			MayGo, `did not write the file "export"`, ""},
		"the disk cannot be read": {func(w *world) { w.fs.SetHook(vfs.Fail(vfs.On(vfs.OpRead, tail), syscall.EIO)) },
			Stays, "input/output error", all},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			c.change(w)
			w.want(w.sweep(), c.fate, c.reason, c.left)
			if w.prune(); w.segments() != c.left {
				t.Errorf("a prune has left %q, want %q", w.segments(), c.left)
			}
		})
	}
}

func TestSweeper_DeletesTheFilesOfAnEarlierReleaseOnlyIfAsked(t *testing.T) {
	for name, change := range map[string]func(*world){
		"with its note":    func(w *world) { w.put(moved+layout.Why, "replaced by the repaired replica 7\n") },
		"without any note": func(w *world) { w.must(w.fs.Remove(moved + layout.Why)) },
		"of a deleted topic": func(w *world) {
			w.put(moved+layout.Why, "the metadata lists no replica of the range on this node\n")
			w.apply(&fsm.DeleteTopic{ID: orders.Topic})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			change(w)
			w.restart()
			w.want(w.sweep(), MayGo, "", all)
			checked, err := w.sweeper.Check(t.Context())
			w.must(err)
			if w.want(checked, MayGo, "", all); !slices.Equal(checked, w.sweeper.Last()) || checked[0].Automatic {
				t.Errorf("checked %+v, and remembers %+v", checked, w.sweeper.Last())
			}
			if w.want(w.prune(), MayGo, "", "gone"); len(w.sweeper.Last()) > 0 {
				t.Errorf("it remembers %+v", w.sweeper.Last())
			}
		})
	}
}

// The epoch table forgets a divergence when retention passes it, so the note must remember it.
func TestSweeper_AReasonToStayOutlivesItsEvidence(t *testing.T) {
	w := newWorld(t)
	withDivergentTail(w)
	w.history.WasCommitted = func(vtop.Range, vtop.Offset, []vtop.EpochRun) bool { return true }
	w.restart()
	w.want(w.sweep(), Stays, "from offset 10 on", all)
	w.trim(20)
	w.history = History{}
	w.restart()
	w.want(w.prune(), Stays, "from offset 10 on", all)
	w.apply(&fsm.DeleteTopic{ID: orders.Topic})
	w.want(w.sweep(), MayGo, "topic was deleted", "gone")
}

// On a disk that counted as an old copy, equal epochs don't prove equal records.
func TestSweeper_ComparesTheRecordsOfAnOldCopy(t *testing.T) {
	for name, c := range map[string]struct {
		self         vtop.NodeName
		value        string
		count        int
		fate         Fate
		reason, left string
	}{
		"the new replica has the same records": {"n1", "v", 10, MayGo, "3 of 3", "gone"},
		"it has others":                        {"n1", "w", 10, MayGo, "other records", "6"},
		"it is not complete yet":               {"n1", "v", 9, Waits, "all its offsets yet", all},
		"the node has no new replica":          {"n4", "", 0, Stays, "nothing to compare", all},
	} {
		t.Run(name, func(t *testing.T) {
			w := newCluster(t, c.self)
			w.write(99, "v", 10)
			w.history.OldCopy = func() bool { return true }
			w.restart()
			w.setAside()
			if voter, ok := w.rg().VoterOn(c.self); ok {
				w.write(voter.ID, c.value, c.count)
			}
			w.want(w.sweep(), c.fate, c.reason, c.left)
			w.history = History{}
			if w.restart(); c.left != "gone" {
				if w.prune(); w.segments() != c.left {
					t.Errorf("after a restart, a prune has left %q, want %q", w.segments(), c.left)
				}
			}
		})
	}
}

// The cluster may have used the offsets before the divergence again, so the reason must not vouch for them.
func TestSweeper_AnOldCopyMayDifferBeforeItsDivergence(t *testing.T) {
	for _, committed := range []bool{false, true} {
		w := newCluster(t, "n4")
		w.write(99, "v", 14)
		w.history.OldCopy = func() bool { return true }
		w.history.WasCommitted = func(vtop.Range, vtop.Offset, []vtop.EpochRun) bool { return committed }
		w.restart()
		w.setAside()
		w.lead(10)
		w.commit(20)
		w.trim(6) // leaves only the segment that diverges
		const want = "from offset 10 on"
		if got := w.sweep()[0].Reason; !strings.Contains(got, want) || !strings.Contains(got, "earlier records too") {
			t.Errorf("the reason is %q, want %q and a warning about earlier records", got, want)
		}
	}
}

// An earlier release did not note the old copy, but the metadata has the reason of the loss.
func TestSweeper_FindsAnOldCopyInTheMetadata(t *testing.T) {
	w := newCluster(t, "n3")
	voter, _ := w.rg().VoterOn("n3")
	w.write(voter.ID, "v", 10)
	w.setAside()
	w.register("n3", 2, "the disk is an old copy: an operator restored it")
	w.want(w.prune(), Waits, "old copy", all)
}

func TestSweeper_JudgesTheOtherKindsOfFiles(t *testing.T) {
	records := batch.Build(batch.Spec{Records: []batch.Record{{Value: []byte("v")}}})
	records.Stamp(7, 1)
	dir := layout.DirName(orders)
	files := map[string]struct {
		cause Cause
		fate  Fate
	}{
		"store/aside/write-journal/" + dir + "/6-69-1.log":  {WriteJournal, MayGo},
		"store/aside/journal.1":                             {DamagedJournal, MayGo},
		"store/aside/committed-records-3-9-" + dir + ".log": {Rollback, Stays},
		"store/aside/committed-raft-3-9.jsonl":              {Rollback, Stays},
		"store/aside/forked-raft-3-9.jsonl":                 {Rollback, Stays},
		"store/aside/replaced-raft-3-9.jsonl":               {RaftEntries, Stays},
		"store/aside/lost+found.1/a/b":                      {Unknown, Stays},
		"store/aside/" + dir + ".copy/" + tail:              {Unknown, Stays},
		"store/aside/notes.txt":                             {Unknown, Stays},
		"raft/aside-20260102T150405/raft.db":                {OldMetadata, Stays},
		"raft/before-generation-2/raft.db":                  {OldMetadata, Stays},
	}
	for name, want := range files {
		w := newCluster(t, "n4")
		path := filepath.Join("/data", name)
		w.put(path, string(records))
		got := w.sweep()
		if len(got) != 1 || got[0].Cause != want.cause || got[0].Fate != want.fate || got[0].Bytes != int64(len(records)) ||
			!w.exists(path) {
			t.Errorf("%s: got %+v, want %+v and no deletion", name, got, want)
		}
		if w.prune(); w.exists(path) != (want.fate == Stays) {
			t.Errorf("%s exists after a prune: %t", name, w.exists(path))
		}
	}
}

func TestSweeper_WorksOnAFullDisk(t *testing.T) {
	w := newCluster(t, "n4")
	w.write(99, "v", 10)
	w.must(w.store.Close())
	w.restart()
	w.fs.SetHook(vfs.Fail(func(op vfs.Op) bool {
		return op.Kind == vfs.OpWrite && filepath.Base(filepath.Dir(op.Name)) == layout.AsideDir
	}, syscall.ENOSPC))
	w.setAside()
	w.fs.SetCapacity(1)
	w.want(w.sweep(), MayGo, "3 of 3", "gone")
}

// The power fails at every disk call between a replica's removal and the deletion of its last file. Afterwards the
// replica is intact, or the node finishes the deletion by itself. A file that must stay survives.
func TestSweeper_SurvivesAPowerCutAtEveryStep(t *testing.T) {
	for _, left := range []string{"gone", "6"} {
		w := newCluster(t, "n4")
		w.write(99, "v", 10)
		w.must(w.store.Close())
		w.restart()
		var cuts []*vfs.CrashFS
		rng, running := rand.New(rand.NewPCG(1, 2)), w.fs
		record := func(op vfs.Op) error {
			for i := 0; i < 4 && op.Kind.Changes(); i++ {
				cuts = append(cuts, running.CrashClone(rng, vfs.AnyPolicy(rng)))
			}
			return nil
		}
		if left == "gone" {
			running.SetHook(record)
		}
		if w.setAside(); left == "6" {
			w.edit(tail, flipLast)
		}
		running.SetHook(record)
		w.sweep()
		running.SetHook(nil)
		if len(cuts) < 20 {
			t.Fatalf("only %d power cuts", len(cuts))
		}
		for i, cut := range cuts {
			if w.start(cut); w.store.Get(orders) != nil {
				if end := w.store.Get(orders).End(); end != 10 {
					t.Errorf("cut %d: the replica ends at %d", i, end)
				}
				w.setAside()
			}
			w.sweep()
			if reports := w.sweep(); left == "gone" && len(reports) > 0 || left == "6" && w.segments() != left {
				t.Errorf("cut %d: want %q, but %q is left: %+v", i, left, w.segments(), reports)
			}
		}
	}
}

func TestSweeper_DeletesNothingAfterClose(t *testing.T) {
	w := newWorld(t)
	w.sweeper.cfg.Ready = func() bool { return false }
	go w.sweeper.run()
	w.sweeper.Close()
	if _, err := w.sweeper.Prune(context.Background()); err == nil || w.segments() != all {
		t.Errorf("a prune returned %v, and left %q", err, w.segments())
	}
}

// The migration gives a tag only to the replicas in use. Release 0.1 also has other words in its note.
func TestSweeper_ReadsAReplicaOfRelease01(t *testing.T) {
	w := newWorld(t)
	w.put(moved+layout.Why, "the metadata names no replica of it on this node\n")
	w.edit(layout.ReplicaFile, func(data []byte) []byte {
		payload, err := codec.Decode("vtoprepl", data)
		w.must(err)
		return codec.Encode("vtoprepl", payload[:52])
	})
	w.restart()
	reports := w.sweep()
	if w.want(reports, MayGo, "3 of 3 voters", all); reports[0].Cause != Removed {
		t.Errorf("the cause is %s, want %s", reports[0].Cause, Removed)
	}
	w.want(w.prune(), MayGo, "3 of 3 voters", "gone")
}
