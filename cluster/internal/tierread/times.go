package tierread

import (
	"sort"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
)

// OffsetForTime finds the first tiered record of a range whose timestamp is at least ts. It waits for the store. The
// metadata names the segment, and that segment's index the chunk. Errors wrap vtop.ErrStorage.
func (r *Reader) OffsetForTime(st *fsm.State, rg *fsm.Range, ts int64) (at vtop.TimeOffset, found bool, err error) {
	for seg := range st.TieredFrom(rg.ID, 0) {
		if seg.MaxTime < ts {
			continue
		}
		if at, found, err = r.search(st, seg, rg.Start(), ts); err != nil {
			return at, false, failed(st, seg, err)
		} else if found {
			break
		}
	}
	return at, found, nil
}

func (r *Reader) search(st *fsm.State, seg *fsm.TieredSegment, from vtop.Offset,
	ts int64) (at vtop.TimeOffset, found bool, err error) {
	var l layout
	if err := r.await(func() (err error) { l, err = r.layoutOf(seg); return err }); err != nil {
		return at, false, err
	}
	index := l.manifest.Index
	first := sort.Search(len(index)-1, func(i int) bool { return index[i].MaxTime >= ts })
	for next := max(from, index[first].Offset); next < seg.End && !found && err == nil; {
		err = r.await(func() error {
			defer r.BeginSearch()()
			batches, err := r.read(st, seg, vtop.FetchSpec{Offset: next, MaxBytes: chunkSize, AtLeastOne: true}, seg.End, nil)
			for rest := batch.Batch(batches); len(rest) > 0 && !found && err == nil; rest = rest[rest.Size():] {
				if next = rest.LastOffset() + 1; rest.MaxTimestamp() >= ts {
					at, found, err = rest[:rest.Size()].Find(from, ts)
				}
			}
			return err
		})
	}
	return at, found, err
}

// BeginSearch waits until one more search may hold records in memory, because many tiered ranges are searched at a
// time. The caller must not wait for the store before it calls end.
func (r *Reader) BeginSearch() (end func()) {
	r.searches <- struct{}{}
	return func() { <-r.searches }
}

// MaxTime returns the latest timestamp in the tiered segments of a range, or 0.
func MaxTime(st *fsm.State, id vtop.Range) (latest int64) {
	for seg := range st.TieredFrom(id, 0) {
		latest = max(latest, seg.MaxTime)
	}
	return latest
}
