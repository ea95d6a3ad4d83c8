package compare

import (
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

const (
	kib = 1 << 10
	gib = 1 << 30

	bulkRanges = 3
	// maxBulkBytes ends the writes of a turn early on a fast machine, which limits the use of the disk.
	maxBulkBytes = gib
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
	value := harness.Payload(1, size)
	return floodWith(p, func() []byte { return value }, length, limit)
}

// floodWith is flood with a source of values.
func floodWith(p Producer, next func() []byte, length time.Duration, limit int) (bytes int) {
	var over atomic.Bool
	defer time.AfterFunc(length, func() { over.Store(true) }).Stop()
	for bytes < limit && !over.Load() {
		value := next()
		p.Send(value, nil)
		bytes += len(value)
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

func (e *entrant) noteBytes(c cost, bytes int) {
	e.note(c, "MB/s", float64(bytes)/1e6/c.took.Seconds())
	e.note(c, "CPU s/GiB", c.cpu.Seconds()*gib/float64(bytes))
}
