package raftnode

import (
	"sync"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
)

// commitNews prepares the messages that tell a follower at once that its proposal is committed.
//
// hashicorp/raft sends the commit index with the next entry, or else after one to two times commitTimeout. The follower
// that has proposed an entry answers its client only after applying it, so that pause would be part of every offset
// commit and transaction. The news is an empty append like Raft's own, and the follower checks it in the same way.
type commitNews struct {
	mu        sync.Mutex
	followers map[vtop.NodeName]*follower
}

// follower is what the leader knows about the Raft server of another node.
type follower struct {
	// stored is an empty append that continues the last entries that the server has accepted.
	stored message
	// The node waits for the news that the entries up to index are committed. This server knew that in term.
	index, term uint64
}

// message is a request with its destination.
type message struct {
	id     raft.ServerID
	target raft.ServerAddress
	req    raft.AppendEntriesRequest
}

// AnnounceCommit tells a node that the entry at index is committed, as soon as that node has stored it. The entry must
// be committed. AnnounceCommit does not wait.
func (n *Node) AnnounceCommit(to vtop.NodeName, index uint64) {
	n.trans.announce(n.trans.news.committed(to, index, n.Raft.CurrentTerm()))
}

// committed records what a node waits for. It returns the news, or nil if they cannot be sent yet.
func (c *commitNews) committed(node vtop.NodeName, index, term uint64) *message {
	return c.update(node, func(f *follower) { f.index, f.term = max(f.index, index), max(f.term, term) })
}

// accepted records that a server has accepted a request. It returns the news that waited for that, or nil.
func (c *commitNews) accepted(id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest) *message {
	if len(req.Entries) == 0 {
		return nil
	}
	return c.update(raftdb.ServerName(id), func(f *follower) {
		last := req.Entries[len(req.Entries)-1]
		f.stored = message{id, target, *req}
		f.stored.req.Entries, f.stored.req.PrevLogEntry, f.stored.req.PrevLogTerm = nil, last.Index, last.Term
	})
}

func (c *commitNews) update(node vtop.NodeName, change func(*follower)) *message {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.followers[node]
	if f == nil {
		f = &follower{}
		c.followers[node] = f
	}
	change(f)
	// A leader of an earlier term may have sent another entry with that index.
	req := &f.stored.req
	if req.Term != f.term || req.PrevLogEntry < f.index || req.LeaderCommitIndex >= f.index {
		return nil
	}
	req.LeaderCommitIndex = f.index
	return new(f.stored)
}

// announce sends news, unless they are nil. If they get lost, Raft's own message follows.
func (t *watchedTransport) announce(news *message) {
	if news == nil {
		return
	}
	go func() {
		var resp raft.AppendEntriesResponse
		if err := t.appends.send(news.id, news.target, &news.req, &resp); err == nil && resp.Success {
			t.idle.accepted(news.id, &news.req)
			t.progress(news.id, news.req.LeaderCommitIndex, resp.Term) // Raft's own message is delayed from now on
		}
	}()
}
