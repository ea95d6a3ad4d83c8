package raftnode

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// unreachablePoll is the time between two checks whether an unreachable server is back.
const unreachablePoll = 50 * time.Millisecond

// unreachable lets a server that returns catch up immediately.
//
// hashicorp/raft doubles its pause after each failed append, up to ten seconds, and nothing ends that pause early.
// Its heartbeats continue in another goroutine, with short pauses. So a failed append is reported to Raft only after
// the server has answered a heartbeat. Raft then counts one failure, however long the server was away.
type unreachable struct {
	raft atomic.Pointer[raft.Raft]
	// servers has the id of each server that has not answered since an append to it failed.
	servers sync.Map
	// transferTerm is the last term in which this server tried to transfer its leadership. Failures in that term are
	// reported immediately: a transfer waits for the append, and Raft refuses all proposals meanwhile.
	transferTerm atomic.Uint64
}

func (u *unreachable) answered(id raft.ServerID) { u.servers.Delete(id) }

// awaitAnswer returns when the server has answered again, or when Raft needs the result of the append that failed.
func (u *unreachable) awaitAnswer(id raft.ServerID, term uint64) {
	u.servers.Store(id, nil)
	defer u.servers.Delete(id)
	for u.replicatesTo(id, term) && u.transferTerm.Load() != term {
		if _, silent := u.servers.Load(id); !silent {
			return
		}
		time.Sleep(unreachablePoll)
	}
}

// replicatesTo reports whether this server still leads in the term, and the other server is still a member.
func (u *unreachable) replicatesTo(id raft.ServerID, term uint64) bool {
	r := u.raft.Load()
	if r == nil || r.State() != raft.Leader || r.CurrentTerm() != term {
		return false
	}
	members := r.GetConfiguration().Configuration().Servers
	return slices.ContainsFunc(members, func(s raft.Server) bool { return s.ID == id })
}

// isHeartbeat reports whether the request is a heartbeat. All other requests have entries or a log position.
func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	return req.PrevLogEntry == 0 && len(req.Entries) == 0
}
