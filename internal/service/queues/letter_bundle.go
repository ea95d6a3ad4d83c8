package queues

import (
	"bytes"
	"fmt"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/topicconfig"
)

const (
	// maxBundle leaves room below the 4 MiB of a call between nodes, also for a codec that makes the records larger.
	maxBundle = 3 << 20
	// recordBytes and headerBytes are upper bounds for the encoded lengths and numbers.
	recordBytes, headerBytes = 32, 10
)

// letterBundle collects letters into a batch that their topic would accept from a producer. No later step checks that.
//
// The batch has no producer id. After a failure the next one may have other letters, which a log would take for a
// duplicate.
type letterBundle struct {
	rules topicconfig.Produce
	spec  batch.Spec
	now   int64
	// size is at least that of the batch, and at most limit.
	size, limit int
}

// newLetterBundle returns an empty Bundle for a topic with the given settings. now is in Unix milliseconds.
func newLetterBundle(settings map[string]string, now int64) *letterBundle {
	b := &letterBundle{rules: topicconfig.ParseProduce(settings), now: now, size: batch.HeaderSize}
	b.limit = min(b.rules.MaxBatch, maxBundle)
	for codec := batch.CodecGzip; codec <= batch.CodecZstd; codec++ {
		if codec.String() == b.rules.Compression {
			const framing = 64
			b.spec.Codec, b.limit = codec, min(b.limit-b.limit/32-framing, b.rules.MaxRecord)
		}
	}
	return b
}

// Add appends a letter, with a copy of the key and the value of a record unless that is nil. A copy that fits into no
// batch is left out. Add returns false if the letter must wait for the next Bundle.
func (b *letterBundle) Add(l Letter, of *batch.Record) bool {
	r := batch.Record{Timestamp: b.now, Headers: l.headers()}
	size := recordBytes
	for _, h := range r.Headers {
		size += headerBytes + len(h.Key) + len(h.Value)
	}
	if of != nil {
		copied := len(of.Key) + len(of.Value)
		if size += copied; batch.HeaderSize+size > b.limit {
			l.NoCopy = fmt.Sprintf("the record has %d bytes, and a letter at most %d", copied, b.limit)
			return b.Add(l, nil)
		}
	}
	if b.size+size > b.limit {
		return false
	}
	if of != nil {
		r.Key, r.Value = bytes.Clone(of.Key), bytes.Clone(of.Value)
	}
	b.spec.Records, b.size = append(b.spec.Records, r), b.size+size
	return true
}

// Len returns the number of letters.
func (b *letterBundle) Len() int { return len(b.spec.Records) }

// Batch returns the letters, or an error if not even the first one has fitted.
func (b *letterBundle) Batch() (batch.Batch, error) {
	if b.Len() == 0 {
		return nil, fmt.Errorf("a dead letter does not fit into %d bytes: raise %s of its topic", b.limit,
			topicconfig.MaxMessageBytes)
	}
	out := batch.Build(b.spec)
	if b.rules.AppendTime {
		out.SetAppendTime(b.now)
	}
	return out, nil
}
