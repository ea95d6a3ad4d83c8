package raftnode

import (
	"slices"
	"time"

	"github.com/vtop-log/vtop/cluster/internal/slowdisk"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
)

// An entry is stored by the leader and then by a follower, each time behind another write. The leader sees the commit
// after its next write, and a node applies it after one more. longestRound is below the request timeouts of clients.
const syncsPerRound, longestRound = 12, 20 * time.Second

// SlowRound returns the time that slow disks add until an entry is committed and applied; 0 if it needs no slow disk. A
// shorter timeout would end every attempt. A server that gets no heartbeats judges by its own disk.
func (n *Node) SlowRound() time.Duration {
	sync := n.majoritySync()
	if sync == 0 {
		sync = n.cfg.SyncTime(raftdb.ServerName(n.id))
	}
	if leader := n.LeaderName(); leader != "" {
		sync = max(sync, n.cfg.SyncTime(leader))
	}
	if sync <= slowdisk.Long {
		return 0
	}
	return min(syncsPerRound*sync, longestRound)
}

// majoritySync returns the sync time of the slowest among the quickest majority of the running voters; 0 if that is
// unknown.
func (n *Node) majoritySync() time.Duration {
	voters := raftdb.VotersOf(n.Servers())
	var syncs []time.Duration
	for _, v := range voters {
		if sync := n.cfg.SyncTime(raftdb.ServerName(v.ID)); sync > 0 {
			syncs = append(syncs, sync)
		}
	}
	if len(syncs) <= len(voters)/2 {
		return 0
	}
	slices.Sort(syncs)
	return syncs[len(voters)/2]
}
