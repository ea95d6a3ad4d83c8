package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/budget"
	"github.com/vtop-log/vtop/cluster/internal/segsource"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

// source is one node that a transfer fetches from. Its mutable fields are guarded by transfer.mu.
type source struct {
	node     vtop.NodeName
	replica  vtop.ReplicaID
	segments segsource.Source
	budget   *budget.Budget
	cancel   context.CancelCauseFunc

	// retry is the backoff after failed requests, and lastErr the last of their errors.
	retry   wait.Retry
	lastErr string
	// fresh counts the bytes received since the last progress report.
	fresh int64
}

// offlinePause is how often the job checks whether a source is back. The check sends no requests.
const offlinePause = 2 * time.Second

var errNoSource = errors.New("no longer a source")

// candidates returns the possible sources: voters on other nodes that are neither lost nor dropped. If the job names
// sources, only those are considered.
func (t *task) candidates(s jobState) (sources map[vtop.NodeName]vtop.ReplicaID, dead []string) {
	sources = map[vtop.NodeName]vtop.ReplicaID{}
	for _, rep := range s.rg.Replicas {
		switch {
		case !rep.CanVote() || rep.Node == t.r.cfg.Self || t.dropped(rep.Node):
		case len(s.job.Sources) > 0 && !slices.Contains(s.job.Sources, rep.Node):
		case !t.r.cfg.Alive(rep.Node):
			dead = append(dead, fmt.Sprintf("node %q", rep.Node))
		default:
			sources[rep.Node] = rep.ID
		}
	}
	return sources, dead
}

func (t *task) dropped(node vtop.NodeName) bool {
	return slices.ContainsFunc(t.p.DroppedSources, func(d fsm.DroppedSource) bool { return d.Node == node })
}

// refresh updates the sources from the applied state, and stops the transfer if its list of segments is out of date.
func (x *transfer) refresh(ctx context.Context, s jobState) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.epoch != vtop.NoEpoch && s.rg.Lease.Epoch != x.epoch {
		x.haltLocked(retryAfter(shortPause, "the lease has moved to epoch %d", s.rg.Lease.Epoch))
		return
	}
	want, _ := x.t.candidates(s)
	for name, src := range x.sources {
		if want[name] != src.replica {
			x.removeLocked(src)
		}
	}
	for name, replica := range want {
		if x.sources[name] != nil {
			continue
		}
		src := &source{node: name, replica: replica, budget: x.r.budgets.acquire(name)}
		src.segments = segsource.Peer{Peers: x.r.cfg.Peers, Node: name, Replica: replica, Epoch: x.epoch,
			Timeout: chunkTimeout}
		var sctx context.Context
		sctx, src.cancel = context.WithCancelCause(ctx)
		x.sources[name] = src
		for range x.r.cfg.PerSource {
			x.wg.Go(func() { x.work(sctx, src) })
		}
	}
	x.broadcastLocked()
}

func (x *transfer) removeLocked(src *source) {
	src.cancel(errNoSource)
	delete(x.sources, src.node)
	x.r.budgets.release(src.node)
	x.broadcastLocked()
}

// noSource decides how a transfer without sources ends.
func (t *task) noSource() decision {
	s, ok := t.state()
	if !ok {
		return decision{pause: shortPause}
	}
	want, dead := t.candidates(s)
	switch {
	case len(want) > 0:
		return retryAfter(shortPause, "sources came back")
	case len(dead) > 0:
		return retryAfter(offlinePause, "source offline: %s", strings.Join(dead, ", "))
	case len(t.p.DroppedSources) > 0:
		var parts []string
		for _, d := range t.p.DroppedSources {
			parts = append(parts, fmt.Sprintf("node %q: %s", d.Node, d.Reason))
		}
		return fail(fsm.OutcomeFailed, "all sources sent data that failed verification: %s", strings.Join(parts, "; "))
	case len(s.job.Sources) > 0:
		return waiting("none of the sources that the job may use (--source %v) has a voter of the range: cancel it, "+
			"and repair without --source", s.job.Sources)
	}
	return waiting("no voter of the range is on another node")
}

// drop permanently excludes a source whose data does not match the catalogue, and reports the damage to it. chunk is -1
// for the manifest.
func (x *transfer) drop(src *source, seg transport.SealedSegment, chunk int, cause error) {
	reason := fsm.Clip(fmt.Sprintf("segment %d to %d, chunk %d: %v", seg.Base, seg.End, chunk, cause))
	if chunk < 0 {
		reason = fsm.Clip(fmt.Sprintf("manifest of segment %d to %d: %v", seg.Base, seg.End, cause))
	}
	x.mu.Lock()
	known := x.t.dropped(src.node)
	if !known && len(x.t.p.DroppedSources) < fsm.MaxRepairSources {
		x.t.p.DroppedSources = append(slices.Clone(x.t.p.DroppedSources), fsm.DroppedSource{Node: src.node, Reason: reason})
	}
	if x.sources[src.node] == src {
		x.removeLocked(src)
	}
	x.mu.Unlock()
	if known {
		return
	}
	x.t.log.Error("dropped a source whose data failed verification", "node", src.node, "replica",
		uint64(src.replica), "reason", reason)
	req := &peerpb.ReportDamageRequest{
		Range: transport.RangeTo(x.t.rng), ReplicaId: uint64(src.replica), Base: int64(seg.Base), Root: seg.Root[:],
		Chunk: int64(chunk), Reason: reason,
	}
	x.r.wg.Go(func() {
		ctx, cancel := context.WithTimeout(x.r.ctx, reportTimeout)
		defer cancel()
		resp, err := transport.ReportDamage.Call(ctx, x.r.cfg.Peers, src.node, req)
		x.r.log.Info("reported damage to a source", "node", src.node, "base", seg.Base, "verdict", resp.GetVerdict(),
			"message", resp.GetMessage(), "error", err)
	})
}

// failed handles the error of a request to a source. The caller requeues the item.
func (x *transfer) failed(ctx context.Context, src *source, in *incoming, chunk int, err error) {
	switch {
	case ctx.Err() != nil: // the transfer is over, or the source was dropped
	case errors.Is(err, transport.ErrWrongRoot): // the source has an older or newer generation, which is not damage
		x.refused(src, in, err)
	case errors.Is(err, transport.ErrInvalid):
		x.drop(src, in.SealedSegment, chunk, err)
	case errors.Is(err, transport.ErrNoSegment), errors.Is(err, vtop.ErrDamaged), errors.Is(err, vtop.ErrOffsetOutOfRange),
		errors.Is(err, transport.ErrNotAllowed), errors.Is(err, vtop.ErrReplicaLost), errors.Is(err, vtop.ErrUnknownRange):
		x.refused(src, in, err)
	default:
		x.mu.Lock()
		if src.retry.Left() == 0 { // concurrent requests count as one failure
			src.retry.Failed(retry.Min, retry.Max)
		}
		src.lastErr = fsm.Clip(err.Error())
		x.broadcastLocked()
		x.mu.Unlock()
	}
}

func (x *transfer) refused(src *source, in *incoming, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	in.refused[src.node] = fsm.Clip(err.Error())
	x.t.p.LastError = fsm.Clip(fmt.Sprintf("node %q cannot serve segment %d to %d: %v", src.node, in.Base, in.End, err))
	x.broadcastLocked()
}
