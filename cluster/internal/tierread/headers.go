package tierread

import (
	"container/list"
	"fmt"
	"io"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/producers"
)

const (
	// maxLoading limits the headers that are on their way (I13).
	maxLoading = 256
	// What a header costs in memory: for itself, for each chunk, and for each span.
	headerCost, chunkCost, spanCost = 1024, 56, 64
)

// header is what readers need to know of a segment. Only loadHeader writes it, and sets at last.
type header struct {
	id    segmentID
	place *list.Element
	// at is when the download ended, or zero.
	at  time.Time
	err error
	layout
}

// layout is the content of a header.
type layout struct {
	// manifest always has an index, and no producers.
	manifest *manifest.Manifest
	// aborts end in the segment. open has the spans that are open at its end, oldest first.
	aborts []producers.Abort
	open   []vtop.AbortedSpan
}

func (l layout) cost() int64 {
	if l.manifest == nil {
		return headerCost
	}
	return int64(headerCost + chunkCost*len(l.manifest.Chunks) + spanCost*(len(l.aborts)+len(l.open)))
}

// headerLimit returns how many bytes the cached headers may take: a quarter of what the chunks may (I13).
func (r *Reader) headerLimit() int64 { return int64(r.chunkLimit()) * chunkSize / 4 }

// layoutLocked returns the layout of a segment, or starts its download and returns errLoading.
func (r *Reader) layoutLocked(seg *fsm.TieredSegment) (layout, error) {
	h := r.headers[idOf(seg)]
	if h != nil && h.err != nil && time.Since(h.at) > failurePause {
		r.dropHeaderLocked(h)
		h = nil
	}
	switch {
	case h != nil && !h.at.IsZero():
		r.recent.MoveToFront(h.place)
		return h.layout, h.err
	case h != nil:
	case r.loading >= maxLoading:
		r.waiting[seg.Range] = struct{}{}
	default:
		h = &header{id: idOf(seg)}
		if r.Go(func() { r.loadHeader(seg, h) }) {
			r.headers[h.id] = h
			r.loading++
		}
	}
	return layout{}, errLoading
}

func (r *Reader) layoutOf(seg *fsm.TieredSegment) (layout, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.layoutLocked(seg)
}

func (r *Reader) dropHeaderLocked(h *header) {
	delete(r.headers, h.id)
	r.recent.Remove(h.place)
	r.headerBytes -= h.cost()
}

func (r *Reader) loadHeader(seg *fsm.TieredSegment, h *header) {
	l, err := r.readLayout(seg, seg.Size-seg.Bytes)
	if err == nil && l.manifest.Index == nil { // sealed before feature level 3
		l, err = r.readLayout(seg, seg.Size)
	}
	r.mu.Lock()
	defer r.unlockAndWake(seg.Range)
	h.layout, h.err, h.at, h.place = l, err, time.Now(), r.recent.PushFront(h)
	r.loading, r.headerBytes = r.loading-1, r.headerBytes+h.cost()
	for r.headerBytes > r.headerLimit() && r.recent.Len() > 1 {
		r.dropHeaderLocked(r.recent.Back().Value.(*header))
	}
}

// readLayout reads the first bytes of an object. If those are all, it computes the index.
func (r *Reader) readLayout(seg *fsm.TieredSegment, length int64) (l layout, _ error) {
	err := r.download(seg, 0, length, func(body io.ReadCloser, key string) error {
		object, err := archive.NewReader(body, key, archive.ObjectOf(&seg.StoredSegment))
		if err != nil {
			return err
		}
		m := object.Manifest
		state, aborts, err := producers.DecodeWith(r.Limits, m.Producers)
		if err != nil {
			return fmt.Errorf("object %s: %w: %w", key, vtop.ErrDamaged, err)
		}
		l, m.Producers = layout{manifest: m, aborts: aborts}, nil
		for _, p := range state.OpenSpans() {
			l.open = append(l.open, vtop.AbortedSpan{ProducerID: p.ID, First: p.First, Marker: m.End})
		}
		if length == seg.Size {
			m.Index, err = object.Index(func(int) error { return nil })
		}
		return err
	})
	return l, err
}
