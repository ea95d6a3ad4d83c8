package fsm

import (
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
)

// compactionOf returns the command that merges the given segments into one of a single byte.
func compactionOf(r *Range, inputs ...*Segment) *CompactSegments {
	step := CompactionStep{Base: inputs[0].Base, End: inputs[len(inputs)-1].End, Bytes: 1,
		Root: [32]byte{255, byte(r.Compaction.Rounds)}}
	for _, in := range inputs {
		step.Inputs = append(step.Inputs, in.Root)
	}
	return &CompactSegments{Range: r.ID, Epoch: r.LastEpoch, Config: r.ConfigVersion, Number: r.Compaction.Rounds + 1,
		Round:    CompactionRound{To: step.End, Steps: []CompactionStep{step}},
		Progress: CompactionProgress{Clean: step.End, Marks: []CompactionMark{{End: step.End, At: 5}}}}
}

// worldWithSegments has three segments of ten records.
func worldWithSegments(t *testing.T) (*world, []*Segment) {
	w := ledWorld(t)
	for i := range vtop.Offset(3) {
		seg := w.segmentOf(i*10, i*10+10)
		seg.SealedAt = int64(i)
		w.ok(seg)
	}
	return w, slices.Collect(w.s.Catalogue(r0))
}

func TestCompactSegments_ReplacesItsInputs(t *testing.T) {
	w, in := worldWithSegments(t)
	first := compactionOf(w.rng(r0), in[:2]...)
	w.ok(first)
	w.refused(first, CodeConflict)
	w.ok(compactionOf(w.rng(r0), slices.Collect(w.s.Catalogue(r0))...))
	out, _ := w.s.SegmentAt(r0, 15)
	if w.s.segments.Len() != 1 || out.End != 30 || out.Generation != 2 || out.SealedAt != in[2].SealedAt {
		t.Errorf("%d segments, the first is %+v", w.s.segments.Len(), out)
	}
	if c := w.rng(r0).Compaction; c.End != 30 || c.SavedBytes != in[0].Bytes+in[1].Bytes+in[2].Bytes-1 {
		t.Errorf("compaction state %+v", c)
	}
	w.ok(w.segmentOf(30, 40))
}

func TestCompactSegments_Refusals(t *testing.T) {
	for _, row := range []struct {
		name   string
		change func(*world, *CompactSegments)
		want   Code
	}{
		{"the lease has moved", func(w *world, _ *CompactSegments) { w.lead("n2", 30) }, CodeStaleEpoch},
		{"the voters differ", func(_ *world, c *CompactSegments) { c.Config++ }, CodeStaleConfig},
		{"an input has another root", func(_ *world, c *CompactSegments) { c.Round.Steps[0].Inputs[1][9]++ }, CodeConflict},
		{"the output ends inside an input", func(_ *world, c *CompactSegments) { c.Round.Steps[0].End-- }, CodeConflict},
		{"keys were counted in the tail", func(_ *world, c *CompactSegments) { c.Round.To = 31 }, CodeConflict},
		{"an input was deleted", func(w *world, c *CompactSegments) {
			w.ok(&MoveLogStart{Range: r0, Epoch: c.Epoch, Start: 10})
		}, CodeConflict},
		{"the round was given up", func(w *world, c *CompactSegments) {
			w.ok(&CompactSegments{Range: r0, Epoch: c.Epoch, Config: c.Config, Number: c.Number})
		}, CodeConflict},
	} {
		t.Run(row.name, func(t *testing.T) {
			w, in := worldWithSegments(t)
			cmd := compactionOf(w.rng(r0), in[:2]...)
			row.change(w, cmd)
			w.refused(cmd, row.want)
		})
	}
}

func TestAdoptSegment_RestoresOnlyWhatARecoveryCanHaveLost(t *testing.T) {
	w, _ := worldWithSegments(t)
	adopt := func(node vtop.NodeName, base, end vtop.Offset, generation uint32) *AdoptSegment {
		replicas := w.rng(r0).Replicas
		rep := replicas[slices.IndexFunc(replicas, func(rep Replica) bool { return rep.Node == node })]
		return &AdoptSegment{Range: r0, Replica: rep.ID, Base: base, End: end, Bytes: 1, Root: [32]byte{9},
			Generation: generation}
	}
	w.refused(adopt("n1", 0, 20, 1), CodeConflict)
	w.recoverFrom("n1", 40, "n2")
	w.refused(adopt("n3", 0, 20, 1), CodeUnknownReplica)
	w.refused(adopt("n1", 0, 15, 1), CodeConflict)
	w.refused(adopt("n1", 5, 20, 1), CodeConflict)
	w.refused(adopt("n1", 35, 40, 1), CodeGap)
	w.ok(adopt("n1", 0, 20, 1))
	w.refused(adopt("n2", 0, 20, 1), CodeConflict)
	w.ok(adopt("n2", 20, 40, 2))
	if r := w.rng(r0); w.s.segments.Len() != 2 || r.Floor != 40 || r.Compaction.End != 40 {
		t.Errorf("%d segments in %+v", w.s.segments.Len(), r)
	}
	w.lead("n1", 40)
	w.ok(compactionOf(w.rng(r0), slices.Collect(w.s.Catalogue(r0))...))
	w.refused(adopt("n2", 0, 40, 9), CodeConflict)
}

// allowingAdoption returns a state in which all ranges accept AdoptSegment, as they do after a recovery.
func allowingAdoption(s *State) *State {
	r := recovering{draft: newDraft(s)}
	r.index = s.Index()
	for rg := range s.Ranges() {
		r.allowAdoption(rg.ID)
	}
	return r.s
}
