package storage

import (
	"slices"
	"sort"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

const (
	// maxRecent is the number of durable chunks that a log remembers.
	maxRecent = 256
	// cachedRounds says for how long a log uses the page cache after a reader was too late for the arena, in multiples
	// of Options.DirectBytes. By default, that is 256 MiB.
	cachedRounds = 2048
)

// recentChunks lists a log's newest durable chunks that were in the arena, which may have reused their memory since.
// The log's mu guards it.
type recentChunks struct {
	// generation is the log's generation that the chunks belong to.
	generation uint64
	chunks     []*chunk
	// cacheFor is the number of bytes that the log still writes through the page cache.
	cacheFor int64
}

// keepRecentLocked remembers the chunks of a finished round.
func (l *Log) keepRecentLocked(job *flushJob) {
	r := &l.recent
	if r.generation != job.generation {
		r.generation, r.chunks = job.generation, nil
	}
	for _, c := range job.chunks {
		if c.blocks != nil {
			r.chunks = append(r.chunks, c)
		}
	}
	r.chunks = slices.Delete(r.chunks, 0, max(len(r.chunks)-maxRecent, 0))
	r.cacheFor = max(r.cacheFor-job.bytes, 0)
}

// findRecentLocked returns the chunk of seg that contains an offset and adds a reference to it, or returns nil.
//
// A reader that comes a little too late would have to read all further records from the disk. So the log returns to the
// page cache until the reader has caught up.
func (l *Log) findRecentLocked(seg *segment, o vtop.Offset) *chunk {
	r := &l.recent
	i := sort.Search(len(r.chunks), func(i int) bool { return r.chunks[i].end > o })
	if r.generation != l.generation || i == len(r.chunks) || r.chunks[i].base > o || r.chunks[i].seg != seg {
		return nil
	}
	if !l.store.chunks.arena.pin(r.chunks[i].place) {
		r.cacheFor = cachedRounds * l.store.opt.DirectBytes
		return nil
	}
	return r.chunks[i]
}

// readRecent appends batches from the plan's chunk and the following ones to buf. They may have been in memory for a
// long time, so it verifies them (I9). If one is damaged, the log forgets all chunks and ok is false.
func (p readPlan) readRecent(buf []byte) (batches []byte, next vtop.Offset, ok bool) {
	l := p.log
	for next = p.from; p.chunk != nil; {
		found, end := p.selectBatches()
		buf, next = append(buf, found...), end
		l.store.chunks.release(p.chunk)
		p.from, p.maxBytes, p.atMost = next, p.maxBytes-len(found), true
		more := next == p.chunk.end && p.maxBytes > 0 && next < p.limit
		if p.chunk = nil; more {
			p.continueRecent()
		}
	}
	for rest := buf; len(rest) > 0; {
		b, after, err := batch.Parse(rest, 0)
		if err != nil || b.CheckStored() != nil || verifyEpoch(b, p.runs) != nil {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.recent.chunks = nil
			return nil, 0, false
		}
		rest = after
	}
	return buf, next, true
}

// continueRecent moves the plan to the chunk that begins at from, if that is still in the arena.
func (p *readPlan) continueRecent() {
	l := p.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.generation != p.generation {
		return
	}
	if p.chunk = l.findRecentLocked(p.seg, p.from); p.chunk != nil {
		p.data = p.chunk.data
	}
}
