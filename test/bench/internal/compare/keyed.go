package compare

import (
	"encoding/binary"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

const (
	keyedProducers = 4
	keyedRanges    = 100
	// keyedInterval is the time between two records of all producers together, at 10 MB/s.
	keyedInterval = time.Second * kib / 10e6
	// keyedBuffer is how many records of one producer may wait for an answer.
	keyedBuffer = 10_000
)

func randomKey() []byte { return binary.BigEndian.AppendUint64(nil, rand.Uint64()) }

// keyedLoad is several producers that spread their records over all ranges of a topic.
type keyedLoad struct {
	producers []Producer
	// reader is nil in a row without a consumer.
	reader *reader
	value  func() []byte
}

func (e *entrant) newKeyedLoad(topic Topic, consumer bool) *keyedLoad {
	plain := harness.Payload(1, kib)
	k := &keyedLoad{value: func() []byte { return plain }}
	for range keyedProducers {
		k.producers = append(k.producers, topic.Connect(Keyed))
	}
	if consumer {
		k.reader = e.newReader(topic)
		k.value = func() []byte { return k.reader.stamp(append([]byte(nil), plain...)) }
	}
	return k
}

func (k *keyedLoad) close() {
	for _, p := range k.producers {
		p.Close()
	}
	if k.reader != nil {
		k.reader.close()
	}
}

// finish waits for all answers and for the consumer, and returns the times to the consumer.
func (k *keyedLoad) finish() (delivered []time.Duration) {
	for _, p := range k.producers {
		p.Flush()
	}
	if k.reader == nil {
		return nil
	}
	return k.reader.await()
}

// pace sends records at a fixed rate, without waiting for answers.
func (k *keyedLoad) pace(length time.Duration) (acknowledged, delivered []time.Duration) {
	acknowledged = make([]time.Duration, length/keyedInterval)
	began := time.Now()
	for i := range acknowledged {
		time.Sleep(time.Duration(i)*keyedInterval - time.Since(began))
		sent := time.Now()
		k.producers[i%keyedProducers].Send(k.value(), func() { acknowledged[i] = time.Since(sent) })
	}
	return acknowledged, k.finish()
}

// flood sends records as fast as the system takes them.
func (k *keyedLoad) flood(length time.Duration) (bytes int) {
	var sending sync.WaitGroup
	var sent [keyedProducers]int
	for i, p := range k.producers {
		sending.Go(func() { sent[i] = floodWith(p, k.value, length, maxBulkBytes/keyedProducers) })
	}
	sending.Wait()
	k.finish()
	for _, n := range sent {
		bytes += n
	}
	return bytes
}

// keyedSteady writes 10 MB/s. All turns use one topic, so the writes that a system postpones fall into its next turn.
func keyedSteady(ranges int32, consumer bool) func(*entrant) func() {
	return func(e *entrant) func() {
		k := e.newKeyedLoad(e.topic(ranges), consumer)
		e.atEnd(k.close)
		return func() {
			e.settle()
			var acknowledged, delivered []time.Duration
			c := e.phase("", func() { acknowledged, delivered = k.pace(e.length) })
			e.noteTimes(c, "", acknowledged)
			if consumer {
				e.noteTimes(c, "to the consumer, ", delivered)
			}
			e.note(c, "% of a CPU", 100*c.cpu.Seconds()/c.took.Seconds())
			e.noteWrites(c, len(acknowledged)*kib)
		}
	}
}

// keyedMax writes to a new topic in each turn. The first records don't count, so that a system has as many postponed
// writes when the measurement begins as when it ends.
func keyedMax(consumer bool) func(*entrant) func() {
	return func(e *entrant) func() {
		return func() {
			topic := e.system.Create(TopicSpec{Ranges: keyedRanges})
			defer e.remove(topic)
			k := e.newKeyedLoad(topic, consumer)
			defer k.close()
			e.settle()
			k.flood(e.length / 4)
			var bytes int
			c := e.phase("", func() { bytes = k.flood(e.length) })
			e.noteBytes(c, bytes)
			e.noteWrites(c, bytes)
		}
	}
}

// noteWrites notes what the block device had to write for some bytes of records.
func (e *entrant) noteWrites(c cost, bytes int) {
	if c.hasDisk {
		e.note(c, "device writes/s", float64(c.disk.Writes)/c.took.Seconds())
		e.note(c, "device writes/MB", float64(c.disk.Writes)*1e6/float64(bytes))
		e.note(c, "bytes to the device/byte", float64(c.disk.WrittenBytes)/float64(bytes))
	}
}
