package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/wait"
)

// commitTime limits the wait for a majority. Meanwhile, the disks are checked every spaceCheck.
const commitTime, spaceCheck = 10 * time.Second, 500 * time.Millisecond

// cutOrder asks for the records of a range above its catalogue, up to the point's cut. The offsets and decisions are
// those of the point's metadata.
type cutOrder struct {
	// From is the end of the catalogue if Sealed is true, and otherwise the log start.
	From   vtop.Offset     `cbor:"1,keyasint,omitempty"`
	Sealed bool            `cbor:"2,keyasint,omitempty"`
	Floor  vtop.Offset     `cbor:"3,keyasint,omitempty"`
	Due    []fsm.DueMarker `cbor:"4,keyasint,omitempty"`
	// Slices are those of the previous point that the store still has, or those of an earlier result for this point.
	Slices []archive.Object `cbor:"5,keyasint,omitempty"`
	// Epoch is the range's last epoch. End is that of an earlier result for this point, or 0.
	Epoch vtop.Epoch  `cbor:"6,keyasint,omitempty"`
	End   vtop.Offset `cbor:"7,keyasint,omitempty"`
}

// endsAt reports whether a batch is the commit marker of a transaction that was decided after the point began. The
// marker of an earlier decision is below the floor, or still due. If a recovery has lost the decision, the marker is
// of an earlier epoch.
func (c *cutOrder) endsAt(b batch.Batch) bool {
	if !b.IsControl() || b.BaseOffset() < c.Floor || b.Epoch() < c.Epoch {
		return false
	}
	m := b.Marker()
	return m.Commit && !slices.ContainsFunc(c.Due, func(due fsm.DueMarker) bool {
		return due.ProducerID == m.ProducerID && fsm.MarkerNumber(due.Number) == m.Number
	})
}

// reusable returns the slices that continue the catalogue, and are still part of the range's history (I5).
func (c *cutOrder) reusable(epochs vtop.EpochTable, end vtop.Offset) []archive.Object {
	chain, next := c.Slices, c.From
	for len(chain) > 0 && chain[0].End <= c.From {
		chain = chain[1:]
	}
	for i, slice := range chain {
		follows := slice.Base == next || i == 0 && !c.Sealed && slice.Base < next
		if !follows || !inHistory(slice, epochs, end) {
			return chain[:i:i]
		}
		next = slice.End
	}
	return slices.Clip(chain)
}

// inHistory reports whether a log with some epochs and an end has the last record of a slice, and so all before it.
func inHistory(slice archive.Object, epochs vtop.EpochTable, end vtop.Offset) bool {
	owner, _ := epochs.At(slice.End - 1)
	return owner == slice.SliceEpoch && slice.End <= end
}

// cut uploads the records that the point needs in addition to the catalogue.
func (u *uploader) cut(ctx context.Context, o *order, res *result) error {
	c, err := u.newSlicer(ctx, o)
	if err != nil {
		return err
	}
	if c.continueAfter(slices.Clone(o.Cut.reusable(c.epochs, c.end))); c.next < c.end {
		err = c.run(ctx)
	}
	res.Slices, res.End, res.Epochs = c.slices(), c.end, c.epochs
	return err
}

// newSlicer waits until the range's log is committed up to its present end.
func (u *uploader) newSlicer(ctx context.Context, o *order) (*slicer, error) {
	rg, ok := u.Machine.State().Range(o.Range)
	if !ok || !rg.Started {
		return nil, errNoLeader
	}
	log, end, err := u.committedEnd(ctx, rg)
	if err != nil {
		return nil, err
	}
	if o.Cut.End > 0 { // otherwise the tries would chase the producers, and retention would chase the tries
		end = min(end, o.Cut.End)
	}
	return &slicer{uploader: u, order: o, log: log, epochs: rg.Epochs, gaps: rg.AllGaps(), next: o.Cut.From,
		end: end}, nil
}

// committedEnd returns the end of the log that this node leads in rg's epoch, once it is committed. rg is not older
// than the point's state, so the log has every record that was acknowledged before that.
func (u *uploader) committedEnd(ctx context.Context, rg *fsm.Range) (*storage.Log, vtop.Offset, error) {
	if _, err := u.Engine.EndOffset(rg.ID, rg.Lease.Epoch); err != nil {
		return nil, 0, err
	}
	log, err := u.logOf(rg.ID)
	if err != nil {
		return nil, 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, commitTime)
	defer cancel()
	end, moved := log.End(), wait.NewSignal()
	defer u.Engine.Watch([]vtop.Range{rg.ID}, moved)()
	for {
		if committed, err := u.Engine.EndOffset(rg.ID, rg.Lease.Epoch); err != nil || committed.Offset >= end {
			return log, end, err
		}
		if u.Engine.Pressure.AwaitsSpace(rg.ID) { // tiering frees the disks only after this point
			return nil, 0, fmt.Errorf("full disks keep a majority from storing offset %d", end-1)
		}
		if !moved.WaitAtMost(ctx, spaceCheck) && ctx.Err() != nil {
			return nil, 0, fmt.Errorf("no majority has offset %d", end-1)
		}
	}
}
