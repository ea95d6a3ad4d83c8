package storage

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/producers"
)

// needProducers sets r.producers to the state at r.end, where the next segment begins. It loads the nearest valid
// snapshot at or below that offset and replays the log from there (D5). A snapshot is valid only for the range and
// offset recorded in it.
func (r *recovery) needProducers() error {
	if r.producers != nil {
		return nil
	}
	from, gone := len(r.segs), ""
	var state *producers.Table
	for ; state == nil; from-- {
		at := r.end
		if from < len(r.segs) {
			at = r.segs[from].base
		}
		var err error
		if state, r.aborts, err = r.savedProducers(at); err != nil {
			return err
		}
		if state != nil {
			break
		}
		if from == 0 || r.segs[from-1].hole != "" || r.segs[from-1].generation > 0 {
			gone = fmt.Sprintf("the producer state at offset %d is missing and cannot be rebuilt from the log", at)
			state = producers.New(r.log.store.opt.producers())
			break
		}
	}
	for _, s := range r.segs[from:] {
		if gone != "" && r.improvised == nil {
			break
		}
		damage, err := r.replay(s, state)
		if err != nil {
			return err
		}
		gone = cmp.Or(gone, damage)
	}
	switch {
	case gone != "" && r.improvised == nil:
		r.lost = gone
		return nil
	case gone != "":
		r.improvised[r.end] = state.EncodeWith(r.aborts)
	}
	r.producers = state
	return nil
}

// keepClosed ensures that the last recovered segment, if unsealed, can be sealed later. Sealing needs the producer
// state at the segment's end. If the segment has lost its manifest, that state may be gone too, so keepClosed rebuilds
// and saves it.
func (r *recovery) keepClosed() error {
	if !r.segs.endsIn(SegmentClosed) {
		return nil
	}
	if err := r.needProducers(); err != nil || r.lost != "" {
		return err
	}
	r.keepSnapshot()
	return nil
}

// keepSnapshot rewrites the snapshot at r.end if it is missing or wrong. It is needed to seal the segment that ends
// there. If the write fails, the next start tries again.
func (r *recovery) keepSnapshot() {
	l := r.log
	if r.end == 0 {
		return
	}
	state := r.producers.EncodeWith(r.aborts)
	if have, err := l.readSnapshot(r.end); err == nil &&
		(bytes.Equal(have, state) || len(have) == 0 && r.producers.Len() == 0) {
		return
	}
	l.log.Warn("producer snapshot is missing or does not match the log; rewriting it", "offset", r.end)
	if err := l.writeSnapshot(r.end, state); err != nil {
		l.log.Warn("failed to write a producer snapshot", "offset", r.end, "error", err)
	}
}

// savedProducers returns the producer state at an offset, from the manifest of the segment that ends there or from a
// snapshot. It returns nil if neither is valid.
func (r *recovery) savedProducers(at vtop.Offset) (*producers.Table, []producers.Abort, error) {
	l := r.log
	if at == 0 {
		return producers.New(l.store.opt.producers()), nil, nil
	}
	for _, m := range r.sealed {
		if m.End == at {
			if t, aborts, err := producers.DecodeWith(l.store.opt.producers(), m.Producers); err == nil {
				return t, aborts, nil
			}
		}
	}
	if !r.snapshots[at] {
		return nil, nil, nil
	}
	var t *producers.Table
	var aborts []producers.Abort
	state, err := l.readSnapshot(at)
	if err == nil {
		t, aborts, err = producers.DecodeWith(l.store.opt.producers(), state)
	}
	if errors.Is(err, vtop.ErrDamaged) {
		l.log.Warn("producer snapshot is damaged; rebuilding the state from the log", "offset", at, "error", err)
		return nil, nil, nil
	}
	return t, aborts, err
}

// replay adds the batches of a segment to a producer state. damage says why it has stopped early, or is empty.
func (r *recovery) replay(s *segment, state *producers.Table) (damage string, err error) {
	f, err := r.log.store.fs.Open(s.path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	r.aborts = nil
	_, err = manifest.Walk(f, s.size, s.base, func(_ int64, b batch.Batch) error {
		if abort, ok := state.Apply(b); ok {
			r.aborts = append(r.aborts, abort)
		}
		return nil
	})
	if errors.Is(err, vtop.ErrDamaged) {
		if s.state == SegmentSealed {
			s.hole = err.Error()
		}
		return fmt.Sprintf("the producer state at offset %d cannot be rebuilt: segment %d: %v", r.end, s.base, err), nil
	}
	return "", err
}
