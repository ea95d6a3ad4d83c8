package compare

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/harness"
)

const (
	kib = 1 << 10
	gib = 1 << 30

	bulkRanges = 3
	// maxBulkBytes ends the writes of a turn early on a fast machine, which limits the use of the disk.
	maxBulkBytes = gib
	// storedBytes is the size of the topic that the consumer's row reads.
	storedBytes = 256 << 20
	// smallSegment makes a turn close many segments. With the default of 1 GiB, it closes none.
	smallSegment = 16 << 20
	// sealDelay is how long vtop may wait before it seals a full segment.
	sealDelay = 1200 * time.Millisecond
)

// bulkProducer returns a pipelined producer that has its producer id and its metadata.
func bulkProducer(topic Topic) Producer {
	p := topic.Connect(Pipelined)
	p.Send(nil, nil)
	p.Flush()
	return p
}

// flood sends records until the time is over or it reaches limit bytes, and waits for all answers.
func flood(p Producer, size int, length time.Duration, limit int) (bytes int) {
	var over atomic.Bool
	defer time.AfterFunc(length, func() { over.Store(true) }).Stop()
	for value := harness.Payload(1, size); bytes < limit && !over.Load(); bytes += size {
		p.Send(value, nil)
	}
	p.Flush()
	return bytes
}

// pipelined writes to a new topic in each turn. The CPU time includes what the servers do after the last answer.
func pipelined(size, segmentBytes int) func(*entrant) func() {
	return func(e *entrant) func() {
		return func() {
			topic := e.system.Create(TopicSpec{Ranges: bulkRanges, SegmentBytes: segmentBytes})
			defer e.remove(topic)
			p := bulkProducer(topic)
			defer p.Close()
			e.settle()
			var bytes int
			before := e.cpu()
			c := e.phase("", func() { bytes = flood(p, size, e.length, maxBulkBytes) })
			if segmentBytes > 0 {
				time.Sleep(sealDelay)
			}
			e.awaitQuiet()
			c.cpu = e.cpu() - before
			e.noteBytes(c, bytes)
			if c.hasDisk {
				e.note(c, "device busy, %", 100*c.disk.Busy.Seconds()/c.took.Seconds())
			}
		}
	}
}

// consuming reads a topic once from the disk, and then repeatedly from memory. Each pass has a new consumer.
func consuming(e *entrant) func() {
	topic := e.topic(bulkRanges)
	p := bulkProducer(topic)
	stored := flood(p, kib, time.Minute, storedBytes)
	p.Close()
	pass := func() {
		ctx, cancel := context.WithTimeout(e.Context(), time.Minute)
		defer cancel()
		read := 0
		topic.consume(ctx, func(value []byte) {
			if read += len(value); read >= stored {
				cancel()
			}
		})
		if read != stored {
			e.Fatalf("read %d bytes from %s, want %d", read, e.system.Name, stored)
		}
	}
	return func() {
		measure.Evict(e.system.Dirs)
		e.settle()
		c := e.phase("disk", pass)
		e.noteBytes(c, stored)
		if c.hasDisk {
			e.note(c, "bytes from the device/byte", float64(c.disk.ReadBytes)/float64(stored))
		}
		var passes int
		c = e.phase("memory", func() { passes = len(measure.TimeEach(e.length, pass)) })
		e.noteBytes(c, passes*stored)
	}
}

func (e *entrant) noteBytes(c cost, bytes int) {
	e.note(c, "MB/s", float64(bytes)/1e6/c.took.Seconds())
	e.note(c, "CPU s/GiB", c.cpu.Seconds()*gib/float64(bytes))
}
