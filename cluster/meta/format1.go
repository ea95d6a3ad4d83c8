package meta

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/cluster/internal/format1"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftnode"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// A cluster that was migrated from data format 1 has two more duties (docs/internals/format.md):
//
//   - It keeps nodes of release 0.1 out. Their Raft would accept this node's messages and votes, but they can't
//     apply its commands.
//   - It drops the entries and the snapshot of format 1 as soon as it can, because release 0.2 can't read them.

// refuseOld returns format1.ErrOldNode if the node that has answered at addr runs release 0.1. The error also
// stops a node that has no Raft state, because that node would otherwise join the old one or bootstrap next to it.
func (as *addresses) refuseOld(ctx context.Context, addr string, resp *peerpb.IdentifyResponse) error {
	if resp.GetNode().GetVersion() == as.cfg.Version {
		return nil
	}
	err := format1.CheckPeer(ctx, as.cfg.Peers, addr, resp)
	switch {
	case err == nil:
	case as.db().HasState.Load() || as.joined.isSet():
		if !as.oldPeer.Swap(true) {
			as.log.Error("refusing a node of an old release", "error", err)
		}
	case as.ctx.Err() == nil:
		as.fail(err)
		as.cancel(err)
	}
	return err
}

// refuseOldAt is like refuseOld, but asks the node first. A node that does not answer is not refused.
func (as *addresses) refuseOldAt(ctx context.Context, addr string) error {
	if _, err := as.identify(ctx, transport.Target{Addr: addr}); errors.Is(err, format1.ErrOldNode) {
		return err
	}
	return nil
}

// refuseOldJoiner keeps a node of release 0.1 from registering.
func (ad *admission) refuseOldJoiner(ctx context.Context, node *peerpb.NodeInfo) error {
	if node.GetVersion() == ad.cfg.Version {
		return nil
	}
	if err := ad.addrs.refuseOldAt(ctx, node.GetAddresses().GetPeer()); err != nil {
		return fmt.Errorf("%w: %w", transport.ErrNotAllowed, err)
	}
	return nil
}

// refuseOldServer is called before a Raft connection is opened. It asks only servers that may run release 0.1:
// those that have not registered since the migration, and unknown ones while the log has entries of format 1.
func (as *addresses) refuseOldServer(ctx context.Context, to transport.Target) error {
	node, known := as.machine.State().Node(to.Name)
	if known && node.MaxLevel == format1.Level || !known && as.lastFormat1() > 0 {
		return as.refuseOldAt(ctx, to.Addr)
	}
	return nil
}

// lastFormat1 returns the index before the first command of format 2, or 0 if the log has no command of format 1.
func (pr *process) lastFormat1() (found uint64) {
	log := pr.db().Bolt
	_ = raftdb.Guard(func() error { // Raft reports a damaged log
		first, _ := log.FirstIndex()
		last, _ := log.LastIndex()
		for index := max(first, 1); index <= last; index++ {
			var entry raft.Log
			isCommand := log.GetLog(index, &entry) == nil && entry.Type == raft.LogCommand
			if isCommand && !format1.IsCommand(entry.Data) {
				break
			}
			if isCommand || found > 0 {
				found = index
			}
		}
		return nil
	})
	return found
}

// dropFormat1 takes a snapshot that replaces everything of format 1, and reports whether nothing of it is left. Only
// housekeeping calls it, because it changes the number of trailing entries.
func (m *Meta) dropFormat1(s *raftnode.Node) (done bool) {
	if !m.CaughtUp() { // afterwards the machine has applied a command of format 2: the registration of this node
		return false
	}
	last := m.lastFormat1()
	if last == 0 && !s.UsedFormat1() {
		return true
	}
	usual := s.Raft.ReloadableConfig()
	short := usual
	short.TrailingLogs = min(usual.TrailingLogs, s.Raft.LastIndex()-last)
	done = s.Raft.ReloadConfig(short) == nil && s.Snapshot(m.ctx) && m.lastFormat1() == 0
	if err := s.Raft.ReloadConfig(usual); err != nil {
		m.log.Warn("failed to limit the trailing log entries", "error", err)
	}
	if done {
		m.log.Info("replaced the metadata of data format 1 by a snapshot of format 2")
	}
	return done
}
