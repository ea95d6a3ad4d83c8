package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
)

func below(rng *rand.Rand, n vtop.Offset) vtop.Offset { return vtop.Offset(rng.Int64N(int64(n))) }

// randomReport returns a report that the leader of a range could send. Half of them say only that all is committed.
func randomReport(s *State, r *Range, rng *rand.Rand) FloorReport {
	floor := r.Floor + below(rng, 10)
	f := FloorReport{Range: r.ID, Epoch: max(r.LastEpoch, 1), Config: max(r.ConfigVersion-rng.Uint64N(10)/9, 1),
		Floor: floor, QuorumPosition: floor, LogEnd: floor, Marked: s.index - rng.Uint64N(10)}
	sometimes := func() bool { return rng.IntN(16) == 0 }
	if sometimes() {
		f.LogEnd += below(rng, 300)
	}
	if sometimes() {
		f.QuorumPosition = below(rng, f.LogEnd+2) - 1
	}
	for _, rep := range r.Replicas {
		if sometimes() {
			f.Lagging = append(f.Lagging, rep.ID)
		}
		if sometimes() {
			f.Acked = append(f.Acked, ReplicaEnd{rep.ID, below(rng, f.LogEnd+1)})
		} else if !sometimes() {
			f.Acked = append(f.Acked, ReplicaEnd{rep.ID, floor})
		}
	}
	return f
}

func codesOf(out Outcome) (codes []Code) {
	for _, item := range out.Items {
		if codes = append(codes, 0); item.Refusal != nil {
			codes[len(codes)-1] = item.Refusal.Code
		}
	}
	return codes
}

// I10: the metadata learns the same from a packed report as from a plain one, also if other commands overtake it.
func TestPackFloors_HasTheEffectOfThePlainReport(t *testing.T) {
	seen := map[string]int{}
	hasShortID := func(s *State) bool { return s.shortestID(r0.Topic) != r0.Topic }
	for seed := range uint64(30) {
		rng, s := rand.New(rand.NewPCG(seed, 9)), txnWorld(t).s
		for step := range 100 {
			var reports []FloorReport
			for r := range s.Ranges() {
				reports = append(reports, randomReport(s, r, rng))
			}
			packed, short := s.PackFloors(reports), hasShortID(s)
			for range 1 + rng.IntN(3) {
				s, _ = s.Apply(s.index+1, randomTransactionCommand(s, rng.IntN), randomCommand(s, rng.IntN))
			}
			if len(reports) == 0 || short && !hasShortID(s) {
				continue // the next test has the second case
			}
			want, plain := s.Apply(s.index+1, &ReportFloors{Items: reports})
			got, out := s.Apply(s.index+1, packed)
			codes := codesOf(out[0])
			for i, code := range codesOf(plain[0]) {
				seen[code.String()]++
				if len(codes) != len(reports) || (code == 0) != (codes[i] == 0) || len(packed.Packed) == 0 {
					t.Fatalf("seed %d, step %d: outcome %+v, want %+v", seed, step, out, plain)
				}
			}
			if got.Hash() != want.Hash() {
				t.Fatalf("seed %d, step %d: another state after the packed form of %+v", seed, step, reports)
			}
			seen["markers removed"] += int(s.txns.unmarked - got.txns.unmarked)
			s = got
		}
	}
	for _, event := range []string{"code 0", CodeStaleConfig.String(), CodeStaleEpoch.String(), "markers removed"} {
		if seen[event] == 0 {
			t.Errorf("no walk had %q: %v", event, seen)
		}
	}
}

// The topics of the tests all begin with the same four bytes.
func TestPackFloors_NeverReachesATopicWithASimilarID(t *testing.T) {
	w := txnWorld(t)
	reports := w.reportOf(5, 5).Items
	delayed := w.s.PackFloors(reports)
	twin := rangeID(2, 0)
	w.ok(&CreateTopic{ID: twin.Topic, Name: "twin", Ranges: [][]vtop.NodeName{{"n1", "n2", "n3"}}})
	w.ok(&GrantLeases{Items: []Grant{{Range: twin, Holder: "n1", Incarnation: 1}}})
	w.ok(&StartEpochs{Items: []EpochStart{{Range: twin, Epoch: 1}}})
	w.refused(delayed, CodeUnknownRange)

	if w.ok(w.s.PackFloors(reports)); w.rng(r0).Floor != 5 {
		t.Errorf("the floor is %d after the next report, want 5", w.rng(r0).Floor)
	}
	w.ok(&DeleteTopic{ID: r0.Topic})
	w.refused(delayed, CodeUnknownRange)
}

func TestPackFloors_NeedsItsLevel(t *testing.T) {
	w := txnWorld(t)
	reports := w.reportOf(5, 5).Items
	packed := w.s.PackFloors(reports)
	w.s.cluster.Level = Level(feature.PackedFloors.Level() - 1)
	w.refused(packed, CodeLevel)
	w.ok(w.s.PackFloors(reports))
}

func TestReportFloors_RefusesAnInvalidPackedForm(t *testing.T) {
	w := txnWorld(t)
	reports := w.reportOf(5, 5).Items
	packed := w.s.PackFloors(reports).Packed
	for _, cmd := range []*ReportFloors{{Packed: packed[:len(packed)-1]}, {Packed: packed, Items: reports}} {
		if _, out := w.s.Apply(w.s.index+1, cmd); out[0].Refusal == nil || out[0].Refusal.Code != CodeInvalid {
			t.Errorf("%+v: outcome %+v, want it refused as invalid", cmd, out)
		}
	}
}

// busyReports returns a state with 10,000 ranges, and the reports of a node that leads every third one. The ranges have
// up to 100 million records and one of ten epochs. One in ten has a write in progress.
func busyReports(perTopic int) (*State, []FloorReport) {
	rng, cmds := rand.New(rand.NewPCG(1, 2)), []Command{&BootstrapCluster{ID: uuid(1), Level: LevelMax}}
	nodes := []vtop.NodeName{"n1", "n2", "n3"}
	for _, name := range nodes {
		id := identityOf(name, 0, 1)
		id.MaxLevel = LevelMax
		cmds = append(cmds, &RegisterNode{Name: name, Identity: id})
	}
	for i := range 10_000 / perTopic {
		var id vtop.TopicID
		for j := range id {
			id[j] = byte(rng.Uint32())
		}
		cmds = append(cmds, &CreateTopic{ID: id, Name: fmt.Sprint("t", i),
			Ranges: slices.Repeat([][]vtop.NodeName{nodes}, perTopic)})
	}
	s, _ := NewState().Apply(1, cmds...)
	var reports []FloorReport
	for i, r := range slices.Collect(s.Ranges()) {
		if i%3 > 0 {
			continue
		}
		floor := below(rng, 100_000_000)
		end := floor + below(rng, 10)/9*50
		reports = append(reports, FloorReport{Range: r.ID, Epoch: 1 + vtop.Epoch(rng.IntN(10)), Config: 1, Floor: floor,
			QuorumPosition: floor, LogEnd: end, Marked: s.index,
			Acked: []ReplicaEnd{{r.Replicas[0].ID, end}, {r.Replicas[1].ID, floor}, {r.Replicas[2].ID, floor}}})
	}
	return s, reports
}

// The goal is a tenth. Topics with a single range miss it, because each item has to name its topic.
func TestPackFloors_Size(t *testing.T) {
	for perTopic, times := range map[int]int{1: 8, 12: 10, 100: 10} {
		s, reports := busyReports(perTopic)
		plain, _ := Encode(&ReportFloors{Items: reports})
		packed, err := Encode(s.PackFloors(reports))
		t.Logf("topics of %d ranges: %.1f bytes a range instead of %.1f", perTopic,
			float64(len(packed))/float64(len(reports)), float64(len(plain))/float64(len(reports)))
		if err != nil || len(reports) != (10_000/perTopic*perTopic+2)/3 || len(packed)*times > len(plain) {
			t.Errorf("topics of %d ranges: %d bytes for %d reports, want at most 1/%d of %d (%v)", perTopic, len(packed),
				len(reports), times, len(plain), err)
		}
	}
}
