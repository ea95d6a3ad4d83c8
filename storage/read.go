package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/manifest"
)

// Read returns complete batches of one segment, starting with the batch that contains the offset from. It returns as
// many as fit into maxBytes, but at least one, and none that extends beyond limit or the log end. It uses buf if that
// is large enough. next is the offset to continue from, and segBase is the segment's base offset. An empty result
// without an error means that there is nothing below limit yet.
//
// Errors: vtop.ErrOffsetOutOfRange if from is below the log start or above the log end; ErrDamaged for a corrupt
// batch, which is never returned (I9); ErrNotReady if the log was truncated during the read, so the caller should
// retry.
func (l *Log) Read(from vtop.Offset, maxBytes int, limit vtop.Offset,
	buf []byte) (batches []byte, next, segBase vtop.Offset, err error) {
	return l.read(readSpec{from: from, maxBytes: maxBytes, limit: limit}, buf)
}

// ReadAtMost is like Read, but returns nothing if the first batch is larger than maxBytes. It does not load that batch.
func (l *Log) ReadAtMost(from vtop.Offset, maxBytes int, limit vtop.Offset,
	buf []byte) (batches []byte, next, segBase vtop.Offset, err error) {
	return l.read(readSpec{from: from, maxBytes: maxBytes, limit: limit, atMost: true}, buf)
}

// ReadPeer is Read for replication. It also serves offsets below the log start while their segment exists, because a
// transfer begins at a batch and segment boundary, not at the log start (F4). It returns ErrCompacted for an offset
// in a compacted segment.
func (l *Log) ReadPeer(from vtop.Offset, maxBytes int, limit vtop.Offset,
	buf []byte) (batches []byte, next, segBase vtop.Offset, err error) {
	return l.read(readSpec{from: from, maxBytes: maxBytes, limit: limit, belowStart: true, peer: true}, buf)
}

// Loan keeps the batches that LendPeer has returned valid. The zero value holds nothing.
type Loan struct {
	pool  *chunkPool
	chunk *chunk
}

// Lent reports whether the batches are in the log's memory, and not in the caller's.
func (l Loan) Lent() bool { return l.chunk != nil }

// Return ends the loan. Call it exactly once.
func (l Loan) Return() {
	if l.Lent() {
		l.pool.release(l.chunk)
	}
}

// LendPeer is like ReadPeer, but does not copy batches that are in the write buffer. The caller must not change them,
// and must not use them after Loan.Return.
func (l *Log) LendPeer(from vtop.Offset, maxBytes int, limit vtop.Offset,
	buf []byte) (batches []byte, next, segBase vtop.Offset, loan Loan, err error) {
	spec := readSpec{from: from, maxBytes: maxBytes, limit: limit, belowStart: true, peer: true}
	return new(readPlan).run(l, spec, buf)
}

type readSpec struct {
	from, limit vtop.Offset
	maxBytes    int
	// belowStart allows offsets below the log start. peer refuses compacted segments.
	belowStart, peer bool
	// atMost applies maxBytes to the first batch too.
	atMost bool
}

// excludes reports whether atMost rules out a batch. b may be only its header.
func (s *readSpec) excludes(b batch.Batch) bool {
	return s.atMost && len(b) >= batch.HeaderSize && b.LastOffset() >= s.from && b.Size() > s.maxBytes
}

// readPlan is a snapshot of the log state that one read needs.
type readPlan struct {
	readSpec
	log    *Log
	seg    *segment
	sealed bool
	// chunk is set if the batches are in memory; the reader holds a reference to it. data and batches are a snapshot
	// of its contents.
	chunk   *chunk
	data    []byte
	batches batchEnds
	// rest is the offset at which the write buffer continues the chunk or the file, or 0.
	rest vtop.Offset
	// pos is the file position to start from, or -1 if the index must be consulted first. at is the offset of the
	// batch at pos, and exact is true if that is the requested batch. fileEnd is the end of the bytes to read there.
	pos, fileEnd int64
	at           vtop.Offset
	exact        bool
	runs         epochRuns
	generation   uint64
}

func (l *Log) read(spec readSpec, buf []byte) (batches []byte, next, segBase vtop.Offset, err error) {
	var plan readPlan
	batches, next, segBase, loan, err := plan.run(l, spec, buf)
	if loan.Lent() && len(batches) > 0 {
		batches = append(buf[:0], batches...)
	}
	loan.Return()
	for len(batches) > 0 && next == plan.rest && next < plan.limit && plan.advance(spec.maxBytes-len(batches)) {
		var more []byte
		more, next = plan.inChunk()
		batches = append(batches, more...)
		l.store.chunks.release(plan.chunk)
	}
	return batches, next, segBase, err
}

// advance moves the plan to the chunk at p.rest. It returns false if the write buffer no longer has that.
func (p *readPlan) advance(maxBytes int) bool {
	p.log.mu.Lock()
	defer p.log.mu.Unlock()
	p.from, p.maxBytes, p.atMost = p.rest, maxBytes, true
	return p.generation == p.log.generation && p.from < p.seg.end && p.findChunkLocked()
}

func (p *readPlan) findChunkLocked() bool {
	if p.chunk = p.log.buffer.find(p.from); p.chunk != nil {
		p.data, p.batches, p.rest = p.chunk.data, p.chunk.batches, p.chunk.end
	}
	return p.chunk != nil
}

// run returns batches of one chunk in place, and reads others into buf. It leaves its plan in p.
func (p *readPlan) run(l *Log, spec readSpec, buf []byte) (batches []byte, next, segBase vtop.Offset, loan Loan,
	err error) {
	err = p.locate(l, spec)
	if p.seg == nil {
		return nil, spec.from, 0, loan, err
	}
	if err != nil {
		return nil, spec.from, p.seg.base, loan, err
	}
	if p.chunk != nil {
		batches, next = p.inChunk()
		return batches, next, p.seg.base, Loan{&l.store.chunks, p.chunk}, nil
	}
	batches, next, pos, err := p.readFile(buf)
	if err != nil && p.replaced() {
		return p.run(l, spec, buf)
	}
	if err != nil {
		return nil, spec.from, p.seg.base, loan, err
	}
	if len(batches) > 0 {
		l.mu.Lock()
		l.hints.put(readHint{p.seg, next, pos})
		l.mu.Unlock()
	}
	return batches, next, p.seg.base, loan, nil
}

// planLocked plans a read of an entire segment from its file.
func (l *Log) planLocked(s *segment) readPlan {
	return readPlan{readSpec: readSpec{from: s.base, limit: s.end}, log: l, seg: s, sealed: s.state == SegmentSealed,
		fileEnd: s.size, runs: l.runs, generation: l.generation}
}

// open returns the segment's file. The caller must release it.
func (p *readPlan) open() (*handle, error) {
	h, err := p.log.store.files.acquire(p.seg, false, p.sealed)
	if err != nil {
		return nil, fmt.Errorf("range %s: %w: open %s: %w", p.log.rng, vtop.ErrStorage, p.seg.path, err)
	}
	return h, nil
}

// replaced reports whether a newer generation has replaced the segment. A read that was planned before that may have
// failed to open the old file.
func (p *readPlan) replaced() bool {
	l, s := p.log, p.seg
	l.mu.Lock()
	defer l.mu.Unlock()
	return s.gone && s.base >= l.segs.base() && l.segs.at(s.base).generation > s.generation
}

// locate finds the data under mu. A plan without a segment means that there is nothing to read yet.
func (p *readPlan) locate(l *Log, spec readSpec) error {
	*p = readPlan{}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usableLocked(); err != nil && l.state != StateFailed {
		return err
	}
	if spec.limit = min(spec.limit, l.end); l.state == StateFailed {
		spec.limit = min(spec.limit, l.durable)
	}
	lowest := l.start
	if spec.belowStart {
		lowest = l.segs.base()
	}
	if spec.from < lowest || spec.from > l.end {
		return fmt.Errorf("range %s: %w: requested offset %d, but the log spans %d to %d", l.rng,
			vtop.ErrOffsetOutOfRange, spec.from, lowest, l.end)
	}
	if spec.from >= spec.limit {
		return nil
	}
	*p = readPlan{readSpec: spec, log: l, pos: -1, runs: l.runs, generation: l.generation}
	p.seg = l.segs.at(spec.from)
	if spec.peer && p.seg.generation > 0 {
		return fmt.Errorf("range %s segment %d: %w", l.rng, p.seg.base, ErrCompacted)
	}
	if p.seg.hole != "" {
		return fmt.Errorf("range %s segment %d: %w: %s", l.rng, p.seg.base, vtop.ErrDamaged, p.seg.hole)
	}
	if p.findChunkLocked() {
		return nil
	}
	if spec.from >= l.durable {
		return fmt.Errorf("range %s: %w: offset %d is neither written nor buffered", l.rng, vtop.ErrNotReady,
			spec.from)
	}
	p.sealed = p.seg.state == SegmentSealed
	p.fileEnd, p.rest = l.buffer.fileEnd(p.seg)
	if pos, ok := l.hints.find(p.seg, spec.from); ok {
		p.pos, p.at, p.exact = pos, spec.from, true
	} else if !p.sealed {
		if p.pos, p.at, ok = p.seg.index.find(spec.from); !ok {
			p.pos, p.at = 0, p.seg.base
		}
	}
	return nil
}

// inChunk selects batches in the write buffer. They were already verified on append.
func (p *readPlan) inChunk() (batches []byte, next vtop.Offset) {
	skipped, begin := p.batches.below(p.from)
	end, next := begin, p.from
	for _, b := range p.batches[skipped:] {
		if b.offset > p.limit || b.length-begin > p.maxBytes && (end > begin || p.atMost) {
			break
		}
		end, next = b.length, b.offset
	}
	if end == begin {
		return nil, p.from
	}
	return p.data[begin:end:end], next
}

// readFile reads and verifies batches from a segment's file. pos is the file position after them.
func (p *readPlan) readFile(buf []byte) (batches []byte, next vtop.Offset, pos int64, err error) {
	store := p.log.store
	h, err := p.open()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, 0, p.damaged(p.from, "its file is missing")
	}
	if err != nil {
		return nil, 0, 0, err
	}
	defer store.files.release(h)
	if p.pos < 0 {
		x, err := p.sealedIndex(h)
		if err != nil {
			return nil, 0, 0, err
		}
		p.pos, p.at, _ = x.find(p.from)
	}
	want := int64(max(p.maxBytes, batch.HeaderSize))
	if !p.exact {
		want += store.opt.IndexBytes
	}
	// The last bytes of want usually belong to a batch that does not fit, so a somewhat smaller buffer is tried first.
	for try := true; ; try = false {
		want = min(want, p.fileEnd-p.pos)
		if room := int64(cap(buf)); room < want && (!try || room < want/2) {
			buf = make([]byte, want)
		}
		buf = buf[:min(want, int64(cap(buf)))]
		if _, err := h.file.ReadAt(buf, p.pos); err == io.EOF || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, 0, 0, p.damaged(p.from, "its file is shorter than its records")
		} else if err != nil {
			return nil, 0, 0, p.failed(err)
		}
		w := batchWalk{readSpec: p.readSpec, runs: p.runs, data: buf, at: p.at, maxBatch: store.opt.MaxBatchBytes}
		if p.seg.generation > 0 {
			w.maxBatch = manifest.MaxBatch // compressing a batch again can enlarge it
		}
		if err := w.run(); err != nil {
			return nil, 0, 0, p.damaged(w.at, err.Error())
		}
		if int64(len(buf)) < want && !w.complete {
			continue
		}
		if w.need == 0 {
			return buf[w.begin:w.end], w.next, p.pos + int64(w.end), nil
		}
		// The batch extends beyond the buffer. Read again, starting at that batch.
		p.pos, p.at, p.exact, want = p.pos+int64(w.end), w.at, true, int64(w.need)
		if p.pos+want > p.fileEnd {
			return nil, 0, 0, p.damaged(w.at,
				fmt.Sprintf("a batch of %d bytes extends beyond the end of the file", w.need))
		}
	}
}

// batchWalk iterates over the batches read from a file, verifies them, and selects the ones to return.
type batchWalk struct {
	readSpec
	runs     epochRuns
	data     []byte
	maxBatch int
	// at is the offset expected next.
	at vtop.Offset
	// data[begin:end] is the result, and next is the offset after it. If need is not 0, the caller must read that
	// many bytes starting at end to get a complete batch.
	begin, end, need int
	next             vtop.Offset
	// complete is true if more data would not change the result.
	complete bool
}

func (w *batchWalk) run() error {
	found := false
	w.next = w.from
	for pos := 0; pos < len(w.data); {
		b, _, err := batch.Parse(w.data[pos:], w.maxBatch)
		if errors.Is(err, batch.ErrTruncated) {
			size := neededSize(w.data[pos:])
			w.complete = w.excludes(w.data[pos:]) || found && (w.at >= w.limit || pos+size-w.begin > w.maxBytes)
			if !found && !w.complete {
				w.end, w.need = pos, size
			}
			return nil
		}
		if err != nil {
			return err
		}
		if b.BaseOffset() != w.at || b.LastOffset() < w.at {
			return fmt.Errorf("offset %d is followed by a batch of %d to %d", w.at-1, b.BaseOffset(), b.LastOffset())
		}
		if b.LastOffset() >= w.limit || found && pos+len(b)-w.begin > w.maxBytes || w.excludes(b) {
			w.complete = true
			return nil
		}
		if b.LastOffset() >= w.from {
			if err := cmp.Or(b.CheckStored(), verifyEpoch(b, w.runs)); err != nil {
				return err
			}
			if !found {
				found, w.begin = true, pos
			}
		}
		pos += len(b)
		w.at = b.LastOffset() + 1
		if found {
			w.end, w.next = pos, w.at
		}
	}
	if !found { // all batches were skipped; continue after them
		w.end, w.need = len(w.data), batch.HeaderSize
	}
	return nil
}

// neededSize returns how many bytes to read for a batch of which b is only the beginning.
func neededSize(b []byte) int {
	if size, err := batch.PeekSize(b); err == nil {
		return size
	}
	return batch.HeaderSize
}

// verifyEpoch checks that the log has a batch's epoch at the batch's base offset. A batch's CRC covers neither the
// epoch nor the base offset.
func verifyEpoch(b batch.Batch, runs epochRuns) error {
	if want := runs.at(b.BaseOffset()); b.Epoch() != want {
		return fmt.Errorf("%w: batch %d has epoch %d, want %d", vtop.ErrCorruptBatch, b.BaseOffset(), b.Epoch(), want)
	}
	return nil
}

// readHints remember where recent reads ended, so that a sequential reader can continue there without an index
// lookup. The log's mu guards them.
type readHints struct {
	ring [8]readHint
	turn int
}

type readHint struct {
	seg  *segment
	next vtop.Offset
	pos  int64
}

func (h *readHints) put(hint readHint) {
	h.ring[h.turn] = hint
	h.turn = (h.turn + 1) % len(h.ring)
}

func (h *readHints) find(seg *segment, from vtop.Offset) (pos int64, ok bool) {
	for _, hint := range h.ring {
		if hint.seg == seg && hint.next == from {
			return hint.pos, true
		}
	}
	return 0, false
}
