package backup

import (
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
)

func TestWhyNotWait_ForADayOrUntilADiskIsFull(t *testing.T) {
	id, deleted := vtop.NewUUID(), time.UnixMilli(1<<40)
	st, _ := fsm.NewState().Apply(1, &fsm.BootstrapCluster{ID: id, Level: fsm.LevelMax},
		&fsm.RegisterNode{Name: "n1",
			Identity: fsm.Identity{Storage: id, RaftID: "n1", Incarnation: 1, BootNonce: id, MaxLevel: fsm.LevelMax}},
		&fsm.CreateTopic{ID: id, Name: "orders", Ranges: [][]vtop.NodeName{{"n1"}}},
		&fsm.DeleteTopic{ID: id, At: deleted.UnixMilli(), Keep: true})
	topic, _ := st.Topic(id)
	for _, c := range []struct {
		waited time.Duration
		full   vtop.NodeName
		drops  bool
	}{
		{23 * time.Hour, "n2", false}, {25 * time.Hour, "", true}, {20 * time.Second, "n1", false}, {time.Minute, "n1", true},
	} {
		s := &Service{Config: &Config{DiskFull: func(n vtop.NodeName) bool { return n == c.full },
			Clock: wallclock.New(wallclock.Config{Self: "n1", Voters: func() []vtop.NodeName { return []vtop.NodeName{"n1"} },
				Wall: func() time.Time { return deleted.Add(c.waited) }, Monotonic: func() time.Duration { return 0 }})}}
		if why := s.whyNotWait(st, topic); (why != "") != c.drops {
			t.Errorf("after %s, with the disk of %q full: %q", c.waited, c.full, why)
		}
	}
}

// Thinning would keep only the first point of that day.
func TestExpired_KeepsTheLastPointOfADeletedTopic(t *testing.T) {
	b := fsm.Backups{Points: []fsm.Point{{ID: 1, At: 1}, {ID: 2, At: 2}, {ID: 3, At: 3}}, Final: []uint64{2}}
	if gone := expired(b, nil, time.UnixMilli(0).Add(6*day), 7*day); len(gone) != 1 || gone[0] != 3 {
		t.Errorf("after 6 of 7 days, %v expire, want only 3", gone)
	}
	if gone := expired(b, nil, time.UnixMilli(0).Add(8*day), 7*day); len(gone) != 3 {
		t.Errorf("after 8 of 7 days, %v expire, want all", gone)
	}
}

// A topic that has waited in vain for a node with another store can still be undeleted.
func TestFinalFor_AKeptPointWithTheTopic(t *testing.T) {
	st, _ := fsm.NewState().Apply(1, &fsm.BootstrapCluster{ID: vtop.NewUUID(), Level: fsm.LevelMax},
		&fsm.UpdatePoints{Claim: []fsm.Point{{ID: 7, Index: 1}}})
	topic := &fsm.Topic{Name: "orders@deleted-1"}
	has := map[string]bool{topic.Name: true}
	for last, want := range map[*backedUp]uint64{nil: 0, {7, has}: 7, {8, has}: 0, {7, nil}: 0} {
		if got := last.finalFor(st, topic); got != want {
			t.Errorf("after %+v, the final point is %d, want %d", last, got, want)
		}
	}
}
