package meta

import (
	"context"
	"errors"
	"time"

	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// openRaftDir opens the Raft directory. If its contents are damaged, the node starts without them: see rebuild.
func (ad *admission) openRaftDir() (*raftdb.DB, error) {
	st, err := ad.openDB()
	if !errors.Is(err, raftdb.ErrDamaged) {
		return st, err
	}
	ad.log.Error("this node's metadata is damaged: not taking part in Raft until it is rebuilt", "error", err)
	return raftdb.Unusable(ad.cfg.RaftDir, err), nil
}

func (ad *admission) openDB() (*raftdb.DB, error) {
	db, err := raftdb.Open(ad.cfg.RaftDir, ad.name(), ad.log)
	if err == nil && ad.cfg.BeforeSync != nil {
		db.DelaySyncs(ad.cfg.BeforeSync)
	}
	return db, err
}

// ifVotersAreLost is the last remedy for a node that waits for a Raft leader.
const ifVotersAreLost = "if most Raft voters are lost permanently, see 'vtopd recover'"

// rebuild replaces damaged or old Raft state. raft.db is moved away, and the node joins as a new Raft server,
// which gets the metadata from the leader. First the node waits until the other nodes have a leader that can
// commit without it, because until then its files may be the last copy.
func (ad *admission) rebuild() error {
	reason := ad.replicasLost()
	if damage := ad.db().Damage; damage != nil {
		reason = damage.Error()
	}
	err := ad.retry(func(log *loglimit.Repeats) (bool, error) {
		if ad.othersCommit() {
			return true, ad.refuseIfCopy() // the leader knows the registered address of this node
		}
		ad.waitFor(log, "not taking part in Raft: waiting until the other nodes have a leader, to get the metadata from it",
			"reason", reason, "remedy", "start the other nodes; "+ifVotersAreLost)
		return false, nil
	})
	if err != nil {
		return err
	}
	return ad.renewStores()
}

// othersCommit reports whether a Raft leader can commit entries without this node.
func (ad *admission) othersCommit() bool {
	for _, a := range ad.addrs.identifyAll(ad.ctx) {
		hint := a.resp.GetLeader()
		if hint.GetPeerAddr() == "" || a.cluster() != ad.cfg.Who.Self().Cluster.String() {
			continue
		}
		ctx, cancel := context.WithTimeout(ad.ctx, joinTimeout)
		_, err := transport.ReadIndex.CallAt(ctx, ad.cfg.Peers, leaderTarget(hint), &peerpb.ReadIndexRequest{})
		cancel()
		if err == nil {
			return true // the leader answers after a majority has stored a barrier
		}
	}
	return false
}

// renewStores moves the old raft.db away and creates a new one with a new server id. Raft must not be running.
func (ad *admission) renewStores() error {
	if err := ad.db().Close(); err != nil {
		return err
	}
	aside, err := raftdb.SetAside(ad.cfg.RaftDir, time.Now())
	if err != nil {
		return err
	}
	st, err := ad.openDB()
	if err != nil {
		return err
	}
	ad.stores.Store(st)
	ad.cfg.Who.update(func(s *transport.Self) { s.ServerID = string(st.ServerID) })
	ad.log.Warn("moved the old raft.db away", "to", aside, "new_server_id", string(st.ServerID))
	return nil
}
