package fsm

import (
	"runtime"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
)

func stored(base, end vtop.Offset) StoredSegment {
	return StoredSegment{base, end, 70, [32]byte{byte(end)}, 1, 1, 4, 2, 3, 99, nil}
}

func borrowed(base, end vtop.Offset) StoredSegment {
	seg := stored(base, end)
	seg.Lenders = []Lender{{"/other", uuid(99), uuid(7), 8}}
	return seg
}

// tierRange is the only range of the topic "old".
var tierRange = rangeID(66, 0)

// tieredWorld has a range with the tiered segments [0, 5) and [5, 9) of one epoch, and the local [9, 14) of the next.
func tieredWorld(t *testing.T) *world {
	w := backupWorld(t)
	w.ok(&CreateTopic{ID: tierRange.Topic, Name: "old", Ranges: [][]vtop.NodeName{{"n1", "n2", "n3"}},
		Config: map[string]string{"remote.storage.enable": " True"}})
	n1, _ := w.s.Node("n1")
	for _, segments := range [][]StoredSegment{{stored(0, 5), stored(5, 9)}, {stored(9, 14)}} {
		w.ok(&GrantLeases{Items: []Grant{{Range: tierRange, Holder: "n1", Incarnation: n1.Incarnation,
			Expected: w.rng(tierRange).LastEpoch}}})
		epoch := w.rng(tierRange).LastEpoch
		w.ok(&StartEpochs{Items: []EpochStart{{Range: tierRange, Epoch: epoch, Start: segments[0].Base}}})
		for _, seg := range segments {
			w.ok(&RegisterSegment{Range: tierRange, Epoch: epoch, Config: 1, Base: seg.Base, End: seg.End, Bytes: seg.Bytes,
				Root: seg.Root, SealedAt: 500})
		}
	}
	w.takePoint(20, 0)
	w.ok(tierOf(w, stored(0, 5), stored(5, 9)))
	return w
}

func tierOf(w *world, segments ...StoredSegment) *TierSegments {
	return &TierSegments{Range: tierRange, Epoch: w.rng(tierRange).LastEpoch, Point: 20, Segments: segments}
}

func (w *world) wantTier(id vtop.Range, start, local vtop.Offset, ends ...vtop.Offset) {
	w.t.Helper()
	var got []vtop.Offset
	for seg := range w.s.TieredFrom(id, 0) {
		got = append(got, seg.End)
	}
	if r := w.rng(id); r.Start() != start || r.LogStart != local || !slices.Equal(got, ends) {
		w.t.Errorf("starts at %d, on disk at %d, and tiered segments end at %v; want %d, %d and %v", r.Start(), r.LogStart,
			got, start, local, ends)
	}
}

func TestTierSegments_KeepsTheStartAndItsEpoch(t *testing.T) {
	w := tieredWorld(t)
	w.wantTier(tierRange, 0, 9, 5, 9)
	if r := w.rng(tierRange); r.Epochs[0].Start != 0 || len(slices.Collect(w.s.Catalogue(tierRange))) != 1 {
		t.Errorf("the range is %+v", r)
	}
	w.ok(&LimitSealTimes{Range: tierRange, Epoch: w.rng(tierRange).LastEpoch, Latest: 100})
	if seg, _ := w.s.TieredAt(tierRange, 0); seg.SealedAt != 100 {
		t.Errorf("the first segment counts as sealed at %d, want 100", seg.SealedAt)
	}
}

func TestTierSegments_Refusals(t *testing.T) {
	setting := func(name, value string) func(*world, *TierSegments) {
		return func(w *world, _ *TierSegments) {
			w.ok(&AlterTopicConfig{Topic: tierRange.Topic, Set: map[string]string{name: value}})
		}
	}
	seenBy := func(views ...StoreView) func(*world, *TierSegments) {
		return func(w *world, c *TierSegments) {
			w.ok(&BeginPoint{ID: 21, After: 20})
			w.ok(&EndPoint{Point: w.s.Backups().Open, Views: &StoreViews{views}})
			c.Point = 21
		}
	}
	for _, c := range []struct {
		code   Code
		change func(*world, *TierSegments)
	}{
		{CodeStaleEpoch, func(_ *world, c *TierSegments) { c.Epoch-- }},
		{CodeConflict, func(w *world, _ *TierSegments) { w.takePoint(21, 0) }},
		{CodeConflict, func(w *world, _ *TierSegments) { w.ok(&UpdatePoints{Forget: []uint64{20}}) }},
		{CodeConflict, seenBy(StoreView{Node: "n1"}, StoreView{Node: "n2"})},
		{CodeConflict, seenBy(StoreView{Node: "n1"}, StoreView{Node: "n2"}, StoreView{Node: "n3", Failure: "not found"})},
		{CodeGap, func(_ *world, c *TierSegments) { c.Segments[0].Root[1]++ }},
		{CodeGap, func(_ *world, c *TierSegments) { c.Segments = append(c.Segments, stored(14, 20)) }},
		{CodeStaleConfig, setting("remote.storage.enable", "false")},
		{CodeStaleConfig, setting("remote.log.copy.disable", "true")},
		{CodeStaleConfig, setting("cleanup.policy", "delete, compact")},
	} {
		w := tieredWorld(t)
		cmd := tierOf(w, stored(9, 14))
		c.change(w, cmd)
		w.refused(cmd, c.code)
	}
}

func TestMoveLogStart_TrimsTheTierFirst(t *testing.T) {
	w := tieredWorld(t)
	move := func(to vtop.Offset) {
		w.ok(&MoveLogStart{Range: tierRange, Epoch: w.rng(tierRange).LastEpoch, Start: to})
	}
	move(3)
	w.wantTier(tierRange, 3, 9, 5, 9)
	move(2)
	w.wantTier(tierRange, 3, 9, 5, 9)
	move(5)
	w.wantTier(tierRange, 5, 9, 9)
	move(10)
	w.wantTier(tierRange, 10, 10)
	w.ok(tierOf(w, stored(9, 14)))
	w.wantTier(tierRange, 10, 14, 14)
	if w.ok(&DeleteTopic{ID: tierRange.Topic}); w.s.TieredCount() > 0 {
		t.Error("a deleted topic has a tiered segment")
	}
}

func TestRecoverRange_KeepsTheTier(t *testing.T) {
	w := tieredWorld(t)
	w.ok(&RecoverRange{Range: tierRange, Empty: "n1", Config: 1, Epoch: w.rng(tierRange).LastEpoch, To: 20,
		Reason: "all are lost"})
	w.wantTier(tierRange, 0, 20, 5, 9)
}

// loadBorrowed adds the tiered segments [0, 3) and [3, 4) to loadRestore.
func loadBorrowed() *LoadRestore {
	load := loadRestore()
	load.Part.Ranges[0].Tier = Tier{Start: 1, Segments: 2, Bytes: 140, Borrowed: 140}
	load.Part.Tiered = []TieredSegment{{restored, borrowed(0, 3)}, {restored, borrowed(3, 4)}}
	return load
}

func borrowingWorld(t *testing.T) *world {
	w := backupWorld(t)
	for _, cmd := range []Command{beginRestore(), loadBorrowed(), finishRestore()} {
		w.ok(cmd)
	}
	return w
}

func TestFinishRestore_BorrowsTheTier(t *testing.T) {
	w := borrowingWorld(t)
	w.wantTier(restored, 1, 4, 3, 4)
	if seg, _ := w.s.TieredAt(restored, 0); seg.Index != w.s.Index() || seg.SealedAt != 8001 {
		t.Errorf("after the restore at index %d, the first segment is %+v", w.s.Index(), seg)
	}
	w.ok(&OwnSegments{Range: restored, Ends: []vtop.Offset{4, 77}})
	if first, _ := w.s.TieredAt(restored, 0); len(first.Lenders) != 1 || w.rng(restored).Tier.Borrowed != 70 {
		t.Errorf("the tier is %+v, and begins with %+v", w.rng(restored).Tier, first)
	}
}

// A sweep may already have found the objects of an expired point dead.
func TestFinishRestore_BorrowsOnlyFromAKeptPoint(t *testing.T) {
	w, begin, load := backupWorld(t), beginRestore(), loadBorrowed()
	w.takePoint(20, 0)
	begin.Source, begin.Point = w.s.Cluster().ID, w.s.Backups().Last
	load.Part.Tiered[0].Lenders[0] = Lender{Cluster: begin.Source}
	w.ok(begin)
	w.ok(load)
	if _, out := w.s.Apply(w.s.Index()+1, finishRestore()); out[0].Refusal != nil {
		t.Fatal(out[0].Refusal)
	}
	w.ok(&UpdatePoints{Expire: []uint64{20}})
	w.refused(finishRestore(), CodeInvalid)
}

func TestFinishRestore_RefusesATierThatItsSegmentsContradict(t *testing.T) {
	w, load := backupWorld(t), loadBorrowed()
	load.Part.Tiered = load.Part.Tiered[1:]
	w.ok(beginRestore())
	w.ok(load)
	w.refused(finishRestore(), CodeInvalid)
}

// BenchmarkTieredSegment reports what one tiered segment costs in the memory of each node, and in a point.
func BenchmarkTieredSegment(b *testing.B) {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	s := NewState()
	var seg StoredSegment
	for i := range vtop.Offset(100_000) {
		seg = StoredSegment{i << 20, (i + 1) << 20, 1 << 30, [32]byte{1}, 1 << 41, 0, 1 << 41, 1 << 30, 1 << 63, 1 << 31, nil}
		s.tiered.Set(&TieredSegment{tierRange, seg})
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/float64(s.TieredCount()), "memory-B")
	encoded, err := encoder.Marshal(seg)
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(len(encoded)), "point-B")
}
