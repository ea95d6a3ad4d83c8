// Package avro converts between Avro's binary encoding and the JSON that docs/schemas.md describes.
//
// Parsing is ours (text.go, build.go), and looks only at what decides the bytes, because the library refuses schemas
// that registries accept. So is decoding (read.go), because the library's can't be limited: it turns 60 KB of nested
// arrays of nulls into more than 1 GiB. The library encodes, with a schema that we make for it (library.go).
package avro

import (
	"bytes"
	"cmp"
	"fmt"
	"sync"
)

// Schema is a parsed schema. It is safe for concurrent use.
type Schema struct {
	// roots has the type of the data. If the name disputed has several definitions, it has one for each of the choices.
	roots    []*node
	disputed string
	library  func() (library, error)
}

// Parse reads a schema.
func Parse(t *Text) (*Schema, error) {
	x := &index{documents: map[*Text]any{}, named: map[string][]*definition{}}
	if err := x.add(t); err != nil {
		return nil, err
	}
	s := new(Schema)
	for i := 0; i == 0 || i < len(choices) && s.disputed != ""; i++ {
		b := builder{index: x, choose: choices[i], built: map[*definition]*node{}, chosen: map[use]*definition{}}
		root, err := b.build(x.documents[t], place{text: t})
		if err != nil {
			return nil, err
		}
		s.roots, s.disputed = append(s.roots, root), cmp.Or(s.disputed, b.disputed)
	}
	texts := x.texts
	s.library = sync.OnceValues(func() (library, error) { return newLibrary(s.roots[0], texts) })
	return s, nil
}

// AppendJSON decodes data, which must be exactly one value. Where writers differ, the data must fit only one.
func (s *Schema) AppendJSON(dst, data []byte) ([]byte, error) {
	out, err := s.roots[0].appendJSON(dst, data)
	for _, root := range s.roots[1:] {
		switch other, otherErr := root.appendJSON(nil, data); {
		case otherErr != nil:
		case err != nil:
			out, err = append(dst, other...), nil
		case !bytes.Equal(out[len(dst):], other):
			return nil, s.dispute()
		}
	}
	return out, err
}

// AppendBinary encodes a document in the form that AppendJSON writes. Where readers differ, all must read the same.
func (s *Schema) AppendBinary(dst, text []byte) ([]byte, error) {
	l, err := s.library()
	if err != nil {
		return nil, fmt.Errorf("vtopctl can't write with this schema: %w", err)
	}
	out, err := l.appendBinary(dst, s.roots[0], text)
	if err != nil || s.disputed == "" {
		return out, err
	}
	want, _ := s.roots[0].appendJSON(nil, out[len(dst):])
	for _, root := range s.roots[1:] {
		if got, err := root.appendJSON(nil, out[len(dst):]); err != nil || !bytes.Equal(got, want) {
			return nil, s.dispute()
		}
	}
	return out, nil
}

func (s *Schema) dispute() error {
	return fmt.Errorf("the references define %.80s in several ways, and clients differ in which they take: let them "+
		"all refer to one version", s.disputed)
}
