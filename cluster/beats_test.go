package cluster

import (
	"testing"
	"time"

	"github.com/vtop-log/vtop/cluster/liveness"
)

// A former Raft voter stops receiving heartbeats. It must not conclude that the other nodes are dead, or its repairs
// would find no source and its clients no other broker until it restarts.
func TestBelievedAlive_FormerVoterAssumesOthersAreAlive(t *testing.T) {
	now := time.Duration(0)
	tracker := liveness.NewTracker(liveness.Limits{Silence: 3 * time.Second, DiskStall: 2 * time.Second},
		func() time.Duration { return now })
	votes := true
	believed := func(self bool) bool {
		return believedAlive(tracker.Verdict("other"), self, func() bool { return votes })
	}
	tracker.Beat("other", 1, liveness.Health{Incarnation: 7})
	if !believed(false) {
		t.Fatal("a node that just sent a heartbeat is considered dead")
	}
	for range 60 {
		now += time.Second
		tracker.Now() // this process runs meanwhile
	}
	if believed(false) {
		t.Fatal("a voter considers a silent node alive")
	}
	votes = false
	if !believed(false) {
		t.Error("a former voter considers a node dead, although non-voters get no heartbeats")
	}
	if believed(true) {
		t.Error("a node considers itself alive without a heartbeat of its own")
	}
}
