package compare

import (
	"context"
	"time"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
)

// storedBytes is the size of a backlog.
const storedBytes = 256 << 20

// backlog is a topic that is filled once, for consumers to read.
type backlog struct {
	e     *entrant
	topic Topic
	bytes int
}

func (e *entrant) newBacklog() backlog { return e.fill(e.topic(bulkRanges), storedBytes) }

func (e *entrant) fill(topic Topic, bytes int) backlog {
	p := bulkProducer(topic)
	defer p.Close()
	return backlog{e, topic, flood(p, kib, time.Minute, bytes)}
}

// evict removes the backlog from the page cache, and leaves the small files that other topics are writing.
func (b backlog) evict() { measure.Evict(b.e.system.Dirs, storedBytes/bulkRanges/2) }

// read has a new consumer read the backlog, evenly over at least the given time.
func (b backlog) read(over time.Duration) {
	ctx, cancel := context.WithTimeout(b.e.Context(), time.Minute)
	defer cancel()
	read, began := 0, time.Now()
	b.topic.consume(ctx, func(value []byte) {
		if read += len(value); read >= b.bytes {
			cancel()
		} else if read%(1<<20) == 0 {
			time.Sleep(over*time.Duration(read)/time.Duration(b.bytes) - time.Since(began))
		}
	})
	if read != b.bytes {
		b.e.Errorf("read %d bytes from %s, want %d", read, b.e.system.Name, b.bytes)
	}
}

// noteCold notes whether a phase has read the backlog from the disk.
func (b backlog) noteCold(c cost) {
	if c.hasDisk {
		b.e.note(c, "bytes from the device/byte", float64(c.disk.ReadBytes)/float64(b.bytes))
	}
}

// consuming reads a topic once from the disk, and then repeatedly from memory.
func consuming(e *entrant) func() {
	stored := e.newBacklog()
	pass := func() { stored.read(0) }
	return func() {
		stored.evict()
		e.settle()
		c := e.phase("disk", pass)
		e.noteBytes(c, stored.bytes)
		stored.noteCold(c)
		var passes int
		c = e.phase("memory", func() { passes = len(measure.TimeEach(e.length, pass)) })
		e.noteBytes(c, passes*stored.bytes)
	}
}

// consumingWide reads a topic from memory that has more ranges, and is larger than the CPU's caches by far.
func consumingWide(bytes int) func(*entrant) func() {
	return func(e *entrant) func() {
		stored := e.fill(e.topic(steadyRanges), bytes)
		return func() {
			stored.read(0) // the kernel may have evicted pages
			e.settle()
			e.noteBytes(e.phase("", func() { stored.read(0) }), stored.bytes)
		}
	}
}
