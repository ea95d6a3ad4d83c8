package raftnode

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/wait"
)

func TestIdleLog_DelaysOnlyEmptyAppendsOfAnIdleLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, entries := newIdleLog(raft.NewInmemStore()), []*raft.Log{{Index: 8}}
		expect := func(what string, req raft.AppendEntriesRequest, want time.Duration) {
			began := time.Now()
			if log.delay(&req, nil); time.Since(began) != want {
				t.Errorf("%s: delayed by %s, want %s", what, time.Since(began), want)
			}
		}
		empty := raft.AppendEntriesRequest{PrevLogEntry: 7, LeaderCommitIndex: 7}
		expect("heartbeat", raft.AppendEntriesRequest{}, 0)
		expect("entries", raft.AppendEntriesRequest{PrevLogEntry: 7, LeaderCommitIndex: 7, Entries: entries}, 0)
		expect("uncommitted entry", raft.AppendEntriesRequest{PrevLogEntry: 7, LeaderCommitIndex: 6}, 0)
		expect("idle", empty, wait.UntilTick(idleDelay))
		time.AfterFunc(time.Millisecond, func() {
			if err := log.StoreLogs(entries); err != nil {
				t.Error(err)
			}
		})
		expect("interrupted by a write", empty, time.Millisecond)
		expect("after a write", empty, 0)
		time.Sleep(idleAfter)
		expect("idle again", empty, wait.UntilTick(idleDelay))
	})
}
