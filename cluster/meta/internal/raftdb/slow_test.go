package raftdb

import (
	"errors"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func TestDelaySyncs_CoversLogAndVotes(t *testing.T) {
	db, err := Open(t.TempDir(), "n1", hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var syncs, timed int
	db.DelaySyncs(func() {
		if syncs++; db.Log.started.Load() != 0 {
			timed++
		}
	})
	err = errors.Join(db.Log.StoreLog(&raft.Log{Index: 1}), db.Log.DeleteRange(1, 1),
		db.Votes.SetUint64(CurrentTermKey, 2))
	if err != nil || syncs != 6 || timed != 4 {
		t.Errorf("got %d syncs, %d of them timed, and %v; want 6, and the 4 of the log timed", syncs, timed, err)
	}
}
