package restore

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
)

// One range has more segments, and more offsets, than a command can carry.
func TestParts_OfALargePointFitTheirCommands(t *testing.T) {
	const segments, groups = 120_000, 3000
	r := archive.Range{Epochs: vtop.EpochTable{{Epoch: 1}}}
	for i := range vtop.Offset(segments) {
		o := archive.Object{Base: i, End: i + 1, Bytes: 1 << 30, Root: [32]byte{1}, SealedAt: 1 << 40, Size: 1 << 31}
		if i < segments/2 {
			r.Tier, r.LogStart = append(r.Tier, o.Stored(1<<40)), o.End
		} else {
			r.Objects = append(r.Objects, o)
		}
	}
	for i := range groups {
		r.Offsets = append(r.Offsets, archive.GroupOffset{Group: fmt.Sprint(i), Metadata: strings.Repeat("m", 4096)})
	}
	id := vtop.NewUUID()
	begin := &fsm.BeginRestore{RestorePlan: fsm.RestorePlan{ID: 1, Source: vtop.NewUUID(),
		Point:   fsm.Point{ID: 1, Index: 1},
		Offsets: true, Topics: []fsm.RestoreTopic{{ID: id, Name: "orders", Ranges: [][]vtop.NodeName{{"n1"}}}}}}
	cmds := []fsm.Command{&fsm.BootstrapCluster{ID: id, Level: fsm.LevelMax}, &fsm.RegisterNode{Name: "n1",
		Identity: fsm.Identity{Storage: id, RaftID: "n1", Incarnation: 1, BootNonce: id, MaxLevel: fsm.LevelMax}}, begin}
	parts := partsOf(&fsm.Restore{RestorePlan: begin.RestorePlan}, nil, []*archive.Topic{{Ranges: []archive.Range{r}}},
		nil, "")
	for i, part := range parts {
		load := &fsm.LoadRestore{ID: 1, Load: 1, Number: i, Part: part}
		if encoded, err := fsm.Encode(load); err != nil || len(encoded) > partBytes {
			t.Fatalf("part %d has %d bytes: %v", i, len(encoded), err)
		}
		cmds = append(cmds, load)
	}
	st, outcomes := fsm.NewState().Apply(1, append(cmds, &fsm.FinishRestore{ID: 1, Load: 1, Parts: len(parts)})...)
	if err := outcomes[len(outcomes)-1].Err(); err != nil {
		t.Fatal(err)
	}
	if rg, _ := st.Range(vtop.Range{Topic: id}); rg.Floor != segments || st.OffsetCount() != groups || st.Check() != nil {
		t.Errorf("floor %d and %d offsets: %v", rg.Floor, st.OffsetCount(), st.Check())
	}
}

// The range is stale: it ends at offset 4, and its cut-over was at 10.
func TestCutOverOf_BeginsWhereTheRestoredRecordsEnd(t *testing.T) {
	for next, want := range map[vtop.Offset]fsm.RangeCutOver{10: {Copied: 4, Next: 4}, 99: {Copied: 4, Next: 99}} {
		if got := cutOverOf(&archive.Range{LogStart: 4, CutOver: fsm.RangeCutOver{Copied: 10, Next: next}}); got != want {
			t.Errorf("with a gap up to %d: got %+v, want %+v", next, got, want)
		}
	}
}
