package replica

import (
	"context"
	"testing"

	"github.com/vtop-log/vtop"
)

// A consumer returns with an epoch that the table no longer has. If its position is not confirmed, it resets to the end
// and skips records. The expected values are those of Apache Kafka.
func TestEngine_EpochWithoutRecordsEndsWhereTheNextStarts(t *testing.T) {
	for _, tc := range []struct {
		name                string
		read, deleted, want vtop.Offset
	}{
		{"the epoch never had a record", 0, 0, 0},
		{"the records of the epoch were deleted", 10, 10, 10},
		{"records of the next epoch were deleted too", 10, 12, 12},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster(t, 3, 1)
			r, a := c.r(0), c.nodes["a"]
			write := func(n vtop.Offset) {
				for range n {
					a.mustProduce(r, "x")
				}
			}
			old := c.lead("a", r)
			write(tc.read)
			c.lead("a", r)
			write(5)
			if _, err := a.engine.DeleteRecords(context.Background(), r, tc.deleted); err != nil {
				t.Fatal(err)
			}
			want := vtop.EpochOffset{Epoch: old, Offset: tc.want}
			if got, err := a.engine.EpochEnd(r, vtop.AnyEpoch, old); err != nil || got != want {
				t.Errorf("epoch %d ends at %+v, %v; want %+v", old, got, err, want)
			}
			spec := vtop.FetchSpec{Offset: tc.want, MaxBytes: 1 << 20, ClientEpoch: vtop.AnyEpoch, LastFetchedEpoch: old}
			if res, err := a.engine.Fetch(r, spec, nil); err != nil || res.Diverging != nil || len(res.Dst) == 0 {
				t.Errorf("fetch at the end of the epoch: %d bytes, diverging %+v, %v", len(res.Dst), res.Diverging, err)
			}
			spec.Offset++
			if res, err := a.engine.Fetch(r, spec, nil); err != nil || res.Diverging == nil || *res.Diverging != want {
				t.Errorf("fetch above the end of the epoch: diverging %+v, %v; want %+v", res.Diverging, err, want)
			}
		})
	}
}
