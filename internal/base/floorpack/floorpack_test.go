package floorpack

import (
	"bytes"
	"encoding/hex"
	"math"
	"reflect"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
)

var (
	short = vtop.TopicID{0, 0, 1, 0}
	whole = vtop.TopicID{0, 0, 2, 0, 15: 7}

	sample = []Item{
		{Range: vtop.Range{Topic: short}, Epoch: 1, Config: 1, Floor: 100},
		{Range: vtop.Range{Topic: short, Index: 3}, Epoch: 2, Config: 1, Floor: 99},
		{Range: vtop.Range{Topic: whole, Index: 1}, Epoch: 2, Config: 5, Floor: 99,
			Details: &Details{LogEnd: 104, Quorum: 99, Marked: 9, Acked: []vtop.Offset{104, 99, 90}, Lagging: 4}},
		{Range: vtop.Range{Topic: whole, Index: 2}, Epoch: 2, Config: 5, Floor: 100,
			Details: &Details{LogEnd: 101, Quorum: 100, Acked: []vtop.Offset{None, 101}}},
	}
)

// The bytes are in Raft's log, so they never change. They were worked out from docs/internals/format.md.
func TestEncode_FollowsTheFormat(t *testing.T) {
	const want = "01" + "8002" + "c801" +
		"32" + "02" + "01" +
		"1d" + "00" + "00000200000000000000000000000007" + "05" + "00" + "6d" + "05" + "060904" + "0f" +
		"18" + "02" + "10" + "01"
	if got := hex.EncodeToString(Encode(sample)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestDecode_ReadsAnyOrderAndTheLargestValues(t *testing.T) {
	const most = math.MaxInt64
	items := append(sample[:4:4], sample[1], sample[0], sample[0],
		Item{Range: vtop.Range{Topic: vtop.TopicID{255, 255, 255, 255}, Index: math.MaxInt32}, Epoch: math.MaxInt32,
			Config: math.MaxUint64, Floor: most},
		Item{Epoch: 1, Config: 1, Details: &Details{LogEnd: most, Quorum: None, Acked: []vtop.Offset{0, most}}})
	if got, err := Decode(Encode(items), len(items)); err != nil || !reflect.DeepEqual(got, items) {
		t.Errorf("error %v, got\n%+v, want\n%+v", err, got, items)
	}
}

func TestDecode_RefusesInvalidItems(t *testing.T) {
	with := func(d Details) []byte { return Encode([]Item{{Epoch: 1, Config: 1, Floor: 5, Details: &d}}) }
	for want, packed := range map[string][]byte{
		"the epoch is 0":                 Encode([]Item{{Config: 1}}),
		"the configuration version is 0": Encode([]Item{{Epoch: 1}}),
		"floor -1":                       Encode([]Item{{Epoch: 1, Config: 1, Floor: -1}}),
		"the head is":                    Encode([]Item{{Range: vtop.Range{Index: -1}, Epoch: 1, Config: 1}}),
		"the log end above the floor":    with(Details{LogEnd: 4}),
		"a distance from the log end":    with(Details{LogEnd: 5, Acked: []vtop.Offset{6}}),
		"the shape of the details":       with(Details{LogEnd: 5, Acked: make([]vtop.Offset, MaxReplicas+1)}),
		"the topic id has 3 bytes":       Encode(sample[2:])[:5],
		"the floor is incomplete":        Encode(sample)[:4],
		"more than 2 items":              Encode(sample),
	} {
		if items, err := Decode(packed, 2); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%x: got %+v and error %v, want %q", packed, items, err, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(Encode(sample))
	f.Fuzz(func(t *testing.T, packed []byte) {
		items, err := Decode(packed, 100)
		if err != nil {
			return
		}
		shortest := Encode(items)
		if again, err := Decode(shortest, 100); err != nil || !bytes.Equal(Encode(again), shortest) {
			t.Fatalf("error %v, got\n%+v, want\n%+v", err, again, items)
		}
		for _, item := range items {
			d := item.Details
			if d == nil {
				d = &Details{LogEnd: item.Floor}
			}
			for _, o := range append(d.Acked, d.Quorum, item.Floor) {
				if o < None || o > d.LogEnd || item.Floor < 0 || item.Range.Index < 0 {
					t.Fatalf("accepted %+v with %+v", item, d)
				}
			}
		}
	})
}
