package recordview

import (
	"context"
	"slices"
	"time"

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
