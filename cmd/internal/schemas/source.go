package schemas

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/cmd/internal/schemas/avro"
)

// The limits of one schema with all that it refers to.
const (
	maxReferences  = 500
	maxDepth       = 32
	maxSourceBytes = maxResponse
)

// The names of the formats.
const (
	formatAvro     = "Avro"
	formatProtobuf = "Protobuf"
	formatJSON     = "JSON Schema"
)

var formats = map[string]string{"": formatAvro, "AVRO": formatAvro, "PROTOBUF": formatProtobuf, "JSON": formatJSON}

// source is the text of a schema and of its references.
type source struct {
	entry
	// tree has the texts with their references. named has them by the names that the texts use.
	tree  *avro.Text
	named map[string]string
	// texts has the references that were fetched, so that a cycle ends.
	texts map[version]*avro.Text
	bytes int
}

type version struct {
	subject string
	number  int
}

// resolve fetches the references of a schema.
func (r *Registry) resolve(ctx context.Context, e entry) (*source, error) {
	s := &source{entry: e, tree: &avro.Text{JSON: e.Text}, named: map[string]string{},
		texts: map[version]*avro.Text{}, bytes: len(e.Text)}
	return s, s.fetch(withDeleted(ctx), r, e, s.tree, 1)
}

// withDeleted also asks for deleted versions, which old records still need.
func withDeleted(ctx context.Context) context.Context { return sr.WithParams(ctx, sr.ShowDeleted) }

// fetch adds the references of an entry to its text.
func (s *source) fetch(ctx context.Context, r *Registry, parent entry, text *avro.Text, depth int) error {
	for _, ref := range parent.References {
		v := version{inContextOf(parent.Subject, ref.Subject), ref.Version}
		if s.texts[v] == nil {
			if err := s.fetchOne(ctx, r, v, depth); err != nil {
				return err
			}
		}
		if !slices.Contains(text.References, s.texts[v]) {
			text.References = append(text.References, s.texts[v])
		}
		if _, taken := s.named[ref.Name]; !taken || depth == 1 {
			s.named[ref.Name] = s.texts[v].JSON
		}
	}
	return nil
}

func (s *source) fetchOne(ctx context.Context, r *Registry, v version, depth int) error {
	if len(s.texts) >= maxReferences || depth > maxDepth {
		return fmt.Errorf("it has more than %d references, or more than %d levels of them", maxReferences, maxDepth)
	}
	e, err := r.byVersion(ctx, v.subject, strconv.Itoa(v.number))
	if err != nil {
		return fmt.Errorf("its reference to version %d of %q: %w", v.number, v.subject, err)
	} else if s.bytes += len(e.Text); s.bytes > maxSourceBytes {
		return fmt.Errorf("with its references, it is %w", errTooLarge)
	}
	s.texts[v] = &avro.Text{JSON: e.Text}
	return s.fetch(ctx, r, e, s.texts[v], depth+1)
}

// ofRegistry reports whether an error says nothing about the schema.
func ofRegistry(ctx context.Context, err error) bool {
	return err != nil && ctx.Err() != nil || errors.Is(err, recordview.ErrRegistry) ||
		errors.Is(err, recordview.ErrRegistryAuth)
}

func unknownFormat(e entry) error { return fmt.Errorf("vtop does not know the format %.40q", e.Type) }

// guarded turns the panic of a library into an error. Schemas and records come from other people, and one bad record
// must not end a search or the console.
func guarded[T any](f func() (T, error)) (_ T, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("internal error: %v", cause)
		}
	}()
	return f()
}
