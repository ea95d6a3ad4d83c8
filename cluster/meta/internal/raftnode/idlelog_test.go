package raftnode

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/wait"
)

func TestIdleLog_DelaysOnlyWhatAFollowerKnows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newIdleLog(raft.NewInmemStore())
		write := func(index uint64) {
			if err := log.StoreLogs([]*raft.Log{{Index: index}}); err != nil {
				t.Error(err)
			}
		}
		empty := func(term, last, commit uint64) raft.AppendEntriesRequest {
			return raft.AppendEntriesRequest{Term: term, PrevLogEntry: last, LeaderCommitIndex: commit}
		}
		send := func(what string, id raft.ServerID, req raft.AppendEntriesRequest, want time.Duration) {
			began := time.Now()
			if log.delay(id, &req, nil); time.Since(began) != want {
				t.Errorf("%s: delayed by %s, want %s", what, time.Since(began), want)
			}
			log.accepted(id, &req)
		}
		write(7)
		send("uncommitted entry", "a", empty(1, 7, 6), 0)
		send("still uncommitted", "a", empty(1, 7, 6), 0)
		send("new commit index", "a", empty(1, 7, 7), 0)
		send("repeat", "a", empty(1, 7, 7), wait.UntilTick(idleDelay))
		send("heartbeat", "a", raft.AppendEntriesRequest{Term: 1}, 0)
		send("other follower", "b", empty(1, 7, 7), 0)
		send("new term", "b", empty(2, 7, 7), 0)
		time.AfterFunc(time.Millisecond, func() { write(8) })
		send("interrupted by a write", "a", empty(1, 7, 7), time.Millisecond)
		send("while that entry is written", "a", empty(1, 7, 7), 0)
		send("the next commit index", "a", empty(1, 8, 8), 0)
	})
}

// A transfer waits for the append that it has triggered, even if that has no news.
func TestIdleLog_DelaysNothingDuringATransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newIdleLog(raft.NewInmemStore())
		if err := l.StoreLogs([]*raft.Log{{Index: 1, Term: 1}}); err != nil {
			t.Fatal(err)
		}
		repeat := &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 1, LeaderCommitIndex: 1}
		l.accepted("b", repeat)
		began, sent := time.Now(), make(chan struct{})
		go func() { l.delay("b", repeat, nil); close(sent) }()
		synctest.Wait()
		resume := l.suspend()
		<-sent
		if l.delay("b", repeat, nil); time.Since(began) != 0 {
			t.Errorf("messages were delayed by %s during the transfer", time.Since(began))
		}
		resume()
		if l.delay("b", repeat, nil); time.Since(began) == 0 {
			t.Error("a repeated message is not delayed after the transfer")
		}
	})
}
