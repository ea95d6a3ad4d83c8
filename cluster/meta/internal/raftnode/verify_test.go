package raftnode

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestLeaderAcks_OnlyLaterRequestsOfTheTermCount(t *testing.T) {
	var acks leaderAcks
	voters := []raft.Server{{ID: "self"}, {ID: "other"}}
	earlier, asked, later := acks.nextNumber(), acks.nextNumber(), acks.nextNumber()
	for _, step := range []struct {
		answered request
		want     int
	}{{request{1, later}, 1}, {request{2, earlier}, 1}, {request{1, later}, 1}, {request{2, later}, 2},
		{request{2, earlier}, 2}, {request{3, later}, 1}} {
		acks.add("other", step.answered)
		if got, _ := acks.count(voters, "self", request{2, asked}); got != step.want {
			t.Errorf("after the answer to %+v: %d voters, want %d", step.answered, got, step.want)
		}
	}
}
