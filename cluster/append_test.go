package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/forward"
	"github.com/vtop-log/vtop/wait"
)

// Every node can append to a range that only one node has, and a retry adds no duplicate.
func TestNode_AppendsThroughTheLeaderOfAnyRange(t *testing.T) {
	nodes := startNodes(t, 3)
	leader := nodes[1]
	await(t, leader, "all nodes register", func(s *fsm.State) bool { return s.NodeCount() == len(nodes) })
	r := vtop.Range{Topic: vtop.NewUUID(), Index: 1}
	create := &fsm.CreateTopic{ID: r.Topic, Name: "orders", Ranges: [][]vtop.NodeName{{"n1"}, {leader.Self()}}}
	if err := leader.propose(t.Context(), create); err != nil {
		t.Fatal(err)
	}
	send := func(ctx context.Context, to vtop.NodeName, r vtop.Range, b batch.Batch) error {
		if to != leader.Self() {
			t.Errorf("forwarded to %s, want %s", to, leader.Self())
		}
		b, err := forward.Parse(b)
		if err != nil {
			return err
		}
		return leader.appender.AsLeader(ctx, r, b)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	for i, n := range nodes {
		spec := batch.Spec{Producer: &batch.Producer{ID: 1, Sequence: int32(i)}, Records: []batch.Record{{Timestamp: 1}}}
		for acknowledged := 0; acknowledged < 2; {
			if err := n.appender.ThroughLeader(ctx, r, batch.Build(spec), send); err == nil {
				acknowledged++
			} else if wait.Sleep(ctx, 20*time.Millisecond) != nil {
				t.Fatalf("append on %s: %v", n.Self(), err)
			}
		}
	}
	if end := leader.store.Get(r).End(); end != 3 {
		t.Errorf("the log ends at %d, want 3", end)
	}
	r.Index++
	if err := leader.appender.ThroughLeader(ctx, r, nil, send); !errors.Is(err, vtop.ErrUnknownRange) {
		t.Errorf("append to a range that does not exist: %v", err)
	}
}
