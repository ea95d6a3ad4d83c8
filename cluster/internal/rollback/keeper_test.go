package rollback

import (
	"bytes"
	"context"
	"math/rand/v2"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/floorpack"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/vfs"
)

var orders = vtop.Range{Topic: vtop.UUID{1, 15: 1}, Index: 2}

type openFence struct{}

func (openFence) Hold(_ vtop.Range, _ vtop.Epoch, _ vtop.FenceMode, fn func() error) error {
	return fn()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fourRecords returns a log with the offsets 0 to 2 of epoch 1 and the offset 3 of epoch 2, and its batches.
func fourRecords(t *testing.T) (log *storage.Log, batches [][]byte) {
	store, err := storage.Open(vfs.NewCrashFS(1), "/store", storage.Options{Fence: openFence{}})
	must(t, err)
	t.Cleanup(func() { store.Close() })
	log, err = store.Create(orders, 1, 0)
	must(t, err)
	for _, epoch := range []vtop.Epoch{1, 1, 1, 2} {
		b := batch.Build(batch.Spec{Records: []batch.Record{{Value: []byte("v")}}})
		_, _, err := log.AppendLead(epoch, b)
		must(t, err)
		batches = append(batches, b)
	}
	must(t, log.Flush(context.Background()))
	return log, batches
}

// floorAt returns a Raft log whose entries, from index 1 on, each report a floor of epoch 1.
func floorAt(t *testing.T, floor vtop.Offset, entries uint64) raft.LogStore {
	data, err := fsm.Encode(&fsm.ReportFloors{Items: []fsm.FloorReport{{Range: orders, Epoch: 1, Config: 1,
		Floor: floor, QuorumPosition: floor, LogEnd: floor}}})
	must(t, err)
	log := raft.NewInmemStore()
	for i := range entries {
		must(t, log.StoreLog(&raft.Log{Index: i + 1, Term: 1, Data: data}))
	}
	return log
}

func open(t *testing.T, fsys vfs.FS) *Keeper {
	must(t, vfs.MkdirAllSync(fsys, "/store/aside"))
	k, err := Open(fsys, "/store", hclog.NewNullLogger())
	must(t, err)
	return k
}

func TestKeepRecords_OnlyIfTheFirstWasCommitted(t *testing.T) {
	log, _ := fourRecords(t)
	for name, c := range map[string]struct {
		floor, from, known vtop.Offset
		want               int
	}{
		"below a reported floor":       {floor: 2, from: 1, want: 1},
		"at the floor":                 {floor: 2, from: 2},
		"below the high watermark":     {floor: 2, from: 2, known: 3, want: 1},
		"written after that floor was": {floor: 9, from: 3},
	} {
		k := open(t, vfs.NewCrashFS(1))
		must(t, k.KeepEntries(floorAt(t, c.floor, 1), 1, 1, 0))
		if must(t, k.KeepRecords(orders, log, c.from, c.known)); len(k.List()) != c.want {
			t.Errorf("%s: kept %+v, want %d files", name, k.List(), c.want)
		}
	}
}

// A packed report names its topic by a short id, and the keeper has no state in which to look that up.
func TestKeepRecords_BelowAPackedFloor(t *testing.T) {
	log, _ := fourRecords(t)
	short := vtop.Range{Topic: floorpack.Short(orders.Topic), Index: orders.Index}
	data, err := fsm.Encode(&fsm.ReportFloors{
		Packed: floorpack.Encode([]floorpack.Item{{Range: short, Epoch: 1, Config: 1, Floor: 2}})})
	must(t, err)
	entries, fsys := raft.NewInmemStore(), vfs.NewCrashFS(1)
	must(t, entries.StoreLog(&raft.Log{Index: 1, Term: 1, Data: data}))
	must(t, open(t, fsys).KeepEntries(entries, 1, 1, 0))
	k := open(t, fsys)
	for _, c := range []struct {
		from vtop.Offset
		want int
	}{{2, 0}, {1, 1}} {
		if must(t, k.KeepRecords(orders, log, c.from, 0)); len(k.List()) != c.want {
			t.Errorf("from offset %d: kept %+v, want %d files", c.from, k.List(), c.want)
		}
	}
}

// After a power cut at any step, the node repeats the steps that had not returned.
func TestKeeper_APowerCutAtAnyStepLosesNothing(t *testing.T) {
	log, batches := fourRecords(t)
	for step, done := uint64(1), false; !done; step++ {
		fsys := vfs.NewCrashFS(step)
		k := open(t, fsys)
		seen := uint64(0)
		fsys.SetHook(func(vfs.Op) error {
			if seen++; seen >= step {
				return vtop.ErrStorage
			}
			return nil
		})
		entriesKept := k.KeepEntries(floorAt(t, 2, 3), 2, 3, 2) == nil
		done = entriesKept && k.KeepRecords(orders, log, 1, 0) == nil
		cut := fsys.CrashClone(rand.New(rand.NewPCG(step, 1)), vfs.Torn())

		if k = open(t, cut); !entriesKept {
			must(t, k.KeepEntries(floorAt(t, 2, 3), 2, 3, 2))
		}
		if !done {
			must(t, k.KeepRecords(orders, log, 1, 0))
		}
		kept := k.List()
		if len(kept) != 2 || kept[0].Last != 3 || kept[1].Range != orders || kept[1].First != 1 {
			t.Fatalf("step %d: kept %+v", step, kept)
		}
		if got, _ := vfs.ReadFile(cut, kept[1].Path, 1<<20); !bytes.Equal(got, bytes.Join(batches[1:], nil)) {
			t.Fatalf("step %d: the file has other bytes than the log", step)
		}
	}
}

func TestKeepEntries_OrdinaryConflictsLeaveFewFilesAndNoProblem(t *testing.T) {
	fsys := vfs.NewCrashFS(1)
	k, log := open(t, fsys), floorAt(t, 2, 20)
	for index := uint64(2); index <= 20; index++ {
		must(t, k.KeepEntries(log, index, index, index-1))
	}
	if names, _ := fsys.ReadDir("/store/aside"); len(names) != 8 || names[0] != "replaced-raft-13-13.jsonl" ||
		len(k.List()) != 0 {
		t.Errorf("the files are %v, and %+v are reported", names, k.List())
	}
}
