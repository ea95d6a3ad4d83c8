package tierread

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
)

// Local is the replica that continues a tier.
type Local interface {
	// AbortedBetween is storage.Log.AbortedBetween.
	AbortedBetween(from, to vtop.Offset) ([]vtop.AbortedSpan, error)
}

// Fetch appends batches of a tiered segment to dst, from the one that has spec.Offset, and below limit. Without
// spec.Wait, it returns nothing while the store has not answered.
//
// Errors wrap vtop.ErrStorage, or are those of local.
func (r *Reader) Fetch(st *fsm.State, seg *fsm.TieredSegment, local Local, spec vtop.FetchSpec, limit vtop.Offset,
	dst []byte) (out []byte, aborted []vtop.AbortedSpan, err error) {
	if spec.MaxBytes <= 0 && !spec.AtLeastOne || spec.Offset >= limit {
		return dst, nil, nil
	}
	try := func() (err error) {
		if out, err = r.read(st, seg, spec, limit, dst); err == nil && spec.Committed {
			aborted, err = r.aborted(st, seg, local, out[len(dst):])
		}
		return err
	}
	if spec.Wait {
		err = r.await(try)
	} else if err = try(); errors.Is(err, errLoading) {
		return dst, nil, nil
	}
	if err != nil {
		return dst, nil, failed(st, seg, err)
	}
	return out, aborted, nil
}

// failed converts an error for a client, who must try again and never skip the records.
func failed(st *fsm.State, seg *fsm.TieredSegment, err error) error {
	if errors.Is(err, vtop.ErrNotReady) {
		return err
	}
	return fmt.Errorf("%w: range %s, tiered offsets %d to %d: %v", vtop.ErrStorage, st.RangeName(seg.Range), seg.Base,
		seg.End-1, err)
}

func (r *Reader) read(st *fsm.State, seg *fsm.TieredSegment, spec vtop.FetchSpec, limit vtop.Offset,
	dst []byte) ([]byte, error) {
	spec.Offset = max(spec.Offset, seg.Base)
	w, err := r.open(st, seg, spec.Offset, spec.MaxBytes)
	if err != nil {
		return dst, err
	}
	begin, end := w.batches(spec, limit)
	defer r.close(w, end)
	return w.appendTo(slices.Grow(dst, int(end-begin)), begin, end), nil
}

// aborted returns the aborted spans that overlap batches of a segment. Their markers may be in later segments, also on
// the disk.
func (r *Reader) aborted(st *fsm.State, first *fsm.TieredSegment, local Local,
	batches []byte) (spans []vtop.AbortedSpan, _ error) {
	transactional, to := false, vtop.Offset(0)
	for rest := batch.Batch(batches); len(rest) > 0; rest = rest[rest.Size():] {
		transactional, to = transactional || rest.IsTransactional(), rest.LastOffset()+1
	}
	if !transactional {
		return nil, nil
	}
	from, next := batch.Batch(batches).BaseOffset(), first.Base
	var open []vtop.AbortedSpan
	for seg := range st.TieredFrom(first.Range, first.Base) {
		if seg.Base != next {
			break
		}
		l, err := r.layoutOf(seg)
		if err != nil {
			return nil, err
		}
		spans, next = l.appendAborts(spans, from, to), seg.End
		if open = l.open[:sort.Search(len(l.open), func(i int) bool { return l.open[i].First >= to })]; len(open) == 0 {
			break
		}
	}
	// Unless the disk continues, RecoverRange has given up the markers. Nothing says that those transactions committed.
	if rg, _ := st.Range(first.Range); len(open) > 0 && next == rg.LogStart {
		var err error
		if open, err = local.AbortedBetween(next, to); err != nil {
			return nil, err
		}
	}
	spans = append(spans, open...)
	slices.SortFunc(spans, func(a, b vtop.AbortedSpan) int { return cmp.Compare(a.First, b.First) })
	return spans, nil
}

// appendAborts appends the spans that end in the segment, and overlap the offsets from `from` to before `to`.
func (l layout) appendAborts(spans []vtop.AbortedSpan, from, to vtop.Offset) []vtop.AbortedSpan {
	for _, a := range l.aborts[sort.Search(len(l.aborts), func(i int) bool { return l.aborts[i].Marker >= from }):] {
		if a.First < to {
			spans = append(spans, a.AbortedSpan)
		}
		if a.Stable >= to {
			break
		}
	}
	return spans
}
