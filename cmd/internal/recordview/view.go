// Package recordview shows what the bytes of a record hold: it finds the id of a schema, has the key and the value
// decoded, and applies a jq filter to them. It never changes a record.
//
// The formats and the registry's client are in cmd/internal/schemas.
package recordview

import (
	"context"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop/cmd/internal/jq"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/service/queues"
)

// The errors that end a read. A Decoder returns the first two.
var (
	ErrRegistry     = errors.New("the schema registry can't be used")
	ErrRegistryAuth = errors.New("the schema registry has refused the login")
	ErrNoRegistry   = errors.New("a filter can't read it without --schema-registry URL")
)

// Decoded is a key or a value as its schema reads it. It is zero for data without the id of a schema.
type Decoded struct {
	Ref Ref
	// Format is Avro, Protobuf or JSON Schema, if the schema is known.
	Format string
	// Message names the Protobuf message, if the schema has several. Partial says that the data has unknown fields.
	Message string
	Partial bool
	// Doubt, unless it is empty, says why the schema may be the wrong one.
	Doubt string
	// JSON is one line that is safe to print. If it is nil, Problem has the reason.
	JSON    []byte
	Problem string
}

// ProblemOf says why a key or a value is shown raw, or returns "".
func ProblemOf(key, value Decoded) string {
	switch {
	case key.Problem == "" && value.Problem == "":
		return ""
	case key.Problem == "":
		return "can't decode the value: " + value.Problem
	case value.Problem == "":
		return "can't decode the key: " + key.Problem
	}
	return "can't decode the key: " + key.Problem + "; nor the value: " + value.Problem
}

// Decoder decodes for one read. It may use the memory of buffer for the result. An error is the registry's, and says
// nothing about the data.
type Decoder interface {
	Decode(ctx context.Context, f Framed, buffer []byte) (Decoded, error)
}

// Options say how a View reads records.
type Options struct {
	// Decoder is nil without a registry.
	Decoder Decoder
	// Keys decodes keys too. That is a choice, because an integer key looks like the id of a schema.
	Keys bool
	// Filter, unless it is nil, selects records.
	Filter *jq.Program
	// ShowsOutage makes an error of the registry the problem of each record, unless the view searches.
	ShowsOutage bool
	// ShowsUnchecked selects the records that the filter fails for, with a problem, for an output that has no notes.
	ShowsUnchecked bool
	// ShowsReadable makes a key also match in the form of textsearch.Readable, for an output that shows it so.
	ShowsReadable bool
	// Hint, unless it is nil, receives one piece of advice for keys and one for values, such as a flag to add.
	Hint func(string)
}

// View belongs to one read and its goroutine. Its results are valid until it gets another record.
type View struct {
	Options
	ctx        context.Context
	matcher    *jq.Matcher
	key, value part
	searches   bool
	// checked counts the records, except for tombstones, for which the search had an answer.
	checked int64
	// mismatched counts those with a value that the filter could not compare.
	mismatched int64
	// unseen has the fields of the filter that none of them had.
	unseen []string
	// wantedKey is the key of the search, once it is parsed.
	wantedKey *jq.Document
}

// part remembers the last key or value, which the filter and the output both ask for.
type part struct {
	name, header string
	// index and offset are the place of the record. The offset is -1 before the first.
	index   int32
	offset  int64
	decoded Decoded
	// buffer is nil until one was decoded.
	buffer          []byte
	hinted, doubted bool
	// subject is the usual one for topic.
	topic, subject string
}

// New returns a view that uses ctx for the registry and the filter. It must be closed.
func New(ctx context.Context, o Options) *View {
	v := &View{Options: o, ctx: ctx, key: part{name: "key", header: records.KeySchemaHeader, offset: -1},
		value: part{name: "value", header: records.ValueSchemaHeader, offset: -1}}
	if o.Filter != nil {
		v.matcher, v.unseen = o.Filter.NewMatcher(), o.Filter.Fields()
	}
	return v
}

// Close ends the process of the filter.
func (v *View) Close() {
	if v.matcher != nil {
		v.matcher.Close()
	}
}

// Attach makes a query use the view.
func (v *View) Attach(f *records.Filter) {
	if v.Filter != nil || f.Text != nil || f.Key != nil {
		f.Contents = v
	}
	if v.Filter != nil || v.Decoder != nil && (f.Text != nil || v.Keys && f.Key != nil) {
		v.searches, v.ShowsOutage = true, false
	}
}

// Searches reports whether the view decides which records match.
func (v *View) Searches() bool { return v.searches }

// Decode returns the key and the value of a record for the output.
func (v *View) Decode(r *records.Record) (key, value Decoded, err error) {
	if key, err = v.decodeKey(r); err == nil {
		value, err = v.decodeValue(r)
	}
	if v.hintAtValue(r); value.JSON != nil {
		v.hintAtKey(r)
	}
	return key, value, err
}

func (v *View) hintAtValue(r *records.Record) {
	if v.Decoder == nil {
		v.hint(&v.value, r, r.Value, "--schema-registry URL")
	}
}

// hintAtKey needs a value with a schema, because an integer key also looks like one.
func (v *View) hintAtKey(r *records.Record) {
	if _, found := v.value.unframe(r, r.Value); found && !v.Keys {
		v.hint(&v.key, r, r.Key, "--decode-keys")
	}
}

func (v *View) hint(p *part, r *records.Record, data []byte, flag string) {
	if p.hinted || v.Hint == nil {
		return
	}
	if f, found := p.unframe(r, data); found {
		p.hinted = true
		v.Hint(fmt.Sprintf("%s: the %s seems to have %s; %s decodes it", placeOf(r), p.name, f.Ref, flag))
	}
}

func (v *View) decodeValue(r *records.Record) (Decoded, error) { return v.decode(&v.value, r, r.Value) }

func (v *View) decodeKey(r *records.Record) (Decoded, error) {
	if !v.Keys {
		return Decoded{}, nil
	}
	return v.decode(&v.key, r, r.Key)
}

func (v *View) decode(p *part, r *records.Record, data []byte) (d Decoded, err error) {
	if p.index == r.Partition && p.offset == r.Offset {
		return p.decoded, nil
	} else if v.Decoder == nil {
		return d, nil
	}
	if f, found := p.unframe(r, data); found {
		f.Subject = p.subjectOf(r)
		d, err = v.Decoder.Decode(v.ctx, f, p.buffer[:0])
		if err != nil && v.ShowsOutage && v.ctx.Err() == nil {
			d, err = Decoded{Ref: f.Ref, Problem: err.Error()}, nil
		}
	} else if len(data) > 0 && len(data) < idBytes && data[0] == 0 && p.buffer != nil { // elsewhere, that is an integer
		d.Problem = "it is too short for the id of a schema"
	}
	if err != nil {
		return d, fmt.Errorf("%s: %w", placeOf(r), err)
	} else if d.JSON != nil {
		p.buffer = d.JSON
	}
	if d.Partial && !p.hinted && v.Hint != nil {
		p.hinted = true
		v.Hint(fmt.Sprintf("%s: the %s has fields that %s lacks: is this the registry that it was written with?",
			placeOf(r), p.name, d.Ref))
	}
	if d.Doubt != "" && !p.doubted && v.Hint != nil {
		p.doubted = true
		v.Hint(placeOf(r) + ": " + d.Doubt)
	}
	p.remember(r, d)
	return d, nil
}

// subjectOf takes the topic that a dead letter has its copy from.
func (p *part) subjectOf(r *records.Record) string {
	topic := r.Topic
	if origin := records.LastHeader(r, queues.HeaderTopic); origin != nil &&
		input.CheckTopic(string(origin), false) == nil {
		topic = string(origin)
	}
	if p.topic != topic {
		p.topic, p.subject = topic, topic+"-"+p.name
	}
	return p.subject
}

// idBytes is the size of the zero and the id.
const idBytes = 5

func (p *part) remember(r *records.Record, d Decoded) {
	p.index, p.offset, p.decoded = r.Partition, r.Offset, d
}

func (p *part) unframe(r *records.Record, data []byte) (Framed, bool) {
	return Unframe(data, records.LastHeader(r, p.header))
}

func placeOf(r *records.Record) string {
	return fmt.Sprintf("%s/%d at offset %d", r.Topic, r.Partition, r.Offset)
}
