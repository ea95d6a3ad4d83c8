package metascale

import (
	"fmt"
	"testing"

	"github.com/vtop-log/vtop/fsm"
)

// floorTraffic returns the bytes between the Raft leader and one follower for a second of floors, with the command of
// release 617dbfb (feature level 1) and with the present one.
func floorTraffic(tb testing.TB, s size, inFlight float64) (release, now float64) {
	w, link := newWorld(tb, s), newWire(tb)
	for _, reports := range w.busySecond(inFlight) {
		packed := w.encode(fsm.FloorCommand(fsm.LevelMax, reports))
		release += float64(link.send(tb, w.encode(fsm.FloorCommand(fsm.LevelFirst, reports))))
		now += float64(link.send(tb, packed))
		w.apply(packed)
		for _, report := range reports {
			if r, _ := w.machine.State().Range(report.Range); r.Floor != report.Floor {
				tb.Fatalf("range %s has the floor %d, want %d", r.ID, r.Floor, report.Floor)
			}
		}
	}
	return release, now
}

func TestFloorTraffic_IsATenthOfLevel1(t *testing.T) {
	if release, now := floorTraffic(t, size{3, 10_000, 100}, 1); now > release/10 {
		t.Errorf("a second of floors takes %.0f bytes, and %.0f at feature level 1: want at most a tenth", now, release)
	}
}

func BenchmarkFloorTraffic(b *testing.B) {
	for _, s := range []size{{3, 10_000, 10_000}, {3, 10_000, 100}, {3, 10_000, 12}, {3, 10_000, 1}, {30, 10_000, 100}} {
		for _, inFlight := range []float64{0, 1} {
			b.Run(fmt.Sprintf("%s/in-flight=%.0f%%", s, 100*inFlight), func(b *testing.B) {
				release, now := floorTraffic(b, s, inFlight)
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(release/float64(s.ranges), "617dbfb-B/floor")
				b.ReportMetric(now/float64(s.ranges), "B/floor")
				b.ReportMetric(now/release, "ratio")
			})
		}
	}
}
