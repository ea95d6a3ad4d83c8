package raftnode

import "time"

// AdaptElectionTimeout raises Raft's election timeout while elections fail, and resets it when there is a leader. On
// slow disks, storing a vote takes longer than the usual timeout, so each election would end the one before it.
func (n *Node) AdaptElectionTimeout() {
	c := n.Raft.ReloadableConfig()
	want := c.HeartbeatTimeout
	if _, id := n.Raft.LeaderWithID(); id == "" {
		// Every leader writes an entry, so the terms after the last entry count the failed elections. The count does not
		// grow while a majority is down, because then the pre-vote fails.
		lastLeaderTerm := n.LastEntry().Term
		want *= electionFactor(n.Raft.CurrentTerm() - lastLeaderTerm)
	}
	if c.ElectionTimeout == want {
		return
	}
	if want > c.ElectionTimeout {
		// This node cannot know whether the votes were split, lost or slow.
		n.log.Warn("Raft elections do not finish: waiting longer for votes", "election_timeout", want)
	}
	c.ElectionTimeout = want
	if err := n.Raft.ReloadConfig(c); err != nil {
		n.log.Error("failed to change Raft's election timeout", "error", err)
	}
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
