package storage

import (
	"context"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
)

// If a truncation is not allowed, the replica is quarantined with a reason. It serves nothing and its files are
// unchanged (I8).
func TestReconcile_Quarantine(t *testing.T) {
	for _, c := range []struct {
		name  string
		epoch vtop.Epoch
		table vtop.EpochTable
		floor vtop.Offset
	}{
		{"below the floor", 5, vtop.EpochTable{{Epoch: 1, Start: 0}, {Epoch: 5, Start: 60}}, 61},
		{"inside a sealed segment", 5, vtop.EpochTable{{Epoch: 1, Start: 0}, {Epoch: 5, Start: 10}}, 0},
		{"inside a batch", 5, vtop.EpochTable{{Epoch: 1, Start: 0}, {Epoch: 2, Start: 100}, {Epoch: 5, Start: 101}}, 0},
		{"records of a later epoch", 1, vtop.EpochTable{{Epoch: 1, Start: 0}}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys, s, l := newDiskLog(t)
			leadSequence(t, l, 100)
			mustLead(t, l, 2, plainBatch(3, 20, 1))
			mustFlush(t, l)
			mustSeal(t, l, 0)
			before := segmentFiles(t, fsys, l)
			_, err := l.Reconcile(context.Background(), c.epoch, c.table, c.floor)
			var quarantine *QuarantineError
			if !asErr(err, &quarantine) || quarantine.Reason == "" {
				t.Fatalf("got %v, want a quarantine", err)
			}
			if info := l.Info(); info.State != StateQuarantined || info.End != 103 || info.Reason == "" {
				t.Fatalf("%+v", info)
			}
			_, _, _, err = l.Read(0, 10, 100, nil)
			wantErr(t, err, vtop.ErrDamaged)
			_, _, err = l.AppendLead(5, plainBatch(1, 10, 1))
			wantErr(t, err, vtop.ErrDamaged)
			wantErr(t, s.Promise([]Promise{{l.Range(), 1, 9}})[0], vtop.ErrDamaged)
			if segmentFiles(t, fsys, l) != before {
				t.Fatal("the segments were changed")
			}
		})
	}
}

// A log that has not diverged is neither truncated nor blocked. That includes tables with empty epochs (B3) and
// records older than the table's history (B5).
func TestReconcile_NothingToCut(t *testing.T) {
	_, l := newLogOn(t, vfs.NewCrashFS(1))
	for i := range 10 {
		mustLead(t, l, 2, producerBatch(1, 0, int32(i), 1))
	}
	for _, table := range []vtop.EpochTable{
		nil,
		{{Epoch: 2, Start: 0}},
		{{Epoch: 2, Start: 0}, {Epoch: 3, Start: 10}},
		{{Epoch: 2, Start: 0}, {Epoch: 9, Start: 15}},
		{{Epoch: 7, Start: 10}},
	} {
		cut, err := l.Reconcile(context.Background(), 9, table, 0)
		ok(t, err)
		if cut.Done || l.End() != 10 {
			t.Fatalf("table %v cuts %+v", table, cut)
		}
	}
}

// Reconcile checks the lease, and changes nothing in the wrong epoch (I3).
func TestReconcile_Fenced(t *testing.T) {
	fence := &testFence{}
	_, l := newLogOn(t, vfs.NewCrashFS(1), func(o *Options) { o.Fence = fence })
	mustLead(t, l, 2, plainBatch(5, 10, 1))
	fence.set(l.Range(), 4)
	table := vtop.EpochTable{{Epoch: 3, Start: 0}}
	_, err := l.Reconcile(context.Background(), 3, table, 0)
	wantErr(t, err, vtop.ErrFenced)
	wantErr(t, l.ResetTo(context.Background(), 3, 100, nil), vtop.ErrFenced)
	_, err = l.Roll(3, testTime(), 0)
	wantErr(t, err, vtop.ErrFenced)
	if l.End() != 5 || len(l.Segments()) != 1 {
		t.Fatalf("end %d, segments %+v", l.End(), l.Segments())
	}
}
