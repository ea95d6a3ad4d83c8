package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/parallel"
	"github.com/vtop-log/vtop/wait"
)

const (
	// ordersInFlight limits the ranges that a point works on at the same time.
	ordersInFlight = 32
	// patience is how long a point waits for a range that has no leader, before it becomes partial.
	patience = 15 * time.Second
)

// attempt takes one point on the Raft leader.
type attempt struct {
	*Service
	id    uint64
	point *archive.Point

	// sizes lists the store's objects. previous has the ranges of the last finished point.
	sizes    map[string]int64
	previous map[vtop.Range]*archive.Range
	// impatient is set once a range has used up the patience.
	impatient atomic.Bool

	mu sync.Mutex
	// usable has the objects that exist and that no sweep can delete.
	usable map[segmentID]archive.Object
}

type segmentID struct {
	r    vtop.Range
	root [32]byte
}

func (a *attempt) run(ctx context.Context) error {
	if a.store == nil {
		return fmt.Errorf("node %s: %w", a.Self, ErrNoStore)
	}
	before := a.Machine.State()
	last := before.Backups().Last
	if err := a.findUsable(ctx, last); err != nil {
		return err
	}
	if err := a.checkSameStore(ctx, before.Backups()); err != nil {
		return err
	}
	a.findLost(before, a.sizes)
	if err := a.dropDamaged(ctx, before); err != nil {
		return err
	}
	// Most bytes are uploaded before the point begins, so that compaction waits only for the rest.
	if err := forEach(ctx, slices.Collect(before.Ranges()), func(ctx context.Context, rg *fsm.Range) error {
		if _, err := a.uploadSealed(ctx, before, rg, before.Index()); errors.Is(err, errStore) {
			return err
		}
		return nil
	}); err != nil {
		return err
	}
	if _, err := a.Propose(ctx, &fsm.BeginPoint{ID: a.id, After: last.ID, At: a.Clock.Now().UnixMilli()}); err != nil {
		return fmt.Errorf("begin the point: %w", err)
	}
	st := a.Machine.State()
	if st.Backups().Open.ID != a.id {
		return errors.New("another node has begun a point")
	}
	if err := a.collect(ctx, st); err != nil {
		return err
	}
	return a.finish(ctx, st)
}

// findUsable finds the objects that the point may refer to: those of the last point, and those that were ordered after
// it began. Any other object may be deleted at any time.
func (a *attempt) findUsable(ctx context.Context, last fsm.Point) (err error) {
	if a.sizes, err = archive.Sizes(ctx, a.store, a.cluster()); err != nil {
		return storeFailed(err)
	}
	a.usable, a.previous = map[segmentID]archive.Object{}, map[vtop.Range]*archive.Range{}
	for name, size := range a.sizes {
		if key, ok := archive.ParseObjectKey(name); ok && key.Index > last.Index {
			a.usable[segmentID{key.Range, key.Root}] = archive.Object{Index: key.Index, Nonce: key.Nonce, Size: size}
		}
	}
	if last.ID == 0 {
		return nil
	}
	p, err := archive.ReadPoint(ctx, a.store, archive.KeyOf(a.cluster(), last))
	if archive.Lost(err) {
		a.Log.Warn("the last point is missing or damaged: uploading all records again", "error", err)
		return nil
	} else if err != nil {
		return storeFailed(err)
	}
	for id, r := range p.Ranges() {
		a.previous[id] = r
		for _, o := range r.Objects {
			if a.exists(id, o) {
				a.usable[segmentID{id, o.Root}] = o
			}
		}
	}
	return nil
}

func (a *attempt) exists(id vtop.Range, o archive.Object) bool {
	return a.sizes[o.Key(a.cluster(), id)] == o.Size
}

// forEach calls fn for all items in parallel, and stops at the first error.
func forEach[T any](ctx context.Context, items []T, fn func(context.Context, T) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	parallel.For(len(items), ordersInFlight, func(i int) {
		if ctx.Err() == nil {
			if err := fn(ctx, items[i]); err != nil {
				fail(err)
			}
		}
	})
	return context.Cause(ctx)
}

// uploadSealed returns the objects of the segments that st lists below the end of rg's catalogue.
func (a *attempt) uploadSealed(ctx context.Context, st *fsm.State, rg *fsm.Range,
	index uint64) ([]archive.Object, error) {
	segments := st.SegmentsIn(rg.ID, 0, rg.CatalogueEnd)
	objects := make([]archive.Object, len(segments))
	for i, seg := range segments {
		entry := fsm.RestoredSegment{Base: seg.Base, End: seg.End, Bytes: seg.Bytes, Root: seg.Root,
			Generation: seg.Generation, SealedAt: seg.SealedAt}
		a.mu.Lock()
		o, ok := a.usable[segmentID{rg.ID, seg.Root}]
		a.mu.Unlock()
		if !ok {
			res, err := a.sendToLeader(ctx, &order{Range: rg.ID, Index: index, Segment: &entry})
			if err != nil {
				return nil, err
			}
			o = res.Objects[0]
			a.mu.Lock()
			a.usable[segmentID{rg.ID, seg.Root}] = o
			a.mu.Unlock()
		}
		objects[i] = archive.Object{RestoredSegment: entry, Index: o.Index, Nonce: o.Nonce, Size: o.Size}
	}
	return objects, nil
}

// collect builds the point of a state, and uploads what it lacks.
func (a *attempt) collect(ctx context.Context, st *fsm.State) (err error) {
	if a.point, err = a.metadata(st); err != nil {
		return err
	}
	ranges := maps.Collect(a.point.Ranges())
	err = forEach(ctx, slices.Collect(st.Ranges()), func(ctx context.Context, rg *fsm.Range) error {
		return a.backUp(ctx, st, rg, ranges[rg.ID])
	})
	a.point.Contents = slices.DeleteFunc(a.point.Contents, func(t archive.Topic) bool {
		return a.Machine.State().Deleted(t.ID)
	})
	return err
}

// metadata returns the point of a state, without its records.
func (a *attempt) metadata(st *fsm.State) (*archive.Point, error) {
	access := st.Access()
	p := &archive.Point{
		Cluster: a.cluster(), Point: st.Backups().Open, NextProducerID: st.NextProducerID(),
		GroupConfigs: maps.Collect(st.GroupConfigs()), Quotas: slices.Collect(st.ClientQuotas()),
		ACLs: slices.Collect(access.ACLs().All()), ACLMode: access.Mode(), Loan: archive.LoanOf(st.Restore()),
	}
	for t := range st.Topics() {
		out := archive.Topic{ID: t.ID, Name: t.Name, Config: t.Config, Ranges: make([]archive.Range, t.Ranges)}
		for rg := range st.RangesOfTopic(t.ID) {
			out.Factor = max(out.Factor, rg.Factor)
			out.Ranges[rg.ID.Index].Due = slices.Collect(st.DueMarkers(rg.ID))
		}
		for group, o := range st.OffsetsOf(t.ID) {
			r := &out.Ranges[o.Range.Index]
			r.Offsets = append(r.Offsets, fsm.RestoredOffset{Group: group, Offset: o.Offset, LeaderEpoch: o.LeaderEpoch,
				Metadata: o.Metadata})
		}
		p.Contents = append(p.Contents, out)
	}
	users := slices.Collect(access.Users())
	for _, u := range users {
		p.Users = append(p.Users, u.Name)
	}
	if a.Key == nil || len(users) == 0 {
		return p, nil
	}
	return p, p.SealUsers(a.Key, users)
}

// errOvertaken ends an attempt. The range may have lost records of the point in favour of later ones.
var errOvertaken = errors.New("the range was compacted or recovered during the backup")

// backUp adds the records of one range to out. If the range stays unavailable, out becomes a stale copy.
func (a *attempt) backUp(ctx context.Context, st *fsm.State, rg *fsm.Range, out *archive.Range) error {
	var failing time.Time
	for view := st; ; {
		err := a.tryRange(ctx, view, rg, out)
		if err == nil || errors.Is(err, errStore) || ctx.Err() != nil {
			return err
		} else if errors.Is(err, errOvertaken) {
			return fmt.Errorf("range %s: %w", st.RangeName(rg.ID), err)
		}
		if failing.IsZero() {
			failing = time.Now()
		}
		gone := errors.Is(err, errGone)
		if time.Since(failing) > patience || a.impatient.Load() && !gone {
			a.impatient.Store(true)
			a.Log.Warn("a range is missing from the backup", "range", st.RangeName(rg.ID), "error", err)
			*out = a.staleCopy(st, rg, err)
			return nil
		}
		_ = wait.Sleep(ctx, 100*time.Millisecond) // the next try checks ctx
		now := a.Machine.State()
		if _, exists := now.Range(rg.ID); !exists {
			return nil // collect drops the topic
		} else if gone {
			view = now
		}
	}
}

// staleCopy returns the range as the last point has it. Without that, it has only its tier.
func (a *attempt) staleCopy(st *fsm.State, rg *fsm.Range, cause error) (out archive.Range) {
	if old := a.previous[rg.ID]; old != nil &&
		!slices.ContainsFunc(old.Objects, func(o archive.Object) bool { return !a.exists(rg.ID, o) }) {
		out = *old
	} else if rg.Tiered() {
		out.SetTier(st, rg)
		// For readers, a gap means that the markers after the tier are lost.
		out.LogStart, out.Epochs = rg.LogStart+1, epochsUpTo(rg.Epochs, nil, rg.LogStart)
	}
	out.Stale = fsm.Clip(cause.Error())
	return out
}

// tryRange uploads a range. rg is from the point's state. view is that state, or a later one if the log no longer has
// all its segments. That is as good: a running pass has planned only with the point's catalogue, and no other starts.
func (a *attempt) tryRange(ctx context.Context, view *fsm.State, rg *fsm.Range, out *archive.Range) error {
	seen, _ := view.Range(rg.ID)
	if seen.Compaction.End > rg.CatalogueEnd || seen.Floor < rg.Floor {
		return errOvertaken
	}
	sealed, err := a.uploadSealed(ctx, view, rg, a.point.Index)
	if err != nil {
		return err
	}
	cut := &cutOrder{From: max(rg.CatalogueEnd, seen.LogStart), Sealed: len(sealed) > 0, Floor: rg.Floor, Due: out.Due}
	if old := a.previous[rg.ID]; old != nil {
		for _, o := range old.Objects {
			if o.SliceEpoch != vtop.NoEpoch && a.exists(rg.ID, o) {
				cut.Slices = append(cut.Slices, o)
			}
		}
	}
	res, err := a.sendToLeader(ctx, &order{Range: rg.ID, Index: a.point.Index, Cut: cut})
	if err != nil {
		return err
	}
	for _, slice := range res.Objects {
		slice.SealedAt = a.point.At
		sealed = append(sealed, slice)
	}
	out.LogStart, out.Objects, out.Progress = seen.LogStart, sealed, seen.Compaction.Progress
	out.SetTier(view, seen)
	out.Epochs = epochsUpTo(rg.Epochs, res.Epochs, res.End).Trim(out.Start())
	return nil
}

// epochsUpTo continues a table with the newer entries of a later one, up to the entry that owns the offset end.
func epochsUpTo(table, later vtop.EpochTable, end vtop.Offset) vtop.EpochTable {
	for _, e := range later {
		if longer, err := table.With(e.Epoch, e.Start); err == nil {
			table = longer
		}
	}
	return slices.DeleteFunc(slices.Clone(table), func(e vtop.EpochStart) bool { return e.Start > end })
}

// finish writes the point, and deletes the topics that have waited for it.
func (a *attempt) finish(ctx context.Context, st *fsm.State) error {
	p := a.point
	var deleted []vtop.TopicID
	for _, t := range p.Contents {
		stale := p.Stale
		for i := range t.Ranges {
			if p.Bytes += t.Ranges[i].Bytes() + t.Ranges[i].TieredBytes(); t.Ranges[i].Stale != "" {
				p.Stale++
			}
		}
		if st.Deleting(t.ID) && p.Stale == stale && len(deleted) < fsm.MaxPointDeletions {
			deleted, p.Deleted = append(deleted, t.ID), append(p.Deleted, t.Name)
		}
	}
	p.Topics = int32(len(p.Contents))
	if _, err := p.CheckSizes(ctx, a.store); archive.Lost(err) {
		return fmt.Errorf("node %s does not see an upload; do all nodes have the same store? %w", a.Self, err)
	} else if err != nil {
		return storeFailed(err)
	}
	if err := archive.WritePoint(ctx, a.store, p); err != nil {
		return storeFailed(err)
	}
	if _, err := a.Propose(ctx, &fsm.EndPoint{Point: p.Point}); err != nil {
		return fmt.Errorf("finish the point: %w", err)
	}
	a.Log.Info("took a backup", "point", p.Key().Name(), "topics", p.Topics, "bytes", p.Bytes)
	for _, id := range deleted {
		if _, err := a.Propose(ctx, &fsm.DeleteTopic{ID: id, At: a.Clock.Now().UnixMilli()}); err != nil {
			return fmt.Errorf("delete a topic after its last backup: %w", err)
		}
	}
	return nil
}
