package aside

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/manifest"
)

// likeness is the result of comparing a segment with this node's present replica of its range.
type likeness int

const (
	// notYet: that replica does not have all offsets yet.
	notYet likeness = iota
	same
	different
	// incomparable: the node has no such replica, or the offsets were compacted or tiered.
	incomparable
)

// compareBytes is the size of one read from the present replica.
const compareBytes = 1 << 20

var errDifferent = errors.New("the batches differ")

// compare compares the records of a segment from the log start on with those of this node's voter.
func (s *Sweeper) compare(ctx context.Context, dir string, seg *segment, rg *fsm.Range) likeness {
	if seg.compared != notYet {
		return seg.compared
	}
	voter, votes := rg.VoterOn(s.cfg.Self)
	if seg.generation > 0 || rg.Tiered() && seg.base < rg.LogStart || !votes && !slices.Contains(rg.Target, s.cfg.Self) {
		return incomparable
	}
	log := s.cfg.Store.Get(rg.ID)
	if !votes || log == nil || log.ReplicaID() != voter.ID || min(log.Durable(), rg.Floor) < seg.end {
		return notYet
	}
	switch err := s.disk.matches(ctx, dir, seg, log, rg.LogStart); {
	case err == nil:
		seg.compared = same
	case errors.Is(err, errDifferent):
		seg.compared = different
	case errors.Is(err, storage.ErrCompacted), errors.As(err, new(*manifest.BadBatch)):
		seg.compared = incomparable
	}
	return seg.compared
}

// matches returns nil if the log has every batch of the segment that ends above start.
func (d disk) matches(ctx context.Context, dir string, seg *segment, log *storage.Log, start vtop.Offset) error {
	f, err := d.fs.Open(filepath.Join(dir, seg.file))
	if err != nil {
		return err
	}
	defer f.Close()
	var buf, present []byte
	_, err = manifest.Walk(f, seg.size, seg.base, func(_ int64, b batch.Batch) (err error) {
		if b.LastOffset() < start {
			return ctx.Err()
		}
		if len(present) == 0 {
			if buf, _, _, err = log.ReadPeer(b.BaseOffset(), compareBytes, log.Durable(), buf); err != nil {
				return err
			} else if present = buf; len(present) == 0 {
				return vtop.ErrNotReady
			}
		}
		var equal bool
		if present, equal = bytes.CutPrefix(present, b); !equal {
			return errDifferent
		}
		return ctx.Err()
	})
	return err
}
