package storage

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// epochsOf is the epoch table of a log, with a last epoch that has written nothing yet.
func epochsOf(t *testing.T, l *Log) (table vtop.EpochTable) {
	t.Helper()
	for _, run := range append(l.Runs(), vtop.EpochRun{Epoch: l.LastEpoch() + 1, Start: l.End()}) {
		var err error
		table, err = table.With(run.Epoch, run.Start)
		ok(t, err)
	}
	return table
}

// Any combination of a sealed segment's files may be lost, at any position and with any number of epochs. The replica
// keeps its vote, reconciliation neither truncates nor quarantines it, and fetching the segment again completes the
// log (E12).
func TestHoles_AnyFilesOfASealedSegmentAreLost(t *testing.T) {
	ld := newLeader(t, 0)
	epoch, starts := vtop.NoEpoch, map[int]vtop.Epoch{0: 1, 97: 3, 100: 4, 103: 5, 194: 7, 200: 8}
	for i := range 250 { // in some segments no epoch begins, in others several
		epoch = max(epoch, starts[i])
		mustLead(t, ld.l, epoch, producerBatch(1, 0, int32(i), 1))
	}
	ld.seal(t)
	table := epochsOf(t, ld.l)
	suffixes := []string{layout.Log, layout.Manifest, layout.Index, layout.Producers}
	for at, w := range ld.all {
		for set := 1; set < 1<<len(suffixes); set++ {
			var lost []string
			for i, suffix := range suffixes {
				if set&(1<<i) != 0 {
					lost = append(lost, suffix)
				}
			}
			t.Run(fmt.Sprintf("segment %d of %d without %s", at+1, len(ld.all), strings.Join(lost, " ")), func(t *testing.T) {
				fsys, s, l := sealedFollower(t, 2, ld)
				ok(t, s.Close())
				for _, suffix := range lost {
					base := w.Base
					if suffix == layout.Producers { // named after the segment's end
						base = w.End
					}
					_ = fsys.Remove(l.path(base, suffix))
				}
				if at == len(ld.all)-1 && len(lost) >= 3 && !slices.Contains(lost, layout.Index) || at == len(ld.all)-1 &&
					len(lost) == 4 {
					// The producer state at the tail's base is gone, so the replica must be rebuilt.
					wantErr(t, openStore(t, fsys).Get(testRange(0)).Err(), vtop.ErrReplicaLost)
					return
				}
				ok(t, ld.holds(fillHoles(t, fsys, ld, table, slices.Contains(lost, layout.Log))))
			})
		}
	}
}

func fillHoles(t *testing.T, fsys *vfs.CrashFS, ld *leader, table vtop.EpochTable, missing bool) *Log {
	t.Helper()
	s, l := openLog(t, fsys)
	if err := l.Err(); err != nil {
		t.Fatal(err)
	}
	if got := l.Info().State; (got == StateHoles) != missing {
		t.Fatalf("the replica is %s", got)
	}
	reconciled := func() {
		t.Helper()
		checkLog(t, l)
		cut, err := l.Reconcile(bg, 1000, table, l.End())
		if err != nil || cut.Done {
			t.Fatalf("the epoch table contradicts runs %v: cut %+v, %v", l.Runs(), cut, err)
		}
	}
	reconciled()
	for _, w := range ld.all {
		for _, hole := range l.Holes() {
			if w.Base < hole.Base || w.End > hole.End {
				continue
			}
			g := mustStage(t, s)
			ok(t, ld.transfer(g, w))
			ok(t, s.ReplaceSegment(testRange(0), w.Base, w.Root, g))
			reconciled()
		}
	}
	for _, seg := range l.Closed() {
		root, _ := ld.want(seg.Base)
		ok(t, l.Seal(seg.Base, root))
	}
	if !slices.Equal(l.Runs(), ld.l.Runs()) || l.Info().State != StateHealthy {
		t.Fatalf("%s, epochs %v, want %v", l.Info().State, l.Runs(), ld.l.Runs())
	}
	return l
}

// A hole that retention has deleted cannot be filled, so it must not count as damage any longer.
func TestHoles_EndWhenRetentionDeletesThem(t *testing.T) {
	ld := newLeader(t, 330)
	settle(t, ld.l)
	for _, seg := range ld.all[:2] {
		ok(t, ld.fs.Remove(ld.l.path(seg.Base, layout.Log)))
	}
	ld.l.CheckSealedFiles()
	for i, want := range []State{StateHoles, StateHealthy} {
		ok(t, ld.l.SetLogStart(ld.all[i].End))
		if info := ld.l.Info(); info.State != want {
			t.Errorf("after %d of 2 holes were deleted, the log is %s, want %s: %s", i+1, info.State, want, info.Reason)
		}
	}
}
