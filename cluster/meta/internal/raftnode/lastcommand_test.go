package raftnode

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestLastCommand_SkipsRaftsOwnEntries(t *testing.T) {
	log := raft.NewInmemStore()
	for i, kind := range []raft.LogType{raft.LogNoop, raft.LogCommand, raft.LogBarrier, raft.LogBarrier, raft.LogCommand} {
		if err := log.StoreLog(&raft.Log{Index: uint64(i + 3), Type: kind}); err != nil {
			t.Fatal(err)
		}
	}
	var search commandSearch
	for _, step := range []struct {
		name            string
		committed, want uint64
	}{
		{"the command is in a snapshot", 3, 1},
		{"the command is not applied yet", 5, 4},
		{"a later command is not committed", 6, 4},
		{"the last entry is a command", 7, 7},
	} {
		if got, err := search.last(log, step.committed, func() uint64 { return 1 }); err != nil || got != step.want {
			t.Errorf("%s: got %d and %v, want %d", step.name, got, err, step.want)
		}
	}
}
