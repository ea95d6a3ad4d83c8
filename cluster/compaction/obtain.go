package compaction

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/segsource"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/compact"
	"github.com/vtop-log/vtop/storage/staging"
)

// fetchTime limits one request for a manifest or a chunk.
const fetchTime = 15 * time.Second

// compute stores those outputs of a round that this replica can compute from its own segments. The caller copies the
// others, so an error is only logged.
func (u *update) compute(number uint64, round fsm.CompactionRound) {
	local := u.log.Segments()
	round.Steps = slices.DeleteFunc(slices.Clone(round.Steps), func(step fsm.CompactionStep) bool {
		return u.stored[step.Root] || !slices.Equal(rootsOf(refsIn(local, step.Base, step.End)), step.Inputs)
	})
	if len(round.Steps) == 0 || !sealedBelow(u.log, round.To) {
		return
	}
	if err := u.computeSteps(number, round, local); isFailure(err) && u.c.ctx.Err() == nil {
		u.c.cfg.Log.Info("cannot compute compacted segments: copying them instead", "range", u.id, "error", err)
	}
}

func (u *update) computeSteps(number uint64, round fsm.CompactionRound, local []storage.SegmentInfo) error {
	if err := u.c.keyMaps.Acquire(u.c.ctx, 1); err != nil {
		return err
	}
	defer u.c.keyMaps.Release(1)
	yield := func(bytes int) error {
		if u.useless(number) {
			return errObsolete
		}
		return u.c.pace.Take(u.c.ctx, bytes, 0)
	}
	files := u.log.Compactor()
	keys := compact.NewKeys(compact.Pass{From: round.From, To: round.To, Horizon: round.Horizon}, compact.DefaultMaxKeys)
	if err := files.Scan(refsIn(local, round.From, round.To), keys, yield); err != nil {
		return err
	}
	for _, step := range round.Steps {
		out, _, err := files.Prepare(refsIn(local, step.Base, step.End), keys, yield)
		if err != nil {
			return err
		}
		if out.Root != step.Root { // I9: for example, this node has another version of a compressor
			_ = files.Discard(out.Root) // the next update tries again
			return fmt.Errorf("segment %d has root %x here, but %x on the leader", step.Base, out.Root, step.Root)
		}
		u.stored[out.Root] = true
		u.c.computed.Add(1)
	}
	return nil
}

// useless reports whether to stop computing a round: either a later round has ended, or the lease has moved while this
// round was open.
func (u *update) useless(number uint64) bool {
	rg, ok := u.c.cfg.Machine.State().Range(u.id)
	return !ok || rg.Compaction.Rounds > number || rg.Compaction.Rounds < number && rg.Lease != u.rg.Lease
}

// refsIn returns the segments that have offsets in [from, to).
func refsIn(segs []storage.SegmentInfo, from, to vtop.Offset) (refs []staging.Ref) {
	for _, s := range segs {
		if max(s.Base, from) < min(s.End, to) {
			refs = append(refs, staging.Ref{Base: s.Base, End: s.End, Bytes: s.Bytes, Root: s.Root})
		}
	}
	return refs
}

func rootsOf(refs []staging.Ref) (roots [][32]byte) {
	for _, ref := range refs {
		roots = append(roots, ref.Root)
	}
	return roots
}

// copyIfMissing stores a segment from the first replica that has it.
func (u *update) copyIfMissing(seg segsource.Segment) error {
	if u.stored[seg.Root] {
		return nil
	}
	if err := u.c.copies.Acquire(u.c.ctx, 1); err != nil {
		return err
	}
	defer u.c.copies.Release(1)
	var reasons []string
	for _, node := range u.sources() {
		err := u.copyFrom(segsource.Peer{Peers: u.c.cfg.Peers, Node: node, Timeout: fetchTime}, seg)
		if err == nil {
			u.source, u.stored[seg.Root] = node, true
			u.c.copied.Add(1)
			return nil
		}
		reasons = append(reasons, fmt.Sprintf("; node %q: %v", node, err))
	}
	return fmt.Errorf("cannot copy segment %d from any other replica%s", seg.Base, strings.Join(reasons, ""))
}

// sources returns the other nodes with a replica. Those that are most likely to answer come first.
func (u *update) sources() (out []vtop.NodeName) {
	nodes := []vtop.NodeName{u.source, u.rg.Lease.Holder}
	for _, rep := range u.rg.Replicas {
		nodes = append(nodes, rep.Node)
	}
	for _, node := range nodes {
		if _, ok := u.rg.On(node); ok && node != u.c.cfg.Self && !slices.Contains(out, node) {
			out = append(out, node)
		}
	}
	return out
}

// copyFrom stores a segment from one source. The store verifies it against the root (I9).
func (u *update) copyFrom(from segsource.Source, seg segsource.Segment) error {
	ctx := u.c.ctx
	encoded, err := from.Manifest(ctx, seg)
	if err != nil {
		return err
	}
	pace := func(bytes, pressure int) error { return u.c.pace.Take(ctx, bytes, pressure) }
	_, err = u.log.Compactor().Receive(seg.Root, encoded, func(w io.Writer) error {
		return segsource.Copy(ctx, w, from, seg, pace)
	})
	return err
}
