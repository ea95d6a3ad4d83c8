package inspect

import (
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func TestBalance(t *testing.T) {
	w := newWorld(t)
	if b := w.survey().Balance(); len(b.Nodes) != 4 || b.Nodes[0].Bytes != 8000 || b.Nodes[0].First != 1 ||
		b.Nodes[3].Replicas != 0 || len(b.Moves) != 0 {
		t.Fatalf("one replica more or less is no difference that a move would end: %+v", b)
	}
	more := &fsm.CreateTopic{ID: uuid(2), Name: "more"}
	grants, starts := &fsm.GrantLeases{}, &fsm.StartEpochs{}
	for i := range int32(4) {
		id := vtop.Range{Topic: uuid(2), Index: i}
		more.Ranges = append(more.Ranges, []vtop.NodeName{"n1", "n2", "n3"})
		grants.Items = append(grants.Items, fsm.Grant{Range: id, Holder: "n1", Incarnation: 1})
		starts.Items = append(starts.Items, fsm.EpochStart{Range: id, Epoch: 1})
	}
	w.apply(more)
	w.apply(grants)
	w.apply(starts)
	b := w.survey().Balance()
	if len(b.Moves) != 3 || b.Moves[0].To != "n4" || b.Moves[0].Range != "more/0" || len(b.Moves[0].Target) != 3 {
		t.Fatalf("moves %+v, want three to n4", b.Moves)
	}
	for reason, c := range map[string]struct {
		leader controller.Balancing
		leftMS int64
	}{
		"n4 gets replicas once the Raft leader has seen it healthy for 30s": {controller.Balancing{Next: time.Second,
			HomeAfter: 30 * time.Second, Settling: map[vtop.NodeName]time.Duration{"n4": 21 * time.Second}}, 21000},
		"moves start in rounds, a few at a time": {controller.Balancing{Next: time.Second,
			Settling: map[vtop.NodeName]time.Duration{"n2": 21 * time.Second}}, 1000},
		"repairs come first": {controller.Balancing{Blocked: "repairs come first"}, adminapi.Unknown},
	} {
		p := w.survey()
		p.RaftLeader.Healing = &adminapi.LocalHealing{Balancing: localBalancing(c.leader)}
		if got := p.Balance().Waiting; got == nil || *got != (adminapi.BalanceWait{Reason: reason, LeftMS: c.leftMS}) {
			t.Errorf("got %+v, want %d ms and %q", got, c.leftMS, reason)
		}
	}
	w.down["n4"] = true
	w.apply(&fsm.SetBalance{Paused: true, Why: "at night"})
	if b = w.survey().Balance(); len(b.Nodes) != 3 || !b.Paused || b.Why != "at night" {
		t.Fatalf("got %+v", b)
	}
}

func TestBalance_CountsRangesThatFullDisksStop(t *testing.T) {
	w := newWorld(t)
	w.addTopic("more", 4, "n1", "n2", "n3")
	if b := w.withFullDisks("n2").Balance(); b.StoppedRanges != 0 || len(b.Moves) == 0 {
		t.Errorf("one full disk: got %+v, want only moves for equal shares", b)
	}
	if b := w.withFullDisks("n2", "n3").Balance(); b.StoppedRanges != 5 || len(b.Moves) != 0 {
		t.Errorf("two full disks: got %+v, want five stopped ranges, and no moves for equal shares", b)
	}
}
