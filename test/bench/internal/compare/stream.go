package compare

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

const steadyRanges = 12

// stream is a producer with a fixed rate, and its consumer.
type stream struct {
	producer Producer
	reader   *reader
	interval time.Duration
}

// newStream returns a stream whose consumer has got a record from every range.
func (e *entrant) newStream(perSecond int) *stream {
	topic := e.topic(steadyRanges)
	s := &stream{producer: topic.Connect(Immediate), reader: e.newReader(topic),
		interval: time.Second / time.Duration(perSecond)}
	e.atEnd(s.producer.Close)
	for range steadyRanges {
		s.producer.Send(s.reader.stamped(kib), nil)
	}
	s.reader.await()
	return s
}

// run sends records until meanwhile returns. It does not wait for answers, so a stall counts for every record that it
// delays. It returns the times from sending to the acknowledgement, and to the consumer.
func (s *stream) run(meanwhile func()) (acknowledged, delivered []time.Duration) {
	end := make(chan struct{})
	go func() { defer close(end); meanwhile() }()
	var mu sync.Mutex
	for next := time.Now(); ; next = next.Add(s.interval) {
		time.Sleep(time.Until(next))
		value, sent := s.reader.stamped(kib), time.Now()
		s.producer.Send(value, func() {
			mu.Lock()
			defer mu.Unlock()
			acknowledged = append(acknowledged, time.Since(sent))
		})
		select {
		case <-end:
			s.producer.Flush()
			return acknowledged, s.reader.await()
		default:
		}
	}
}

// reader is a consumer that measures the age of each record.
type reader struct {
	began  time.Time
	unread sync.WaitGroup
	// close ends the consumer before the row ends.
	close func()

	mu   sync.Mutex
	ages []time.Duration
}

func (e *entrant) newReader(topic Topic) *reader {
	r := &reader{began: time.Now()}
	ctx, cancel := context.WithCancel(e.Context())
	var reading sync.WaitGroup
	reading.Go(func() {
		topic.consume(ctx, func(value []byte) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.ages = append(r.ages, time.Since(r.began)-time.Duration(binary.BigEndian.Uint64(value)))
			r.unread.Done()
		})
	})
	r.close = func() { cancel(); reading.Wait() }
	e.atEnd(r.close)
	return r
}

// stamped returns a value that starts with the time. The caller must write it exactly once.
func (r *reader) stamped(size int) []byte { return r.stamp(harness.Payload(1, size)) }

func (r *reader) stamp(value []byte) []byte {
	r.unread.Add(1)
	binary.BigEndian.PutUint64(value, uint64(time.Since(r.began)))
	return value
}

// await waits until all stamped values have arrived, and returns their ages since its last call.
func (r *reader) await() (ages []time.Duration) {
	r.unread.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	ages, r.ages = r.ages, nil
	return ages
}
