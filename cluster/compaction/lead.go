package compaction

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/compact"
	"github.com/vtop-log/vtop/storage/staging"
)

const (
	// roundBytes ends a round once its outputs are this large. They need disk space in addition to their inputs.
	roundBytes = 2 << 30
	// passPauseMax is the longest pause after a failed pass.
	passPauseMax = time.Minute
)

// Lead starts a pass over a range that this node leads, if one is due. ctx ends with the leadership. No pass starts if
// it would replace records at or above keep, which a repair has yet to copy. Lead does not block.
//
// If the range does not change, call Lead again soon if busy is true, and otherwise once Config.Expiry reaches next.
// next is zero if time alone makes no pass due.
func (c *Compactor) Lead(ctx context.Context, log *storage.Log, epoch vtop.Epoch,
	keep vtop.Offset) (busy bool, next time.Time) {
	r := c.find(log.Range())
	if r == nil || !r.queued.CompareAndSwap(false, true) {
		return r != nil, next
	}
	p := &pass{replica: r, ctx: ctx, log: log, epoch: epoch, keep: keep, limit: roundBytes}
	due := p.plan()
	busy, next = due || p.doubt != nil, p.at
	r.mu.Lock()
	if !due {
		r.leading = failure{}
	}
	if r.leading.Failures >= 2 {
		p.limit = 1 // the first round has a single step
	}
	due = due && r.leading.Left() == 0
	r.mu.Unlock()
	if !due || !c.cfg.Go(func() { p.finish(p.run()) }) {
		r.queued.Store(false)
	}
	return busy, next
}

// Running reports whether this node is running a pass over the range. A move of the log start would waste its round.
func (c *Compactor) Running(id vtop.Range) bool {
	r := c.find(id)
	return r != nil && r.running.Load()
}

// pass is one pass of a leader over its range. An interrupted pass leaves no state: the next one is planned from the
// catalogue.
type pass struct {
	*replica
	ctx   context.Context
	log   *storage.Log
	epoch vtop.Epoch
	keep  vtop.Offset

	// limit is the size of outputs that ends the next round. After repeated failures, a pass begins with one step and
	// then doubles its rounds: a nearly full disk may have room for more outputs only after the first have freed some.
	limit int64

	// at is when the pass is due, or zero. doubt is set if it has to wait for a trusted clock or for a backup.
	at    time.Time
	doubt error

	planned compact.Log
	params  compact.Pass
	// reached is the end of the last step so far. complete is true once that is the last step of the pass.
	reached  vtop.Offset
	complete bool
}

// state returns the applied state, or errObsolete if the lease has ended.
func (p *pass) state() (*fsm.State, *fsm.Range, error) {
	st := p.c.cfg.Machine.State()
	rg, ok := st.Range(p.id)
	if !ok || rg.Lease.Epoch != p.epoch || p.ctx.Err() != nil {
		return nil, nil, errObsolete
	}
	return st, rg, nil
}

// plan sets the parameters of the pass, and reports whether it is due.
func (p *pass) plan() bool {
	st, rg, err := p.state()
	clock, doubt := p.c.cfg.Expiry()
	if p.doubt = doubt; err != nil || doubt != nil {
		return false
	}
	cfg := configOf(st, rg)
	if !cfg.Compact {
		return false
	}
	p.planned = LogOf(st, rg, cfg)
	if first, open := p.log.OpenAt(rg.CatalogueEnd); open { // the catalogue lacks the outcome of the records from there on
		p.planned.Segments = slices.DeleteFunc(p.planned.Segments, func(s compact.Segment) bool {
			return s.End > first && s.Base >= p.planned.Progress.Clean
		})
	}
	plan := p.planned.Plan(clock.Now.UnixMilli())
	p.params = plan.Pass
	if plan.Reason != "" {
		p.at = time.UnixMilli(plan.At)
	}
	if plan.Due && st.Backups().HoldsCompaction {
		p.doubt = errPointOpen
		return false
	}
	return plan.Due && plan.To <= p.keep
}

// errPointOpen delays a pass. It could remove a record of the backup in favour of one that the backup lacks.
var errPointOpen = errors.New("a backup is being taken")

func (p *pass) run() error {
	if err := p.c.passes.Acquire(p.ctx, 1); err != nil {
		return err
	}
	defer p.c.passes.Release(1)
	p.c.runningPasses.Add(1)
	defer p.c.runningPasses.Add(-1)
	p.running.Store(true)
	defer p.running.Store(false)
	if err := p.giveUpRound(); err != nil { // a failed pass may have left its round open
		return err
	}
	if !p.plan() {
		return errObsolete
	}
	for !p.complete {
		if err := p.round(); err != nil {
			_ = p.giveUpRound() // the next pass tries again
			return err
		}
	}
	p.c.completed.Add(1)
	p.c.cfg.Log.Debug("compacted a range", "range", p.id, "from", p.params.From, "to", p.params.To)
	return nil
}

func (p *pass) finish(err error) {
	if _, _, ended := p.state(); ended != nil {
		err = ended
	}
	p.mu.Lock()
	p.leading.record(err, passPauseMax)
	repeated := p.leading.Failures == 2
	p.mu.Unlock()
	p.queued.Store(false)
	if repeated {
		p.c.cfg.Log.Warn("cannot compact a range: retrying", "range", p.id, "error", err)
	}
}

// round computes the next steps of the pass, waits for the followers, and registers the result.
func (p *pass) round() error {
	st, rg, err := p.awaitUpdated()
	if err != nil {
		return err
	}
	cmd, err := p.compute(st, rg)
	if err != nil {
		return err
	}
	ready, err := p.confirm(st.Index(), rg, &cmd)
	if err != nil {
		return err
	}
	return p.register(cmd, ready)
}

// awaitUpdated waits until the leader's own log has the result of the last round.
func (p *pass) awaitUpdated() (*fsm.State, *fsm.Range, error) {
	for {
		st, rg, err := p.state()
		if err != nil {
			return nil, nil, err
		}
		u := p.startUpdate(p.log)
		select {
		case <-u.done:
		case <-p.ctx.Done():
			return nil, nil, errObsolete
		}
		if u.rg != nil && openRound(u.rg) == openRound(rg) {
			return st, rg, u.err
		}
	}
}

// emptyRound returns the command that ends the open round without a result.
func emptyRound(rg *fsm.Range) fsm.CompactSegments {
	return fsm.CompactSegments{Range: rg.ID, Epoch: rg.Lease.Epoch, Config: rg.ConfigVersion,
		Number: openRound(rg).number, Progress: rg.Compaction.Progress}
}

// compute stores the outputs of the next round on this node, and returns the command that registers them.
func (p *pass) compute(st *fsm.State, rg *fsm.Range) (fsm.CompactSegments, error) {
	cmd := emptyRound(rg)
	p.disk.Lock()
	defer p.disk.Unlock()
	defer p.ask(&cmd) // also after an error, so that giveUpRound leads to the removal of the outputs
	if err := p.c.keyMaps.Acquire(p.ctx, 1); err != nil {
		return cmd, err
	}
	defer p.c.keyMaps.Release(1)
	keys := compact.NewKeys(p.params, compact.DefaultMaxKeys)
	if err := p.log.Compactor().Scan(p.inputs(st, p.params.From, p.params.To), keys, p.yield); err != nil {
		return cmd, fmt.Errorf("read the keys: %w", err)
	}
	p.params = keys.Pass()
	cmd.Round = fsm.CompactionRound{From: p.params.From, To: p.params.To, Horizon: p.params.Horizon}
	var err error
	if cmd.Round.Steps, err = p.rewrite(st, keys); err != nil || !p.complete {
		return cmd, err
	}
	clock, err := p.c.cfg.Expiry()
	after := p.planned.After(keys, clock.Now.UnixMilli())
	cmd.Progress = fsm.CompactionProgress{Clean: after.Clean, Unreadable: after.Unreadable}
	for _, m := range after.Marks {
		cmd.Progress.Marks = append(cmd.Progress.Marks, fsm.CompactionMark(m))
	}
	return cmd, err
}

// rewrite runs as many of the remaining steps as fit one round. It leaves out those that change nothing.
func (p *pass) rewrite(st *fsm.State, keys *compact.Keys) (steps []fsm.CompactionStep, _ error) {
	files, count, size := p.log.Compactor(), 0, int64(0)
	for _, group := range p.planned.Steps(p.params) {
		inputs := p.inputs(st, max(group[0].Base, p.reached), group[len(group)-1].End)
		if len(inputs) == 0 {
			continue // done in an earlier round, or deleted
		}
		if size >= p.limit || count+len(inputs) > fsm.MaxCompactionInputs {
			p.limit = min(2*max(size, p.limit), roundBytes)
			return steps, nil
		}
		out, result, err := files.Prepare(inputs, keys, p.yield)
		if err != nil {
			return nil, fmt.Errorf("rewrite segment %d: %w", inputs[0].Base, err)
		}
		p.reached = out.End
		if result.Removed == 0 && result.Committed == 0 && len(inputs) == 1 {
			_ = files.Discard(out.Root) // the next update tries again
			continue
		}
		steps = append(steps,
			fsm.CompactionStep{Base: out.Base, End: out.End, Inputs: rootsOf(inputs), Root: out.Root, Bytes: out.Bytes})
		count, size = count+len(inputs), size+out.Bytes
		p.c.computed.Add(1)
	}
	p.complete = true
	return steps, nil
}

// inputs returns the catalogue's segments that have offsets in [from, to). They are all committed (I1).
func (p *pass) inputs(st *fsm.State, from, to vtop.Offset) (refs []staging.Ref) {
	for _, seg := range st.SegmentsIn(p.id, from, to) {
		refs = append(refs, staging.Ref{Base: seg.Base, End: seg.End, Bytes: seg.Bytes, Root: seg.Root})
	}
	return refs
}

func (p *pass) yield(bytes int) error { return p.c.pace.Take(p.ctx, bytes, 0) }

// register proposes a round that the replicas in ready have confirmed.
func (p *pass) register(cmd fsm.CompactSegments, ready []vtop.ReplicaID) error {
	st, rg, err := p.state()
	if err != nil {
		return err
	}
	// The metadata checks the configuration version, so these are still the voters when it accepts the round (I1).
	cmd.Config = rg.ConfigVersion
	if !configOf(st, rg).Compact || len(cmd.Round.Steps) > 0 && !isMajority(rg, ready) {
		return errObsolete
	}
	clock, err := p.c.cfg.Expiry()
	if err != nil {
		return err
	}
	// The values that this pass deletes were readable until now, so the retention of their tombstones begins now.
	cmd.Progress.Marks = slices.Clone(cmd.Progress.Marks)
	if last := len(cmd.Progress.Marks) - 1; last >= 0 && cmd.Progress.Marks[last].End > p.params.From {
		cmd.Progress.Marks[last].At = clock.Now.UnixMilli()
	}
	return p.propose(&cmd)
}

// giveUpRound ends the round that this leader began, if it is still open. All replicas then discard its outputs.
func (p *pass) giveUpRound() error {
	_, rg, err := p.state()
	if asked := p.lastAsked(); err != nil || asked == nil || idOf(asked) != openRound(rg) {
		return err
	}
	cmd := emptyRound(rg)
	return p.propose(&cmd)
}

func (p *pass) propose(cmd *fsm.CompactSegments) error {
	if _, err := p.c.cfg.Propose(p.ctx, cmd); err != nil {
		return fmt.Errorf("register round %d: %w", cmd.Number, err)
	}
	return nil
}
