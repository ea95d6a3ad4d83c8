package repeat

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"hash"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/batch"
)

// differ reports whether two batches certainly have different records. It ignores all that a client or a topic's
// settings may change in a retry: the timestamps, the compression, the order of the headers, further values of a header
// (sarama runs its interceptors again), and records at the end of the longer batch.
func (j *Judge) differ(a, b batch.Batch) bool {
	if a.Codec() == b.Codec() && bytes.Equal(a[batch.HeaderSize:], b[batch.HeaderSize:]) {
		return false
	}
	if a.Codec() != batch.CodecNone || b.Codec() != batch.CodecNone {
		j.decoding.Lock()
		defer j.decoding.Unlock()
	}
	var d batch.Decoder
	count := min(a.Count(), b.Count())
	sumA, okA := digest(&d, a, count)
	sumB, okB := digest(&d, b, count)
	return okA && okB && !bytes.Equal(sumA, sumB)
}

var errEnough = errors.New("enough records")

// digest hashes the first records of a batch. ok is false if they cannot be decoded.
func digest(d *batch.Decoder, b batch.Batch, count int32) (sum []byte, ok bool) {
	h := fields{Hash: sha256.New()}
	err := d.Each(b, func(r batch.Record) error {
		h.record(r)
		if count--; count == 0 {
			return errEnough
		}
		return nil
	})
	return h.Sum(nil), errors.Is(err, errEnough)
}

// fields hashes values with their lengths, so that different records give different input.
type fields struct {
	hash.Hash
	scratch []byte
}

// record adds the key, the value and the first value of each header. It reorders r.Headers.
func (f *fields) record(r batch.Record) {
	f.bytes(r.Key)
	f.bytes(r.Value)
	slices.SortStableFunc(r.Headers, func(a, b batch.Header) int { return strings.Compare(a.Key, b.Key) })
	headers := slices.CompactFunc(r.Headers, func(a, b batch.Header) bool { return a.Key == b.Key })
	f.number(len(headers))
	for _, header := range headers {
		f.bytes([]byte(header.Key))
		f.bytes(header.Value)
	}
}

func (f *fields) bytes(b []byte) {
	if b == nil {
		f.number(-1)
		return
	}
	f.number(len(b))
	f.Write(b)
}

func (f *fields) number(n int) {
	f.scratch = binary.AppendVarint(f.scratch[:0], int64(n))
	f.Write(f.scratch)
}
