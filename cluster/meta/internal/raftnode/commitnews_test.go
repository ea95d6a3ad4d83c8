package raftnode

import (
	"reflect"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
)

func TestCommitNews_OnlyForEntriesThatTheFollowerHasStoredInThatTerm(t *testing.T) {
	c := commitNews{followers: map[vtop.NodeName]*follower{}}
	stores := func(index, term, committed uint64) *message {
		return c.accepted("b/1", "b/1@b:9640", &raft.AppendEntriesRequest{Term: term, PrevLogEntry: index - 1,
			LeaderCommitIndex: committed, Entries: []*raft.Log{{Index: index, Term: term}}})
	}
	news := func(after, term, committed uint64) *message {
		return &message{"b/1", "b/1@b:9640",
			raft.AppendEntriesRequest{Term: term, PrevLogEntry: after, PrevLogTerm: term, LeaderCommitIndex: committed}}
	}
	for _, step := range []struct {
		name      string
		got, want *message
	}{
		{"stored, and nobody waits", stores(5, 2, 4), nil},
		{"committed after it was stored", c.committed("b", 5, 2), news(5, 2, 5)},
		{"the same again", c.committed("b", 5, 2), nil},
		{"committed by another follower", c.committed("b", 7, 2), nil},
		{"an earlier entry is stored", stores(6, 2, 5), nil},
		{"stored together with a later entry", stores(8, 2, 6), news(8, 2, 7)},
		{"another node waits", c.committed("c", 8, 2), nil},
		{"committed in a later term, in which 8 may be another entry", c.committed("b", 8, 4), nil},
		{"Raft's own message has the news", stores(9, 4, 8), nil},
	} {
		if !reflect.DeepEqual(step.got, step.want) {
			t.Errorf("%s: got %+v, want %+v", step.name, step.got, step.want)
		}
	}
}
