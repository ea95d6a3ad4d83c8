package storage

import (
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/writejournal"
	"github.com/vtop-log/vtop/wait"
)

// roundsPerFile limits a round to a part of a journal file, so that it still fits when the next file is requested.
const roundsPerFile = 16

// committer makes the small writes of all logs durable. In each round, it copies their pending batches to the write
// journal, syncs that once, and reports to all logs together. It touches no segment file: the batches stay in the write
// buffers until the flushers have synced them (unsynced.go).
type committer struct {
	store *Store
	wake  wait.Signal

	// mu is taken after Log.mu, and never held across I/O. A log is in waiting at most once (I13).
	mu      sync.Mutex
	waiting []*Log
	running bool

	// The remaining fields belong to the goroutine.
	pacer *cadence
	// logs are the next to be committed, oldest first.
	logs    []*Log
	members []member
	blocks  []writejournal.Block
}

// member is one log's part of a round.
type member struct {
	log        *Log
	seg        *segment
	bytes      int64
	start, end vtop.Offset
	// bulk is true for the odd small write of a bulk producer.
	bulk bool
	// notify is the callback that the committer has to call, or nil.
	notify func(vtop.Offset, error)
}

func newCommitter(s *Store) *committer {
	return &committer{store: s, wake: wait.NewSignal(), pacer: newCadence(s.opt.JournalInterval)}
}

// add puts a log into the next round.
func (c *committer) add(l *Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting = append(c.waiting, l)
	if !c.running {
		c.running = true
		c.store.flushers.Go(c.run)
	} else if len(c.waiting) == 1 {
		c.wake.Send()
	}
}

func (c *committer) run() {
	for c.takeWaiting() {
		began := time.Now()
		records := c.gather(began)
		next := c.pacer.next(began, len(c.members), records)
		if len(c.members) > 0 {
			c.finish(c.commit())
		}
		if len(c.logs) == 0 {
			time.Sleep(time.Until(next))
			c.idle()
		}
	}
}

// idle waits for the next log, which is cheaper than a new goroutine. A store without ticks keeps no goroutines.
func (c *committer) idle() {
	if c.store.opt.TickInterval > 0 {
		c.wake.Wait(c.store.stopped)
	}
}

// takeWaiting returns false when the goroutine should exit.
func (c *committer) takeWaiting() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.logs = append(c.logs, c.waiting...)
	c.waiting = emptied(c.waiting)
	select {
	case <-c.wake:
	default:
	}
	c.running = len(c.logs) > 0
	return c.running
}

func emptied[S ~[]E, E any](s S) S { return slices.Delete(s, 0, len(s)) }

// gather forms a round, and returns the number of its records.
func (c *committer) gather(now time.Time) (records int64) {
	taken := 0
	for room := max(c.store.opt.JournalBytes/roundsPerFile, allocationUnit); taken < len(c.logs) && room > 0; taken++ {
		if m, ok := c.take(c.logs[taken], now); ok {
			c.members = append(c.members, m)
			room -= m.bytes
			records += int64(m.end - m.start)
		}
	}
	c.logs = slices.Delete(c.logs, 0, taken)
	return records
}

// take adds the blocks of a log's pending batches, unless they have meanwhile become a job for its flusher.
func (c *committer) take(l *Log, now time.Time) (_ member, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f, tail := &l.flusher, l.segs.tail()
	if !f.mayCommitLocked() {
		f.releaseLocked()
		return member{}, false
	}
	for _, chunk := range l.buffer.from(l.durable) {
		e := chunk.between(tail.durable, tail.size)
		c.blocks = append(c.blocks, writejournal.Block{Range: l.rng, Tag: f.tag, Segment: tail.base, Pos: e.pos,
			Durable: l.durable, Data: e.data})
	}
	f.rounds.begun++
	return member{log: l, seg: tail, bytes: l.buffer.bytes, start: l.durable, end: l.end,
		bulk: !f.lastLarge.IsZero() && now.Sub(f.lastLarge) < bulkFor}, true
}

// commit writes the round, and reports whether it is durable. Large writes give way to it, unless the journal has its
// own disk, or they would only give way to their own producers.
func (c *committer) commit() (durable, written bool) {
	s := c.store
	if s.opt.JournalDir == "" && slices.ContainsFunc(c.members, func(m member) bool { return !m.bulk }) {
		s.throttle.lane.NoteSmall()
		defer s.throttle.lane.NoteSmall() // the round may have waited for long
	}
	return s.writes.Commit(c.blocks)
}

// finish publishes the result in all logs before it calls the first callback, so that their acknowledgements leave
// together.
func (c *committer) finish(durable, written bool) {
	for i := range c.members {
		c.members[i].publish(durable, written)
	}
	for _, m := range c.members {
		if m.notify != nil {
			m.notify(m.end, nil)
		}
	}
	c.members, c.blocks = emptied(c.members), emptied(c.blocks)
}

// publish raises the log's durable end, or leaves the batches to its flusher.
func (m *member) publish(durable, written bool) {
	l, f := m.log, &m.log.flusher
	l.mu.Lock()
	defer l.mu.Unlock()
	f.rounds.ended++
	f.bulk = m.bulk
	if written {
		f.blocksEnd = m.end
	}
	if !durable {
		f.refused = true
		f.releaseLocked()
		return
	}
	m.seg.durable += m.bytes
	f.advanceLocked(m.end, m.bytes)
	if l.inline || l.onDurable == nil {
		m.notify = l.onDurable
		f.releaseLocked()
		return
	}
	l.progress.broadcast()
	end, notify := m.end, l.onDurable
	l.store.flushers.Go(func() {
		defer f.release()
		notify(end, nil)
	})
}
