package meta

import (
	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftnode"
)

// startRaft starts the Raft server. If founders is set and the log is empty, it bootstraps Raft with them as voters.
func (m *Meta) startRaft(founders []member) (*raftnode.Node, error) {
	index, term := m.addrs.known.highestProgress()
	return raftnode.Start(m.ctx, raftnode.Config{
		DB: m.db(), Machine: m.machine, Storage: m.cfg.Who.Self().Storage, Address: m.cfg.Addresses.Peer,
		Founders: foundingServers(founders), HeartbeatTimeout: m.cfg.HeartbeatTimeout,
		TrailingLogs: m.cfg.TrailingLogs, TrailingBytes: m.cfg.TrailingBytes, SnapshotThreshold: m.cfg.SnapshotThreshold,
		Network: m.cfg.Raft, Calls: m.cfg.Peers,
		Addresses: m.addrs, Lookup: m.addrs.targetOf, Identify: m.addrs.identifyAndRecord,
		CheckPeer: m.addrs.refuseOldServer, Superseded: m.admission.superseded,
		DialFailed: m.addrs.dialRefused, Progress: m.addrs.known.progress, SyncTime: m.syncTimeOf,
		Keeper: m.cfg.Keeper, ReportedIndex: index, ReportedTerm: term, Fail: m.Fail, Log: m.log,
	})
}

// NoisyRaftLine recognises the log lines that Raft repeats while a peer is down: see loglimit.NewCollapse.
func NoisyRaftLine(line []byte) (key string, noisy bool) { return raftnode.NoisyLine(line) }

func foundingServers(founders []member) []raft.Server {
	out := make([]raft.Server, 0, len(founders))
	for _, f := range founders {
		suffrage := raft.Voter
		if len(out) >= maxVoters {
			suffrage = raft.Nonvoter
		}
		out = append(out, raft.Server{Suffrage: suffrage, ID: raft.ServerID(f.ServerID),
			Address: raftdb.ServerAddress(raft.ServerID(f.ServerID), f.Peer)})
	}
	return out
}
