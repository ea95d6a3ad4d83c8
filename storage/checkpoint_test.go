package storage

import (
	"bytes"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// checkpointing gives even the smallest log a checkpoint.
func checkpointing(o *Options) { o.CheckpointBytes = 1 }

// replicaIO counts the bytes read from segments, and the syncs of the replicas' files and directories.
type replicaIO struct{ read, syncs atomic.Int64 }

func countReplicaIO(fsys *vfs.CrashFS) *replicaIO {
	c := &replicaIO{}
	fsys.SetHook(func(op vfs.Op) error {
		switch {
		case !strings.Contains(op.Name, layout.RangesDir+"/"):
		case op.Kind.IsSync():
			c.syncs.Add(1)
		case op.Kind == vfs.OpRead && strings.HasSuffix(op.Name, layout.Log):
			c.read.Add(int64(op.Len))
		}
		return nil
	})
	return c
}

// stoppedLog returns a stopped store's log of two closed segments and a tail. Epoch 2 begins at 60, and it ends at 120.
func stoppedLog(t *testing.T) (*vfs.CrashFS, *Log) {
	fsys, s, l := newDiskLog(t, checkpointing)
	for i := range 120 {
		mustLead(t, l, vtop.Epoch(1+i/60), producerBatch(1, 0, int32(i), 1))
	}
	ok(t, s.Close())
	return fsys, l
}

func (l *Log) checkpointPath() string { return filepath.Join(l.dir, layout.CheckpointFile) }

// wantSameState compares everything that recovery rebuilds.
func wantSameState(t *testing.T, got, want *Log) {
	t.Helper()
	ok(t, got.Err())
	checkLog(t, got)
	state := func(l *Log) []any {
		out := []any{l.Segments(), l.Runs(), l.producers.Encode()}
		for _, s := range l.segs {
			out = append(out, *s.index)
		}
		return out
	}
	if !reflect.DeepEqual(state(got), state(want)) {
		t.Fatalf("recovered %v, want %v", state(got), state(want))
	}
}

func TestCheckpoint_StartAfterAnOrderlyStopReadsOnlyHeaders(t *testing.T) {
	fsys, before := stoppedLog(t)
	for range 2 {
		cost := countReplicaIO(fsys)
		s := openStore(t, fsys, checkpointing)
		if read, syncs := cost.read.Load(), cost.syncs.Load(); read != 3*batch.HeaderSize || syncs != 0 {
			t.Fatalf("read %d bytes with %d syncs, want one batch header of each segment and no sync", read, syncs)
		}
		s.verifySkipped()
		wantSameState(t, s.Get(testRange(0)), before)
		ok(t, s.Close())
	}
}

func TestCheckpoint_StartAfterAKillReadsOnlyNewRecords(t *testing.T) {
	fsys, s, l := newDiskLog(t, func(o *Options) { o.SegmentBytes = 8 << 20 })
	for i := range 2 {
		mustLead(t, l, 1, plainBatch(1, 900<<10, uint64(i)))
		mustFlush(t, l)
		for range checkpointTicks {
			ok(t, s.Tick())
		}
	}
	mustLead(t, l, 2, producerBatch(1, 0, 0, 1))
	mustFlush(t, l)
	killed := fsys.KillClone()
	cost := countReplicaIO(killed)
	wantSameState(t, openStore(t, killed).Get(testRange(0)), l)
	if read := cost.read.Load(); read > 8<<10 {
		t.Fatalf("read %d bytes, want little more than the last batch", read)
	}
}

func TestCheckpoint_BadFileCostsOnlyAFullRead(t *testing.T) {
	for name, change := range map[string]func([]byte) []byte{
		"emptied": func([]byte) []byte { return nil },
		"halved":  func(b []byte) []byte { return b[:len(b)/2] },
		"zeroed":  func(b []byte) []byte { clear(b); return b },
		"flipped": flip(100),
		"missing": nil,
		"of another replica": func(b []byte) []byte {
			c, _ := decodeCheckpoint(b, 1)
			c.key.ReplicaID++
			return c.encode()
		},
	} {
		t.Run(name, func(t *testing.T) {
			fsys, before := stoppedLog(t)
			if change == nil {
				ok(t, fsys.Remove(before.checkpointPath()))
			} else {
				edit(t, fsys, before.checkpointPath(), change)
			}
			cost := countReplicaIO(fsys)
			wantSameState(t, openStore(t, fsys).Get(testRange(0)), before)
			if cost.read.Load() < before.bytes {
				t.Fatalf("read %d bytes, want all %d", cost.read.Load(), before.bytes)
			}
		})
	}
}

// A checkpoint from before a truncation is not used, even if new batches of the same sizes have replaced the old (I2).
func TestCheckpoint_StaleAfterTruncation(t *testing.T) {
	for _, replaced := range []int{0, 10, 15} {
		fsys, l := stoppedLog(t)
		stale, err := vfs.ReadFile(fsys, l.checkpointPath(), codec.MaxFile)
		ok(t, err)
		s := openStore(t, fsys)
		l = s.Get(testRange(0))
		_, err = l.Reconcile(bg, 3, vtop.EpochTable{{Epoch: 1}, {Epoch: 2, Start: 60}, {Epoch: 3, Start: 110}}, 0)
		ok(t, err)
		for i := range replaced {
			mustLead(t, l, 3, producerBatch(2, 0, int32(i), 1))
		}
		ok(t, s.Close())
		ok(t, vfs.WriteFileAtomic(fsys, l.checkpointPath(), stale))
		wantSameState(t, openStore(t, fsys).Get(testRange(0)), l)
	}
}

// Damage that a checkpoint hides from recovery is never served (I9), and is found without a reader (I10).
func TestCheckpoint_DamageBelowIt(t *testing.T) {
	for name, at := range map[string]int{"offset": 7, "length": 11, "epoch": 15, "record": 70, "last byte": -1} {
		t.Run(name, func(t *testing.T) {
			for segment := range 3 {
				fsys, l := stoppedLog(t)
				want := segmentBytes(t, fsys, l)
				edit(t, fsys, l.segs[segment].path, flip(at))

				got, err := readAll(openStore(t, fsys.KillClone()).Get(testRange(0)), 0, 120)
				if wantErr(t, err, vtop.ErrDamaged); !bytes.HasPrefix(want, got) {
					t.Fatal("I9: damaged bytes were served")
				}

				reports := 0
				s := openStore(t, fsys, func(o *Options) { o.OnDamage = func(Damage) { reports++ } })
				if s.verifySkipped(); reports != 1 {
					t.Fatalf("segment %d: got %d reports of damage, want 1", segment, reports)
				}
				wantErr(t, s.Get(testRange(0)).Err(), vtop.ErrReplicaLost)
				wantErr(t, openStore(t, fsys.KillClone()).Get(testRange(0)).Err(), vtop.ErrReplicaLost)
			}
		})
	}
}

func segmentBytes(t *testing.T, fsys vfs.FS, l *Log) (all []byte) {
	for _, s := range l.segs {
		data, err := vfs.ReadFile(fsys, s.path, 1<<20)
		ok(t, err)
		all = append(all, data...)
	}
	return all
}

func TestCheckpoint_ShortenedFileIsFoundAtTheStart(t *testing.T) {
	for segment := range 3 {
		fsys, l := stoppedLog(t)
		edit(t, fsys, l.segs[segment].path, func(b []byte) []byte { return b[:len(b)-1] })
		wantErr(t, openStore(t, fsys).Get(testRange(0)).Err(), vtop.ErrReplicaLost)
	}
}

func TestCheckpoint_ReadErrorBelowItFailsTheLog(t *testing.T) {
	fsys, before := stoppedLog(t)
	s, l := openLog(t, fsys)
	var reported error
	l.OnDurable(func(_ vtop.Offset, err error) { reported = err })
	fsys.SetHook(vfs.Fail(func(op vfs.Op) bool { return op.Kind == vfs.OpRead }, syscall.EIO))
	s.verifySkipped()
	wantErr(t, reported, vtop.ErrStorage)
	fsys.SetHook(nil)
	ok(t, l.Reopen())
	wantSameState(t, l, before)
}

func TestCheckpoint_TruncationDuringVerificationIsNotDamage(t *testing.T) {
	fsys, _ := stoppedLog(t)
	s, l := openLog(t, fsys)
	fsys.SetHook(func(op vfs.Op) (err error) {
		if op.Kind == vfs.OpRead {
			fsys.SetHook(nil)
			_, err = l.Reconcile(bg, 3, vtop.EpochTable{{Epoch: 1}, {Epoch: 3, Start: 10}}, 0)
		}
		return err
	})
	if s.verifySkipped(); l.End() != 10 || l.Err() != nil {
		t.Fatalf("got %+v, want a healthy log that ends at 10", l.Info())
	}
}

func sampleCheckpoint() []byte {
	x := newIndex(10)
	x.add(5, 0, 100)
	x.add(9, 61, 50)
	c := checkpoint{key: journal.Key{Range: testRange(3), ReplicaID: 7}, producers: make([]byte, 20), prefixes: []prefix{
		{base: 5, end: 12, size: 200, index: x, runs: epochRuns{{Epoch: 1, Start: 5}, {Epoch: 4, Start: 9}}},
	}}
	return c.encode()
}

// The fuzzer changes the payload, because it would rarely get past the checksum.
func FuzzCheckpoint(f *testing.F) {
	payload, err := codec.Decode(magicCheckpoint, sampleCheckpoint())
	ok(f, err)
	f.Add(payload)
	f.Fuzz(func(t *testing.T, payload []byte) {
		data := codec.Encode(magicCheckpoint, payload)
		if c, err := decodeCheckpoint(data, 10); err == nil && !bytes.Equal(c.encode(), data) {
			t.Fatalf("checkpoint %+v", c)
		}
	})
}
