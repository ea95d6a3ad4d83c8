package fsm

import (
	"bytes"
	"errors"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
)

// packedCommand returns the wire form of a ReportPackedFloors with the given byte string.
func packedCommand(t testing.TB, packed []byte) []byte {
	body, err := encoder.Marshal(map[int][]byte{1: packed})
	if err != nil {
		t.Fatal(err)
	}
	return append([]byte{commandFormat, 0, 42}, body...)
}

// twoPackedReports returns two reports and their bytes, which are written by hand from docs/internals/format.md.
func twoPackedReports() (packedFloors, []byte) {
	topic := uuid(3)
	reports := packedFloors{
		{rangeID(3, 0), 2, 1, 50, 50, 50, []ReplicaEnd{{7, 50}, {8, 50}, {9, 50}}, 0},
		{rangeID(3, 2), 2, 1, 40, 40, 43, []ReplicaEnd{{13, 40}, {14, 39}, {15, 40}}, 0},
	}
	return reports, slices.Concat(
		[]byte{0x86, 0x13}, topic[:], []byte{4, 2, 100, 6, 14}, // epoch, configuration, floor, count, first id
		[]byte{0x29, 4, 19, 6, 1}) // index, floor, log end, second end
}

func TestPackedFloors_BytesAreAsDocumented(t *testing.T) {
	reports, packed := twoPackedReports()
	got, err := Encode(&ReportPackedFloors{Items: reports})
	if want := packedCommand(t, packed); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %x (%v), want %x", got, err, want)
	}
}

func TestPackedFloors_AnyValuesRoundTrip(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	value := func() int64 {
		return pick(rng.IntN, []int64{0, 0, 1, 2, -1, math.MaxInt64, math.MinInt64, math.MaxInt32, int64(rng.Uint64())})
	}
	for range 2000 {
		want := make(packedFloors, 1+rng.IntN(5))
		for i := range want {
			want[i] = FloorReport{rangeID(uint64(rng.IntN(2)), int32(value())), vtop.Epoch(value()), uint64(value()),
				vtop.Offset(value()), vtop.Offset(value()), vtop.Offset(value()), nil, uint64(value())}
			for range rng.IntN(MaxReplicas + 1) {
				want[i].Acked = append(want[i].Acked, ReplicaEnd{vtop.ReplicaID(value()), vtop.Offset(value())})
			}
		}
		packed, err := want.MarshalBinary()
		if err != nil {
			t.Fatal(err)
		}
		cmd, err := Decode(packedCommand(t, packed))
		if got, _ := FloorsOf(cmd); err != nil || !slices.EqualFunc(got, want, FloorReport.Equal) {
			t.Fatalf("wrote %+v, read %+v (%v)", want, got, err)
		}
	}
}

func TestPackedFloors_RefusesMalformedBytes(t *testing.T) {
	_, good := twoPackedReports()
	for name, c := range map[string]struct {
		packed []byte
		want   string
	}{
		"no report":               {[]byte{}, "canonical"},
		"a truncated mask":        {good[:1], "truncated"},
		"a truncated topic id":    {good[:10], "topic id has 8 bytes"},
		"a truncated field":       {good[:len(good)-1], "report 1: a number is truncated"},
		"a number of 70 bits":     {slices.Concat([]byte{0}, bytes.Repeat([]byte{0xff}, 9), []byte{0x7f}), "64 bits"},
		"a padded number":         {[]byte{0, 0x80, 0}, "canonical"},
		"a difference of 0":       {[]byte{2, 0, 0}, "canonical"},
		"a bit without its field": {[]byte{0x10, 0}, "canonical"},
		"an epoch of 33 bits":     {[]byte{2, 0x82, 0x80, 0x80, 0x80, 0x20, 0}, "canonical"},
		"too many replicas":       {[]byte{0x80, 0x10, 0, 2 * (MaxReplicas + 1)}, "17 replicas"},
		"a negative count":        {[]byte{0x80, 0x10, 0, 1}, "replicas, at most"},
		"too many reports":        {make([]byte, 2*(MaxItems+1)), "more than 20000 reports"},
	} {
		if _, err := Decode(packedCommand(t, c.packed)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: error %v, want one that says %q", name, err, c.want)
		}
	}
}

// The same random history is applied with each of the two commands.
func TestReportPackedFloors_HasTheEffectOfReportFloors(t *testing.T) {
	accepted, refused := 0, 0
	for seed := range uint64(5) {
		rng, s := rand.New(rand.NewPCG(seed, 1)), NewState()
		for range 600 {
			cmd, index := randomCommand(s, rng.IntN), s.Index()+1
			if items, ok := FloorsOf(cmd); ok && Check(cmd) == nil {
				upgraded := s.fork()
				upgraded.cluster.Level = LevelMax
				data, err := Encode(FloorCommand(LevelMax, items))
				packed, errDecode := Decode(data)
				if err := errors.Join(err, errDecode); err != nil {
					t.Fatal(err)
				}
				want, wantOut := upgraded.Apply(index, cmd)
				got, gotOut := upgraded.Apply(index, packed)
				if firstRefusal(wantOut[0]) == nil {
					accepted, wantOut[0].Items = accepted+1, nil
				} else {
					refused++
				}
				if got.Hash() != want.Hash() || !reflect.DeepEqual(gotOut, wantOut) {
					t.Fatalf("%+v: the states differ, or the outcome is %+v, want %+v", items, gotOut, wantOut)
				}
			}
			s, _ = s.Apply(index, cmd)
		}
	}
	if accepted == 0 || refused == 0 {
		t.Errorf("%d reports were accepted and %d refused, want some of each", accepted, refused)
	}
}

func TestFloorCommand_PacksFromLevel3(t *testing.T) {
	w := newWorld(t)
	w.lead("n1", 0)
	items := w.reportOf(5, 5).Items
	for level, want := range map[Level]Op{1: 12, 2: 12, 3: 42} {
		s, m := w.s.fork(), New(Options{})
		s.cluster.Level = level
		err := s.CheckProposal(&ReportPackedFloors{Items: items})
		if refused := errors.Is(err, &Refusal{Code: CodeLevel}); refused != (level < 3) {
			t.Errorf("level %d: packed floors: %v", level, err)
		}
		var change Change
		m.Replace(s)
		m.Observe(func(c Change) { change = c })
		cmd := FloorCommand(level, items)
		m.ApplyCommands(s.Index()+1, cmd)
		if r, _ := m.State().Range(r0); OpOf(cmd) != want || r.Floor != 5 || !change.FloorsOnly {
			t.Errorf("level %d: %s, floor %d, change %+v; want %s, floor 5, only floors", level, OpOf(cmd), r.Floor, change,
				want)
		}
	}
}

func FuzzPackedFloors(f *testing.F) {
	_, packed := twoPackedReports()
	f.Add(packed)
	f.Add([]byte{0x80, 0x10, 0, 2 * MaxReplicas})
	f.Fuzz(func(t *testing.T, data []byte) {
		var first, second packedFloors
		if first.UnmarshalBinary(data) != nil {
			return
		}
		again, err := first.MarshalBinary()
		if err := errors.Join(err, second.UnmarshalBinary(again)); err != nil || !reflect.DeepEqual(first, second) {
			t.Fatalf("wrote %+v, read %+v (%v)", first, second, err)
		}
		canonical := len(data) > 0 && bytes.Equal(data, again)
		if _, err := Decode(packedCommand(t, data)); (err == nil) != canonical {
			t.Fatalf("canonical: %t, but Decode returns %v", canonical, err)
		}
	})
}
