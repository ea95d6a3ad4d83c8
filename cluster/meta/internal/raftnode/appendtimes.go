package raftnode

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/cluster/internal/slowdisk"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
)

// steadyFor is how long a slow append is remembered, at least. Under heavy load, all disks are slow now and then.
const steadyFor = 5 * time.Second

// appendTimes records how far the other servers have stored this leader's entries, and how quickly. The zero value is
// ready to use.
type appendTimes struct {
	mu      sync.Mutex
	servers map[raft.ServerID]appendRecord
}

// appendRecord has the slowest append of the present period of steadyFor, and of the period before it.
type appendRecord struct {
	stored         uint64
	period         time.Time
	slowest, older time.Duration
}

func (r appendRecord) at(now time.Time) appendRecord {
	switch age := now.Sub(r.period); {
	case age >= 2*steadyFor:
		r.period, r.slowest, r.older = now, 0, 0
	case age >= steadyFor:
		r.period, r.slowest, r.older = r.period.Add(steadyFor), 0, r.slowest
	}
	return r
}

func (a *appendTimes) add(id raft.ServerID, stored uint64, took time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.servers == nil {
		a.servers = map[raft.ServerID]appendRecord{}
	}
	r := a.servers[id].at(time.Now())
	r.stored, r.slowest = stored, max(r.slowest, took)
	a.servers[id] = r
}

// of returns the last index that a server has stored, and the time of its slowest recent append.
func (a *appendTimes) of(id raft.ServerID) (stored uint64, slowest time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r := a.servers[id].at(time.Now())
	return r.stored, max(r.slowest, r.older)
}

// compare orders servers by what they have stored.
func (a *appendTimes) compare(x, y raft.Server) int {
	storedX, _ := a.of(x.ID)
	storedY, _ := a.of(y.ID)
	return cmp.Compare(storedX, storedY)
}

// successor returns one of the other voters whose recent appends all took less than limit. It must have stored the
// entry at index, and so must enough of them for a majority: otherwise every commit needs this server's disk anyway.
func (a *appendTimes) successor(others []raft.Server, index uint64, limit time.Duration) (next raft.Server, ok bool) {
	have := 0
	for _, s := range others {
		stored, slowest := a.of(s.ID)
		if stored < index {
			continue
		}
		if have++; !ok && slowest < limit {
			next, ok = s, true
		}
	}
	return next, ok && have > (len(others)+1)/2
}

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
