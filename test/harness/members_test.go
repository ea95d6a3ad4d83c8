package harness

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Members detects offsets that decrease, fall below an acknowledged commit or disappear, and undelivered records.
func TestMembers_FindPlantedBreaches(t *testing.T) {
	response := func(at int64) kadm.OffsetResponses {
		out := kadm.OffsetResponses{}
		if at >= 0 {
			out.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: "t", Partition: 0, At: at}})
		}
		return out
	}
	for name, c := range map[string]struct {
		least   int64
		answers []int64
		breach  bool
	}{
		"correct offsets":               {5, []int64{5, 7, 7}, false},
		"offset decreases":              {0, []int64{7, 6}, true},
		"below the acknowledged commit": {8, []int64{7}, true},
		"gone":                          {1, []int64{-1}, true},
	} {
		m := &Members{group: "g", topic: "t"}
		last := map[int32]int64{}
		for _, at := range c.answers {
			m.compare(response(at), map[int32]int64{0: c.least}, last)
		}
		if got := len(m.Breaches()) > 0; got != c.breach {
			t.Errorf("%s: breaches %v", name, m.Breaches())
		}
	}
	m := &Members{group: "g", topic: "t", seen: map[uint64]bool{1: true}, committed: map[int32]int64{0: 2}}
	acks := []Ack{{ID: 1, Offset: 0}, {ID: 2, Offset: 1}}
	if err := m.Reached(map[int32]int64{0: 2}, acks[:1]); err != nil {
		t.Error(err)
	}
	if err := m.Reached(map[int32]int64{0: 3}, nil); err == nil {
		t.Error("Reached accepted commits below the end offset")
	}
	if err := m.Reached(map[int32]int64{0: 2}, acks); err == nil || !strings.Contains(err.Error(), "record 2") {
		t.Errorf("a record that was never delivered: %v", err)
	}
}
