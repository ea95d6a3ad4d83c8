package schemas

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/vtop-log/vtop/cmd/internal/recordview"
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
	// ordered has each reference after those that it needs. named has them by the names that the texts use.
	ordered []string
	named   map[string]string
	// texts has the references that were fetched, so that a cycle ends.
	texts map[version]string
	bytes int
}

type version struct {
	subject string
	number  int
}

// resolve fetches the references of a schema.
func (r *Registry) resolve(ctx context.Context, e entry) (*source, error) {
	s := &source{entry: e, named: map[string]string{}, texts: map[version]string{}, bytes: len(e.Text)}
	return s, s.fetch(withDeleted(ctx), r, e.References, 1)
}

// withDeleted also asks for deleted versions, which old records still need.
func withDeleted(ctx context.Context) context.Context { return sr.WithParams(ctx, sr.ShowDeleted) }

func (s *source) fetch(ctx context.Context, r *Registry, references []sr.SchemaReference, depth int) error {
	for _, ref := range references {
		v := version{ref.Subject, ref.Version}
		if _, asked := s.texts[v]; !asked {
			if err := s.fetchOne(ctx, r, v, depth); err != nil {
				return err
			}
		}
		if _, taken := s.named[ref.Name]; !taken || depth == 1 {
			s.named[ref.Name] = s.texts[v]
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
	s.texts[v] = e.Text
	if err := s.fetch(ctx, r, e.References, depth+1); err != nil {
		return err
	}
	s.ordered = append(s.ordered, e.Text)
	return nil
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
