package raftnode

import (
	"time"

	"github.com/hashicorp/raft"
)

// A vote is three writes of two syncs each, and may wait for one more sync. longestVote covers the slowest disk that
// does not count as hung.
const syncsPerVote, longestVote = 7, 15 * time.Second

// AdaptElectionTimeout raises Raft's election timeout while elections fail, and resets it when there is a leader. On
// slow disks, storing a vote takes longer than the usual timeout, so each election would end the one before it. If a
// majority is known to need such a disk, the first election already waits for it.
func (n *Node) AdaptElectionTimeout() {
	n.adapting.Lock()
	defer n.adapting.Unlock()
	c := n.Raft.ReloadableConfig()
	want := c.HeartbeatTimeout
	if _, id := n.Raft.LeaderWithID(); id == "" {
		// Every leader writes an entry, so the terms after the last entry count the failed elections. The count does not
		// grow while a majority is down, because then the pre-vote fails.
		lastLeaderTerm := n.LastEntry().Term
		want *= electionFactor(n.Raft.CurrentTerm() - lastLeaderTerm)
	}
	vote := n.voteTime()
	if want = max(want, vote); c.ElectionTimeout == want {
		return
	}
	if want > c.ElectionTimeout && want > vote {
		// This node cannot know whether the votes were split, lost or slow.
		n.log.Warn("Raft elections do not finish: waiting longer for votes", "election_timeout", want)
	}
	c.ElectionTimeout = want
	if err := n.Raft.ReloadConfig(c); err != nil {
		n.log.Error("failed to change Raft's election timeout", "error", err)
	}
}

// voteTime returns how long the quickest majority of the running voters needs to store its votes; 0 if that is unknown.
// It is 0 on the leader, where the election timeout limits for how long a transfer refuses proposals.
func (n *Node) voteTime() time.Duration {
	if n.Raft.State() == raft.Leader {
		return 0
	}
	return min(syncsPerVote*n.majoritySync(), longestVote)
}

// electionFactor returns the multiple of the usual election timeout, given the number of terms without a leader.
func electionFactor(terms uint64) time.Duration {
	switch {
	case terms <= 1:
		return 1
	case terms == 2:
		return 2
	}
	return 4
}
