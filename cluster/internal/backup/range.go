package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/wait"
)

const (
	// patience is how long a point tries to read a range, before it becomes partial.
	patience = 15 * time.Second
	// leastTries are made in any case, because one try can upload for much longer before it fails.
	leastTries = 5
	tryPause   = 100 * time.Millisecond
)

// errOvertaken means that the range may have lost records of the point in favour of later ones.
var errOvertaken = errors.New("it was compacted or recovered during the backup")

// rangeBackup adds the records of one range to a point.
type rangeBackup struct {
	*attempt
	// st is the point's state, and rg the range in it.
	st  *fsm.State
	rg  *fsm.Range
	out *archive.Range
	// end is the log end that the first try has found.
	end vtop.Offset
	// slices are those that a try may use again: of the last point, and then also those of earlier tries.
	slices []archive.Object
	// packed is the range's result from a pack, or nil. It holds only for the point's state.
	packed *result
}

// run fills out. If the range stays unavailable, that becomes a stale copy.
func (b *rangeBackup) run(ctx context.Context) error {
	var tried time.Duration
	defer func() { b.slices, b.packed = nil, nil }() // frees their memory
	for view := b.st; ; {
		began := time.Now()
		err := b.rideOut(ctx, func() error { return b.try(ctx, view) })
		now := b.Machine.State()
		current, exists := now.Range(b.rg.ID)
		switch {
		case errors.Is(err, errStore), ctx.Err() != nil:
			return cmp.Or(err, ctx.Err())
		case exists && recoveredAfter(current, b.st.Index()):
			return b.giveUp(errOvertaken)
		case err == nil:
			return nil
		case !exists, errors.Is(err, errOvertaken):
			return b.giveUp(err)
		case tried > patience, b.impatient.Load() && errors.Is(err, errNoLeader):
			b.impatient.Store(true)
			return b.giveUp(err)
		case errors.Is(err, errGone):
			seen, _ := view.Range(b.rg.ID)
			if view = now; current.LogStart > seen.LogStart {
				continue // that is progress too: less is left to upload
			}
		}
		_ = wait.Sleep(ctx, tryPause) // the next try checks ctx
		if tried += min(time.Since(began), patience/leastTries); b.impatient.Load() {
			tried += patience / leastTries
		}
	}
}

// giveUp makes the range stale. The attempt continues with the others, so it returns nil.
func (b *rangeBackup) giveUp(cause error) error {
	cutOver := b.out.CutOver
	*b.out = b.stock.lastCopy(b.rg.ID)
	if sealed := b.sealedCopy(); sealed.End() > sealedEnd(b.out) {
		sealed.Offsets = b.out.Offsets
		*b.out = sealed
	}
	b.out.Stale, b.out.Shares, b.out.CutOver = textOf(cause), b.staleShares(b.out.Shares), cutOver
	return nil
}

// staleShares returns the progress of the share groups in a stale range. A group keeps what belongs to the old records,
// because a recovery may have given their offsets to others. No group may be missing: it would begin at the end.
func (b *rangeBackup) staleShares(old []archive.Share) (shares []archive.Share) {
	for p := range b.st.Shares().On(b.rg.ID) {
		s := archive.Share{Group: p.Group, Progress: p.Progress}
		if i, found := slices.BinarySearchFunc(old, p.Group,
			func(s archive.Share, group string) int { return cmp.Compare(s.Group, group) }); found {
			s = old[i]
		}
		shares = append(shares, s)
	}
	return shares
}

// sealedEnd returns the end of a range without its slices.
func sealedEnd(r *archive.Range) vtop.Offset {
	if i := slices.IndexFunc(r.Objects, archive.Object.IsSlice); i >= 0 {
		return max(r.Objects[i].Base, r.LogStart)
	}
	return r.End()
}

// sealedCopy returns a range of a tiered topic up to its first segment that the store lacks; of others, nothing.
// Full disks can keep a range from being read, and only segments in a point can leave them. The copy has no due
// markers, because they may be for later transactions than those that it ends with.
func (b *rangeBackup) sealedCopy() (r archive.Range) {
	topic, _ := b.st.Topic(b.rg.ID.Topic)
	if !b.rg.Tiered() && !topicconfig.ParseTiering(topic.Settings()).Moves() {
		return r
	}
	r.SetStart(b.st, b.rg)
	for seg := range b.st.Catalogue(b.rg.ID) {
		o, stored := b.stock.object(b.rg, seg)
		if !stored {
			break
		}
		r.Objects = append(r.Objects, o)
	}
	r.Epochs, r.Gaps = epochsUpTo(b.rg.Epochs, nil, r.End()), b.rg.Gaps
	return r
}

// try uploads the range. view is the point's state, or a later one if the log no longer has all its segments. That is
// as good while the point holds compaction back: a running pass has planned only with the point's catalogue.
func (b *rangeBackup) try(ctx context.Context, view *fsm.State) error {
	seen, _ := view.Range(b.rg.ID)
	held := view.Backups().HoldsCompaction && view.Backups().Open.ID == b.id
	beyond := seen.Compaction.End > max(b.rg.CatalogueEnd, b.rg.Compaction.End)
	if beyond || seen.Compaction.Rounds != b.rg.Compaction.Rounds && !held {
		return errOvertaken
	}
	objects, err := b.uploadSealed(ctx, view, seen, b.rg.CatalogueEnd)
	if err != nil {
		return err
	}
	res := b.packed
	if res == nil || view != b.st {
		res, err = b.sendToLeader(ctx, &order{Range: b.rg.ID, Index: b.st.Index(), Anchor: b.anchor,
			Cut: b.cutOrder(seen, len(objects) > 0)})
	}
	if failed, ok := errors.AsType[nodeError](err); ok {
		if b.end = cmp.Or(failed.End, b.end); failed.Store && len(failed.Slices) > 0 {
			b.slices = failed.Slices
		}
	}
	if err != nil {
		return err
	}
	objects = slices.Grow(objects, len(res.Slices))
	for _, slice := range res.Slices {
		if slice.SealedAt == 0 {
			slice.SealedAt = b.st.Backups().Open.At
			b.noteUpload(res.node, b.rg.ID, slice)
		}
		objects = append(objects, slice)
	}
	b.out.SetStart(view, seen)
	b.out.Objects, b.out.Progress = objects, seen.Compaction.Progress
	b.out.Epochs = epochsUpTo(b.rg.Epochs, res.Epochs, b.out.End()).Trim(seen.Start())
	return nil
}

// cutOrder asks for the records above the catalogue. seen is the range in the state of the try.
func (b *rangeBackup) cutOrder(seen *fsm.Range, sealed bool) *cutOrder {
	return &cutOrder{From: max(b.rg.CatalogueEnd, seen.LogStart), Sealed: sealed, Floor: b.rg.Floor, Due: b.out.Due,
		Slices: b.slices, Epoch: b.rg.LastEpoch, End: b.end}
}

// uploadSealed returns the objects of the segments that st lists for its range rg, below end.
func (a *attempt) uploadSealed(ctx context.Context, st *fsm.State, rg *fsm.Range,
	end vtop.Offset) ([]archive.Object, error) {
	segments := st.SegmentsIn(rg.ID, 0, end)
	objects := make([]archive.Object, len(segments))
	var missing []*archive.Object
	for i, seg := range segments {
		var stored bool
		if objects[i], stored = a.stock.object(rg, seg); !stored {
			missing = append(missing, &objects[i])
		}
	}
	var gone atomic.Pointer[error]
	err := parallel.Each(ctx, missing, largeUploads, func(ctx context.Context, o *archive.Object) error {
		res, err := a.sendToLeader(ctx, &order{Range: rg.ID, Index: st.Index(), Anchor: a.anchor, Segment: o})
		if errors.Is(err, errGone) { // retention is ahead of the uploads, but the later segments are still needed
			gone.Store(&err)
			return nil
		} else if err != nil {
			return err
		}
		*o = res.Segment
		a.stock.add(segmentID{rg.ID, o.Root}, upload{o.Index, o.Nonce, o.Size})
		a.noteUpload(res.node, rg.ID, *o)
		a.waiting.Add(-o.Bytes)
		return nil
	})
	if err == nil && gone.Load() != nil {
		err = *gone.Load()
	}
	return objects, err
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
