package meta

import (
	"context"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftnode"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/wait"
)

// run takes the steps listed in the package comment.
func (m *Meta) run() {
	if err := m.bringUp(); err != nil && m.ctx.Err() == nil {
		m.Fail(err)
	}
}

func (m *Meta) bringUp() error {
	st, err := m.bootstrapper.findCluster()
	if err != nil {
		return err
	}
	id, err := vtop.ParseUUID(st.Cluster)
	if err != nil {
		return err
	}
	if err := m.cfg.SetCluster(id); err != nil {
		return fmt.Errorf("write cluster id %s into the data directory: %w", id, err)
	}
	if err := m.cfg.spendPermit(); err != nil {
		return err
	}
	m.cfg.Who.update(func(s *transport.Self) { s.Cluster, s.Generation = id, st.Generation })
	m.group.Go(m.knock)
	if err := m.admission.checkDisk(); err != nil {
		return err
	}
	m.admission.hadState = m.db().HasState.Load()
	if err := m.start(st); err != nil {
		return err
	}
	return m.admission.register()
}

// start starts Raft, gossip and their loops.
func (m *Meta) start(st clusterState) error {
	var founders []member
	if st.Founder && st.Pledge.has(m.asMember()) {
		founders = st.Pledge.Members
	}
	m.startMu.Lock()
	defer m.startMu.Unlock()
	if m.ctx.Err() != nil {
		return context.Cause(m.ctx)
	}
	s, err := m.startRaft(founders)
	if err != nil {
		return err
	}
	m.server.Store(s)
	m.group.Go(s.Run)
	m.group.Go(func() { m.watchLeadership(s) })
	m.group.Go(func() { m.reconcileLoop(s) })
	m.group.Go(m.catchUp)
	m.group.Go(func() { m.housekeeping(s) })
	return m.startGossip()
}

// catchUp sets caughtUp when this node has applied what the Raft leader had applied after a barrier in its own
// term.
func (m *Meta) catchUp() {
	if m.WaitJoined(m.ctx) != nil { // the leader answers only registered nodes
		return
	}
	pause := wait.Backoff{Min: 20 * time.Millisecond, Max: time.Second}
	for m.CatchUp(m.ctx) != nil {
		if pause.Sleep(m.ctx) != nil {
			return
		}
	}
	m.caughtUp.set()
}

// CaughtUp reports whether the node has applied everything that was committed when it started. Before that, the
// node does not lead ranges and does not promise epochs. It never becomes false again in this process.
func (m *Meta) CaughtUp() bool { return m.caughtUp.isSet() }

// WaitCaughtUp returns nil when CaughtUp is true, or the cause of ctx.
func (m *Meta) WaitCaughtUp(ctx context.Context) error { return waitClosed(ctx, m.ctx, m.caughtUp.ch) }

const (
	houseEvery = time.Second
	// lostLeader is how long there may be no leader before the node asks all known addresses for its peers.
	lostLeader = 2 * time.Second
)

// housekeeping stores what is known about other nodes, limits the size of Raft's log, and searches for the other
// nodes while there is no leader, because all addresses may have changed.
func (m *Meta) housekeeping(s *raftnode.Node) {
	var marked uint64
	var transferred time.Time
	converted := false
	led := time.Now()
	for wait.Sleep(m.ctx, wait.UntilTick(houseEvery)) == nil {
		m.addrs.rememberNodes()
		if err := m.addrs.known.save(); err != nil {
			m.log.Warn("failed to store the known peers", "error", err)
		}
		converted = converted || m.dropFormat1(s)
		s.BoundTrailing()
		m.db().RefillReserve(m.log)
		// A leader with a low reserve refuses most commands (hasRoomFor), which another voter may be able to accept.
		if m.db().Reserve.Low() && m.IsLeader() && time.Since(transferred) >= fullTransferGap {
			transferred = time.Now()
			if err := m.TransferLeadership(m.ctx); err != nil {
				m.log.Warn("the disk is full, but transferring the Raft leadership failed", "error", err)
			}
		}
		if stored := m.db().Log.Bytes.Load(); m.snapshotIsDue(stored - marked) {
			if s.Snapshot(m.ctx) {
				marked = stored
			}
		}
		if _, ok := m.LeaderName(); ok {
			led = time.Now()
		} else if time.Since(led) > lostLeader {
			m.addrs.identifyAll(m.ctx)
		}
	}
}

// snapshotIsDue reports whether the log has grown by enough bytes. Unless the disk is full, that is at least the size
// of the last snapshot, so that large metadata is not written again and again while clients are busy.
func (m *Meta) snapshotIsDue(grown uint64) bool {
	if grown < m.cfg.SnapshotBytes {
		return false
	}
	newest, err := m.db().Snapshots.List()
	return err != nil || len(newest) == 0 || m.db().Reserve.Full.Load() || grown >= uint64(newest[0].Size)
}
