package liveness

import (
	"testing"
	"time"

	"github.com/vtop-log/vtop"
)

// A node that can't expect heartbeats must not conclude that the other nodes are dead, or its repairs would find no
// source and its clients no other broker until it restarts. The belief is that of node a.
func TestBelief_Alive(t *testing.T) {
	type names = []vtop.NodeName
	for _, c := range []struct {
		name            string
		voters, beating names
		mayLead         bool
		node            vtop.NodeName
		want            bool
	}{
		{"a node that sends heartbeats is alive", names{"a", "b", "c"}, names{"b"}, true, "b", true},
		{"a voter considers a silent node dead", names{"a", "b", "c"}, names{"b"}, true, "c", false},
		{"a voter without a majority does not", names{"a", "b", "c"}, nil, true, "c", true},
		{"a former voter does not", names{"b", "c", "d"}, names{"b", "d"}, true, "c", true},
		{"a node needs a heartbeat of its own", names{"b", "c", "d"}, nil, true, "a", false},
		{"after its deadline, others are alive", names{"a", "b", "c"}, names{"b"}, false, "c", true},
		{"after its deadline, the node itself is not", names{"a", "b", "c"}, names{"a", "b"}, false, "a", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			now := time.Duration(0)
			tracker := NewTracker(Limits{Silence: 3 * time.Second, DiskStall: 2 * time.Second},
				func() time.Duration { return now })
			for _, name := range (names{"a", "b", "c", "d"}) {
				tracker.Beat(name, 1, Health{Incarnation: 7})
			}
			for range 60 {
				now += time.Second
				tracker.Now() // this process runs meanwhile
			}
			for _, name := range c.beating {
				tracker.Beat(name, 2, Health{Incarnation: 7})
			}
			b := Belief{Self: "a", Tracker: tracker, Voters: func() []vtop.NodeName { return c.voters },
				MayLead: func() bool { return c.mayLead }}
			if got := b.Alive(c.node); got != c.want {
				t.Errorf("Alive(%s) = %t, want %t", c.node, got, c.want)
			}
		})
	}
}
