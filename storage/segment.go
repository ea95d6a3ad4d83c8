package storage

import (
	"sort"
	"sync/atomic"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/producers"
)

// segment is one file of batches. Unless noted otherwise, the log's mu guards its fields.
type segment struct {
	// base, generation and path are set once.
	generation uint32
	base       vtop.Offset
	path       string

	end  vtop.Offset
	size int64
	// durable is the number of bytes that survive a power cut. For an unsealed segment, synced is the number of
	// bytes that were synced in the file itself. The rest of size is in the write buffer.
	durable, synced int64
	// allocated is the size to which the file is known to be able to grow on a full disk.
	allocated int64
	state     SegmentState
	// root is set when the segment is sealed.
	root [32]byte
	// manifestSize is the size of the manifest when CheckSealedFiles last read it, or 0.
	manifestSize int64
	// hole says why a sealed segment is not served.
	hole string
	// finished is true once the flusher has synced the closed segment and trimmed its file.
	finished bool
	// exists is true once the file has been created. While the flusher runs, only the flusher uses it.
	exists bool
	// truncated is true once the flusher has found the file shorter than synced. Its next write hides that.
	truncated atomic.Bool
	// sealing is true while the manifest is being written. The segment must not be reopened then.
	sealing bool
	// gone is true once the segment is no longer part of the log. A reader that still has it must not report damage.
	gone bool
	// snapshot is the encoded producer state at end. It is kept from closing until the flusher has written it.
	snapshot []byte
	// aborts has the spans whose abort marker is in the segment. A sealed segment has them in its manifest instead:
	// sealedAborts is their number, and firstAborted their lowest offset.
	aborts       packedAborts
	sealedAborts int
	firstAborted vtop.Offset
	// firstOpen is the first offset of the spans that are open at end, or producers.NoSpan. It is not set for the tail,
	// and a hole may not know it.
	firstOpen vtop.Offset
	// index is set for the tail and for closed segments. A sealed segment's index is cached in its handle.
	index *index
	// checkpointed is the number of bytes that the last checkpoint describes. skipped is the number of bytes that
	// recovery did not read because of a checkpoint, until verifySkipped reads them.
	checkpointed, skipped int64

	// fileCache.mu guards handle and retired. A retired segment never gets a cached handle again.
	handle  *handle
	retired bool
}

func (l *Log) newSegment(base vtop.Offset) *segment {
	return &segment{base: base, end: base, path: l.path(base, layout.Log), index: newIndex(l.store.opt.IndexBytes)}
}

// newSealed returns the segment that a manifest describes.
func (d *replicaDir) newSealed(m *manifest.Manifest) *segment {
	spans := producers.Summarize(m.Producers)
	return &segment{
		base: m.Base, generation: m.Generation, path: d.file(m.Name(), layout.Log), end: m.End, size: m.Size,
		durable: m.Size, root: m.Root, state: SegmentSealed, finished: true, exists: true,
		sealedAborts: spans.Aborts, firstAborted: producers.FirstAborted(m.Producers), firstOpen: spans.FirstOpen,
	}
}

// newHole returns a placeholder for sealed records that cannot be served.
func (l *Log) newHole(base, end vtop.Offset, reason string) *segment {
	s := l.newSegment(base)
	s.end, s.state, s.hole, s.finished = end, SegmentSealed, reason, true
	return s
}

func (s *segment) name() manifest.Name { return manifest.Name{Base: s.base, Generation: s.generation} }

// track adds the segment's next batch to the producer state, and keeps the span that it aborts.
func (s *segment) track(state *producers.Table, b batch.Batch) {
	if abort, ok := state.Apply(b); ok {
		s.aborts.add(abort)
	}
}

// sealAborts drops the aborts from memory, once the manifest has them.
func (s *segment) sealAborts() {
	s.firstAborted = producers.NoSpan
	for a := range s.aborts.from(s.base) {
		s.firstAborted = min(s.firstAborted, a.First)
	}
	s.aborts, s.sealedAborts = packedAborts{}, s.aborts.count
}

// segments lists the segments of a log in order, without gaps.
type segments []*segment

// base returns the base offset of the first segment.
func (segs segments) base() vtop.Offset { return segs[0].base }

func (segs segments) tail() *segment { return segs[len(segs)-1] }

// endsIn reports whether the last segment has the given state. It returns false for an empty list.
func (segs segments) endsIn(state SegmentState) bool {
	return len(segs) > 0 && segs.tail().state == state
}

// index returns the position of the segment that contains offset o. The log end maps to the tail, and an offset below
// the first base to the first segment.
func (segs segments) index(o vtop.Offset) int {
	return sort.Search(len(segs)-1, func(i int) bool { return segs[i+1].base > o })
}

// at returns the segment that contains offset o: see index.
func (segs segments) at(o vtop.Offset) *segment { return segs[segs.index(o)] }

// unsealed returns the segments after the last sealed one. They always include a log's tail.
func (segs segments) unsealed() segments {
	i := len(segs)
	for i > 0 && segs[i-1].state != SegmentSealed {
		i--
	}
	return segs[i:]
}

// bytes returns the total size.
func (segs segments) bytes() (total int64) {
	for _, s := range segs {
		total += s.size
	}
	return total
}

// markGone records that the segments are no longer part of the log.
func (segs segments) markGone() {
	for _, s := range segs {
		s.gone = true
	}
}

// Segments lists the segments in order.
func (l *Log) Segments() []SegmentInfo {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make([]SegmentInfo, 0, len(l.segs))
	for _, s := range l.segs {
		out = append(out, s.info())
	}
	return out
}

func (s *segment) info() SegmentInfo {
	return SegmentInfo{Base: s.base, End: s.end, Bytes: s.size, State: s.state, Root: s.root, Hole: s.hole,
		Generation: s.generation}
}
