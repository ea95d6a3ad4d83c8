package schemas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/cmd/internal/schemas/avro"
	"github.com/vtop-log/vtop/cmd/internal/schemas/protobuf"
)

// Choice names the schema to write with.
type Choice struct {
	Subject string
	// Version is 0 for the latest.
	Version int
	// Exact also encodes the unchanged records of an export that have another version of the subject.
	Exact bool
	// Message is the name of a Protobuf message. It is needed if the schema has several.
	Message string
}

// MessageError says what is wrong with Choice.Message.
type MessageError struct{ error }

// Encoder writes with one schema.
type Encoder struct {
	// Name says which schema that is.
	Name string
	// head has the id, and the indexes of a message.
	head   []byte
	append func(dst, document []byte) ([]byte, error)

	// These are for the lines of an export. versions has the ids of the subject that were needed, the newest first.
	choice   Choice
	entry    entry
	message  string
	decoder  *Decoder
	versions []entry
}

// exportPatience is how long a line of an export waits for the registry.
const exportPatience = 3 * time.Second

// NewEncoder fetches a schema. It never registers one.
func (r *Registry) NewEncoder(ctx context.Context, c Choice) (*Encoder, error) {
	version, name := "latest", fmt.Sprintf("subject %q", c.Subject)
	if c.Version > 0 {
		version, name = strconv.Itoa(c.Version), fmt.Sprintf("version %d of %s", c.Version, name)
	}
	e, err := r.byVersion(ctx, c.Subject, version)
	switch {
	case errors.Is(err, errNotFound):
		return nil, fmt.Errorf("%s: %w; vtopctl registers no schemas, and a topic's subjects are usually TOPIC-value and "+
			"TOPIC-key", name, err)
	case err != nil:
		return nil, fmt.Errorf("%s: %w", name, err)
	case e.ID < 1:
		return nil, fmt.Errorf("%s: the registry's answer has no id", name)
	}
	name = fmt.Sprintf("version %d of subject %q (schema %d, %s)", e.Version, c.Subject, e.ID,
		cmp.Or(formats[e.Type], "unknown"))
	out, err := guarded(func() (*Encoder, error) { return r.compile(ctx, e, c.Message) })
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	out.Name, out.choice, out.entry, out.decoder = name, c, e, r.NewDecoder(exportPatience)
	return out, nil
}

func (r *Registry) compile(ctx context.Context, e entry, message string) (*Encoder, error) {
	switch format := formats[e.Type]; {
	case format == "":
		return nil, unknownFormat(e)
	case len(e.Rules.Domain)+len(e.Rules.Encoding) > 0:
		return nil, errors.New("it has rules, which may encrypt or check fields, and vtopctl can't apply them: " +
			"write with the registry's own serializer")
	case message != "" && format != formatProtobuf:
		return nil, MessageError{errors.New("only Protobuf has messages")}
	}
	s, err := r.resolve(ctx, e)
	if err != nil {
		return nil, err
	}
	switch formats[e.Type] {
	case formatAvro:
		schema, err := avro.Parse(s.tree)
		return &Encoder{head: head(e.ID, nil), append: schema.AppendBinary}, err
	case formatJSON:
		schema, err := parseJSONSchema(s.Text, s.named)
		return &Encoder{head: head(e.ID, nil), append: schema.AppendValid}, err
	}
	schema, err := protobuf.Parse(ctx, s.Text, s.named)
	if err != nil {
		return nil, err
	}
	m, err := schema.Message(message)
	if err != nil {
		return nil, MessageError{err}
	}
	return &Encoder{head: head(e.ID, m.Indexes), append: m.AppendBinary, message: m.Name()}, nil
}

func head(id int, indexes []int) []byte {
	data, _ := new(sr.ConfluentHeader).AppendEncode(nil, id, indexes) // it never fails
	return slices.Clip(data)
}

// Encode is a records.Encoder, for one goroutine.
func (e *Encoder) Encode(ctx context.Context, f records.Field) ([]byte, error) {
	document := f.Decoded
	if framed, found := recordview.Unframe(f.Bytes, f.Header); found && document == nil {
		return nil, fmt.Errorf("has %s already, and no decoded form: export it with --schema-registry, and keys with "+
			"--decode-keys", framed.Ref)
	} else if document == nil {
		document = f.Bytes
	} else if same, err := e.unchanged(ctx, f); same || err != nil {
		return nil, err
	}
	data, err := guarded(func() ([]byte, error) { return e.append(e.head, document) })
	if err != nil && string(document) == "null" {
		err = fmt.Errorf(`%w; a tombstone needs --tombstone, or "value":null without value_base64`, err)
	}
	if err != nil {
		return nil, fmt.Errorf("does not fit %s: %w", e.Name, err)
	}
	return data, nil
}
