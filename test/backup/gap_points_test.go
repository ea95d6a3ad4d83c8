package backup

import (
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/test/internal/faultys3"
)

// giveUp recovers a range without any of its records, which end at end.
func (n node) giveUp(r vtop.Range, end vtop.Offset) {
	rg, _ := n.State().Range(r)
	must(n.Propose(n.t.Context(), &fsm.RecoverRange{Range: r, Empty: "n1", Config: rg.ConfigVersion, Epoch: rg.LastEpoch,
		From: end, To: end, Reason: "a test", At: time.Now().UnixMilli()}))
	n.awaitRange(r, "a gap", func(rg *fsm.Range) bool { return rg.Started })
}

// uploadedBefore returns a range of a point whose other topic is still being uploaded while change runs. The range must
// be of a compacted topic, because a point uploads those first.
func uploadedBefore(n node, s3 *faultys3.Server, s store, r vtop.Range, change func()) *archive.Range {
	other := n.create("other")
	n.write(other, "x")
	arrived, release := hold(n.t, s3, "PUT .*"+other.Topic.String())
	result := n.request()
	arrived()
	change()
	release()
	if failure := result(); failure != "" {
		n.t.Fatal(failure)
	}
	for id, stored := range s.lastPoint().Ranges() {
		if id == r {
			return stored
		}
	}
	panic("the point lacks the range")
}

// A restored group would skip the records that the point lists as a gap.
func TestGaps_ALaterRecoveryCoversNoRecordOfAPoint(t *testing.T) {
	n, s3, s := startOnFaultyS3(t, rarely)
	orders := n.create("orders", "cleanup.policy=compact,delete")
	n.backUp()
	n.write(orders, "a", "b", "c")
	stored := uploadedBefore(n, s3, s, orders, func() { n.giveUp(orders, 3) })
	if got := stored.Length(); got != 3 {
		t.Errorf("the point counts %d records and has the gaps %v, want 3 records", got, stored.Gaps)
	}
}

func TestGaps_StayInAPointAfterALaterTrim(t *testing.T) {
	n, s3, s := startOnFaultyS3(t, rarely)
	orders := n.create("orders", "cleanup.policy=compact,delete")
	n.write(orders, "a")
	n.backUp()
	n.giveUp(orders, 1)
	n.write(orders, "b", "c")
	stored := uploadedBefore(n, s3, s, orders, func() {
		rg, _ := n.State().Range(orders)
		must(n.Engine().DeleteRecords(t.Context(), orders, rg.Gaps.Next()+1))
	})
	if got := stored.Length(); got > 2 {
		t.Errorf("the point counts %d records and has the gaps %v, want at most 2 records", got, stored.Gaps)
	}
}
