package fsm

import (
	"runtime"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
)

func stored(base, end vtop.Offset) StoredSegment {
	return StoredSegment{RestoredSegment{base, end, 70, [32]byte{byte(end)}, 1, 1}, 2, 3, 99, 4}
}

// tieredWorld has range r0 with the tiered segments [0, 5) and [5, 9) of epoch 1, and the local one [9, 14) of epoch 2.
func tieredWorld(t *testing.T) *world {
	w := afterBackupStory(t)
	w.ok(&RegisterSegment{Range: r0, Epoch: 1, Config: 1, Base: 5, End: 9, Bytes: 70, Root: [32]byte{9}})
	w.ok(&GrantLeases{Items: []Grant{{Range: r0, Holder: "n2", Incarnation: 2, Expected: 1}}})
	w.ok(&StartEpochs{Items: []EpochStart{{Range: r0, Epoch: 2, Start: 9}}})
	w.ok(&RegisterSegment{Range: r0, Epoch: 2, Config: 1, Base: 9, End: 14, Bytes: 70, Root: [32]byte{14}})
	w.ok(tierOf(stored(5, 9)))
	return w
}

func tierOf(segments ...StoredSegment) *TierSegments {
	return &TierSegments{Range: r0, Epoch: 2, Config: 2, Point: 2, Segments: segments}
}

func (w *world) wantTier(start, local vtop.Offset, ends ...vtop.Offset) {
	w.t.Helper()
	var got []vtop.Offset
	for seg := range w.s.TieredFrom(r0, 0) {
		got = append(got, seg.End)
	}
	if r, _ := w.s.Range(r0); r.Start() != start || r.LogStart != local || !slices.Equal(got, ends) {
		w.t.Errorf("starts at %d, on disk at %d, and tiered segments end at %v; want %d, %d and %v", r.Start(), r.LogStart,
			got, start, local, ends)
	}
}

func TestTierSegments_KeepsTheStartAndItsEpoch(t *testing.T) {
	w := tieredWorld(t)
	w.wantTier(0, 9, 5, 9)
	if r, _ := w.s.Range(r0); r.Epochs[0].Epoch != 1 || len(slices.Collect(w.s.Catalogue(r0))) != 1 {
		t.Errorf("the range is %+v", r)
	}
}

func TestTierSegments_Refusals(t *testing.T) {
	for name, change := range map[string]func(*world, *TierSegments){
		"an old epoch":     func(_ *world, c *TierSegments) { c.Epoch = 1 },
		"an earlier point": func(_ *world, c *TierSegments) { c.Point = 1 },
		"another root":     func(_ *world, c *TierSegments) { c.Segments[0].Root[1]++ },
		"an unsealed end":  func(_ *world, c *TierSegments) { c.Segments = append(c.Segments, stored(14, 20)) },
		"an open point":    func(w *world, _ *TierSegments) { w.ok(&BeginPoint{ID: 3, After: 2}) },
		"changed settings": func(w *world, _ *TierSegments) {
			w.ok(&AlterTopicConfig{Topic: r0.Topic, Set: map[string]string{"k": "other"}})
		},
	} {
		w, cmd := tieredWorld(t), tierOf(stored(9, 14))
		change(w, cmd)
		if _, out := w.s.Apply(w.s.Index()+1, cmd); out[0].Refusal == nil {
			t.Errorf("%s was accepted", name)
		}
	}
	w := tieredWorld(t)
	w.ok(tierOf(stored(9, 14)))
	w.wantTier(0, 14, 5, 9, 14)
}

func TestMoveLogStart_TrimsTheTierFirst(t *testing.T) {
	w := tieredWorld(t)
	move := func(to vtop.Offset) { w.ok(&MoveLogStart{Range: r0, Epoch: 2, Start: to}) }
	move(3)
	w.wantTier(3, 9, 5, 9)
	move(2)
	w.wantTier(3, 9, 5, 9)
	move(5)
	w.wantTier(5, 9, 9)
	move(10)
	w.wantTier(10, 10)
	w.ok(tierOf(stored(9, 14)))
	w.wantTier(10, 14, 14)
	w.ok(&DeleteTopic{ID: r0.Topic})
	if _, left := w.s.TieredAt(r0, 0); left {
		t.Error("a deleted topic has a tiered segment")
	}
}

func TestRecoverRange_KeepsTheTier(t *testing.T) {
	w := tieredWorld(t)
	w.ok(&RecoverRange{Range: r0, Empty: "n1", Config: 1, Epoch: 2, To: 20, Reason: "all disks are lost"})
	w.wantTier(0, 20, 5, 9)
}

func TestUpdateRestore_NeverLeavesATopicWithoutItsTieredObjects(t *testing.T) {
	w := newWorld(t)
	for _, cmd := range rareCommands(w) {
		w.ok(cmd)
	}
	cancel := &UpdateRestore{ID: 5, Cancel: true, Failure: "cancelled"}
	for _, cmd := range []Command{sampleRestore(),
		&UpdateRestore{ID: 5, Node: RestoreNode{Name: "n1", Done: RestoreCopying}}, sampleRestoredTopic(), cancel} {
		w.ok(cmd)
	}
	if _, out := w.s.Apply(w.s.Index()+1, cancel); out[0].Refusal == nil || w.s.Restore().Step != RestoreOwning {
		t.Fatalf("the restore is %+v, and another cancellation gives %v", w.s.Restore(), out[0].Refusal)
	}
	w.ok(&DeleteTopic{ID: restoredID})
	if w.ok(cancel); w.s.Restore().Running() {
		t.Error("the restore runs without its topics")
	}
}

// BenchmarkTieredSegment reports what one tiered segment costs in the memory of each node, and in a point.
func BenchmarkTieredSegment(b *testing.B) {
	const count = 100_000
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	d, r := newDraft(NewState()), &Range{ID: r0}
	var seg StoredSegment
	for i := range vtop.Offset(count) {
		seg = StoredSegment{RestoredSegment{Base: i << 20, End: (i + 1) << 20, Bytes: 1 << 30, Root: [32]byte{1},
			SealedAt: 1 << 41}, 1 << 30, 1 << 63, 1<<30 + 1<<16, 1 << 41}
		d.addTiered(r, seg)
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/float64(d.s.TieredCount()), "memory-B")
	encoded, err := encoder.Marshal(seg)
	if err != nil || len(encoded)*MaxTieredPerTopic > MaxCommand*3/4 {
		b.Fatalf("%d segments of %d bytes leave no room in a command: %v", MaxTieredPerTopic, len(encoded), err)
	}
	b.ReportMetric(float64(len(encoded)), "point-B")
}
