package replica

import (
	"context"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/compaction"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// errCopiesCompacted is the reason why no batches are sent to a follower whose log ends in a compacted segment.
var errCopiesCompacted = fmt.Errorf("%w: the replica is copying compacted segments", vtop.ErrNotReady)

func newCompactor(e *Engine) *compaction.Compactor {
	return compaction.New(e.ctx, compaction.Config{
		Self: e.self, Machine: e.machine, Replicas: compactedLogs{e}, Peers: e.cfg.Network, Propose: e.propose,
		Expiry: e.cfg.Expiry, Pressure: e.Pressure.Level, Go: e.goroutine, Patience: e.cfg.RepairHold,
		Log: e.cfg.Log.Named("compaction"),
	})
}

// PrepareCompaction answers transport.PrepareCompaction.
func (e *Engine) PrepareCompaction(ctx context.Context, from transport.Caller,
	req *peerpb.PrepareCompactionRequest) (*peerpb.PrepareCompactionResponse, error) {
	if !e.caughtUp() {
		return nil, e.errBehind()
	}
	return e.Compactor.Prepare(ctx, from, req)
}

// compactedLogs gives compaction access to the engine's logs.
type compactedLogs struct{ e *Engine }

// Log implements compaction.Replicas.
func (c compactedLogs) Log(r vtop.Range) *storage.Log {
	_, mine, ok := c.e.mine(c.e.machine.State(), r)
	s := c.e.slots.get(r, false)
	if !ok || s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.log == nil || s.log.ReplicaID() != mine.ID || s.role == RoleLost || s.contradiction != "" || s.log.Err() != nil {
		return nil
	}
	return s.log
}

// Seal implements compaction.Replicas.
func (c compactedLogs) Seal(log *storage.Log) {
	if s := c.e.slots.get(log.Range(), false); s != nil {
		st := c.e.machine.State()
		c.e.closeCatalogued(st, s.r, log)
		s.publish(st, log)
	}
}

// Switch implements compaction.Replicas. It needs no lease, because the catalogue has only committed records.
func (c compactedLogs) Switch(log *storage.Log, seg *fsm.Segment) error {
	s := c.e.slots.get(seg.Range, false)
	if s == nil {
		return c.e.notHere(seg.Range)
	}
	if log.End() < seg.End {
		s.slow.Lock() // a promotion or a new link sees the log either before or after it grows
		defer s.slow.Unlock()
		s.stopFollowing(errCopiesCompacted) // the leader asks again, and continues from the new log end
	}
	s.switching.Lock()
	defer s.switching.Unlock()
	if now, ok := c.e.machine.State().Segment(s.r, seg.Base); !ok || now.Root != seg.Root || c.Log(s.r) != log {
		return fmt.Errorf("%w: the catalogue or the replica has changed", vtop.ErrNotReady)
	}
	if err := log.Compactor().Switch(seg.Base, seg.Root); err != nil {
		return err
	}
	c.e.slow.add(s.r) // the log may have reached the log start only now
	c.e.watches.moved(s.r)
	return nil
}
