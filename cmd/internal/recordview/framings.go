package recordview

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/vtop-log/vtop/cmd/internal/records"
)

// Framings is a records.Sink that notes how the newest records of a topic name their schemas. New records that differ
// from them are probably a mistake, and only the topic can show that.
type Framings struct {
	keys, values []framing
	// encodesKeys says that the new keys have a schema, and don't only look so.
	encodesKeys bool
}

// framing is zero for data without a schema.
type framing struct {
	ref      Ref
	inHeader bool
}

func framingOf(r *records.Record, data []byte, header string) framing {
	if f, found := Unframe(data, records.LastHeader(r, header)); found {
		return framing{f.Ref, f.InHeader}
	}
	return framing{}
}

// SampleFramings ignores errors: a login may be allowed only to write.
func SampleFramings(ctx context.Context, cluster records.Cluster, topic string, encodesKeys bool) *Framings {
	const newest, patience = 100, 3 * time.Second
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	f := &Framings{encodesKeys: encodesKeys}
	_, _ = records.Consume(ctx, cluster, records.Query{Topic: topic, Range: records.AnyRange, Last: newest}, f,
		records.Observer{})
	return f
}

// Write implements records.Sink. It ignores tombstones, which a mistake may have added.
func (f *Framings) Write(r *records.Record) error {
	if r.Value != nil {
		f.values = append(f.values, framingOf(r, r.Value, records.ValueSchemaHeader))
	}
	if r.Value != nil && r.Key != nil {
		f.keys = append(f.keys, framingOf(r, r.Key, records.KeySchemaHeader))
	}
	return nil
}

// Flush implements records.Sink.
func (*Framings) Flush() error { return nil }

// Warnings is for records.Input.
func (f *Framings) Warnings(r *records.Record) (out []string) {
	const otherKey = ", so it is another key for ranges and compaction; "
	var none framing
	allFramed := func(all []framing) bool { return len(all) > 0 && !slices.Contains(all, none) }
	if allFramed(f.values) && r.Value != nil && framingOf(r, r.Value, records.ValueSchemaHeader) == none {
		out = append(out, "the value has no schema, unlike the topic's newest, so readers may fail; --schema encodes it")
	}
	switch key := framingOf(r, r.Key, records.KeySchemaHeader); {
	case r.Key == nil || len(f.keys) == 0 || slices.Contains(f.keys, key):
	case key == none && allFramed(f.keys) && allFramed(f.values):
		out = append(out, "the key has no schema, unlike the topic's newest"+otherKey+"--key-schema encodes it")
	case !f.encodesKeys || key.inHeader:
	case f.keys[0].inHeader:
		out = append(out, "the key begins with its id, but the topic's newest have that in a header"+otherKey+
			"write a line of topic consume -o json instead")
	case f.keys[0] == none:
		out = append(out, "the key has a schema, unlike the topic's newest"+otherKey+"remove --key-schema")
	default:
		out = append(out, "the key has "+key.ref.String()+", but the topic's newest have "+f.keys[0].ref.String()+otherKey+
			"--key-schema-version chooses another")
	}
	return out
}

// Ref names a schema in a registry. Only one of its fields is set.
type Ref struct {
	ID   int
	GUID string
}

func (r Ref) String() string {
	if r.GUID != "" {
		return "schema " + r.GUID
	}
	return fmt.Sprintf("schema %d", r.ID)
}

// Framed is a key or a value that names its schema.
type Framed struct {
	Ref
	// Subject is the usual one for its topic. A registry with several contexts needs it to distinguish their ids.
	Subject string
	// Payload is the data without the id.
	Payload []byte
	// InHeader says that a header has the id. The indexes of a Protobuf message are then in Indexes, and otherwise at the
	// start of Payload.
	InHeader bool
	Indexes  []byte
}

// Unframe finds the id of data. header is the value of its header, or nil.
func Unframe(data, header []byte) (f Framed, found bool) {
	var wire sr.ConfluentHeader
	if data == nil {
		return f, false
	}
	if id, guid, rest, err := wire.DecodeIDOrGUID(header); err == nil {
		return Framed{Ref: Ref{id, guid}, Payload: data, InHeader: true, Indexes: rest}, true
	}
	id, rest, err := wire.DecodeID(data)
	// Registries count their ids from 1. A small number of eight bytes would have the id 0.
	return Framed{Ref: Ref{ID: id}, Payload: rest}, err == nil && id > 0 && id <= math.MaxInt32
}
