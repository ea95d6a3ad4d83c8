package aside

import (
	"testing"
	"testing/synctest"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/transport/peerpb"
)

type reads = map[vtop.NodeName]func(*peerpb.LogEndsResult)

func stillReading(r *peerpb.LogEndsResult) { r.Reading = true }
func findsDamage(r *peerpb.LogEndsResult)  { r.State = "damaged" }
func cannotRead(*peerpb.LogEndsResult)     {}

// I15: a majority with the right positions is not enough.
func TestSweeper_DeletesOnlyAfterTheVotersHaveRead(t *testing.T) {
	const all = "0 3 6"
	for name, c := range map[string]struct {
		read             reads
		fate             Fate
		reason, segments string
	}{
		"one voter is reading":   {reads{"n2": stillReading}, Waits, "n2 is still verifying", all},
		"one voter finds damage": {reads{"n3": findsDamage}, Waits, "n3 has damaged segments", all},
		"the damaged voter has a full disk": {
			reads{"n3": func(r *peerpb.LogEndsResult) { r.State, r.DiskFull = "damaged", true }}, MayGo, "2 of 3", "gone"},
		"two voters cannot read": {reads{"n1": cannotRead, "n2": cannotRead}, MayGo, "3 of 3", "gone"},
		"no voter can read":      {reads{"n1": cannotRead, "n2": cannotRead, "n3": cannotRead}, Waits, "upgrade", all},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.read = c.read
			w.want(w.sweep(), c.fate, c.reason, c.segments)
		})
	}
}

func TestSweeper_VotersReadOnlyForADeletion(t *testing.T) {
	w := newWorld(t)
	delete(w.ends, "n2")
	delete(w.ends, "n3")
	w.want(w.sweep(), Waits, "only 1 of 3", "0 3 6")
	w.commit(10)
	w.must(w.fs.Remove(moved + layout.Why))
	w.restart()
	w.want(w.sweep(), MayGo, "3 of 3", "0 3 6")
	if n := w.reads.Load(); n != 0 {
		t.Errorf("the voters got %d requests to read", n)
	}
}

func TestSweeper_FinishesAPruneWhenTheVotersHaveRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.must(w.fs.Remove(moved + layout.Why))
		w.restart()
		w.read = reads{"n1": stillReading}
		w.want(w.prune(), Waits, "n1 is still verifying", "0 3 6")
		w.read = nil
		w.want(w.sweep(), MayGo, "3 of 3", "gone")
	})
}
