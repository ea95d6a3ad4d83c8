// Package records reads, searches and writes the records of a topic as an ordinary Kafka client, so that the ACLs of
// the caller's login apply. It knows nothing about flags or terminals.
//
// Consume passes records to a Sink, and Produce takes them from a Source. Copy joins the two. The memory of
// each does not depend on the number of records.
package records

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Record is one record. A nil key or value is null, which differs from an empty one. A record with a null value is a
// tombstone.
type Record = kgo.Record

// Header is one header of a record. Names may repeat.
type Header = kgo.RecordHeader

// AnyRange as the range of a record lets its key choose the range. In a Query it means all ranges.
const AnyRange = -1

// The kinds of errors that this package returns.
var (
	ErrUnreachable  = errors.New("no Kafka port responds")
	ErrLogin        = errors.New("login failed")
	ErrDenied       = errors.New("not allowed")
	ErrNotFound     = errors.New("not found")
	ErrInput        = errors.New("invalid input")
	ErrDeleted      = fmt.Errorf("%w: it was deleted", ErrNotFound)
	ErrExists       = errors.New("exists")
	ErrOtherCluster = errors.New("the Kafka port belongs to another cluster")
	ErrDiffers      = errors.New("the copy differs")
)

// SizeOf returns the bytes of a record's key, value and headers.
func SizeOf(r *Record) int {
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Key) + len(h.Value)
	}
	return n
}

// Clone returns a copy that does not keep the response in memory that the record came in.
func Clone(r *Record) *Record {
	out := &Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp, Attrs: r.Attrs,
		Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, Header{Key: h.Key, Value: bytes.Clone(h.Value)})
	}
	return out
}
