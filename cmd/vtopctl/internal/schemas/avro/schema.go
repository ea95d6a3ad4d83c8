// Package avro converts between Avro's binary encoding and the JSON that docs/schemas.md describes.
//
// The library parses schemas and encodes. Decoding is ours (read.go), because the library's can't be limited: it turns
// 60 KB of nested arrays of nulls into more than 1 GiB.
package avro

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/avro"

	"github.com/vtop-log/vtop/cmd/vtopctl/internal/schemas/jsontext"
)

// Schema is a parsed schema. It is safe for concurrent use.
type Schema struct {
	library *avro.Schema
	root    *node
	// lostDefaults says that the schema was parsed without its defaults.
	lostDefaults bool
}

type kind uint8

const (
	kindNull kind = iota
	kindBoolean
	kindInt
	kindLong
	kindFloat
	kindDouble
	kindString
	kindBytes
	kindFixed
	kindEnum
	kindArray
	kindMap
	kindRecord
	kindUnion
)

var kinds = map[string]kind{"null": kindNull, "boolean": kindBoolean, "int": kindInt, "long": kindLong,
	"float": kindFloat, "double": kindDouble, "string": kindString, "bytes": kindBytes, "fixed": kindFixed,
	"enum": kindEnum, "array": kindArray, "map": kindMap, "record": kindRecord, "error": kindRecord, "union": kindUnion}

// node is a type. A recursive type points to itself.
type node struct {
	kind kind
	// name is the full name of a record, an enum or a fixed, and otherwise that of the kind.
	name string
	// members are the fields of a record, the branches of a union, or the symbols of an enum.
	members []member
	// items is the type of the items of an array or a map.
	items *node
	size  int
	// mixed says that a union has both numbers and strings.
	mixed bool

	// The logical types. A precision above zero marks a decimal.
	precision, scale int
	clock            *clock
	uuid             bool
}

type member struct {
	name   string
	quoted []byte
	*node
	// optional says that a field has a default, and tagged that a branch is shown with its name.
	optional, tagged bool
}

// Parse reads a schema. references has the schemas that it needs, each after those that it needs in turn.
func Parse(text string, references []string) (_ *Schema, err error) {
	var cache avro.SchemaCache
	var s Schema
	for _, text := range append(slices.Clip(references), text) {
		if s.library, err = cache.Parse(text, avro.WithLaxNames(nil)); err != nil {
			s.library, _ = cache.Parse(withoutOddities(text), avro.WithLaxNames(nil)) // the first error says more
			if s.lostDefaults = true; s.library == nil {
				return nil, err
			}
		}
	}
	s.root, err = names{}.convert(s.library.Root(), "")
	return &s, err
}

// withoutOddities removes what other libraries tolerate, and what does not change the encoding: defaults, which may not
// fit their types, and invalid decimals.
func withoutOddities(text string) string {
	document, err := jsontext.Parse([]byte(text))
	if err != nil {
		return text
	}
	removeOddities(document)
	out, _ := json.Marshal(document) // it was JSON
	return string(out)
}

func removeOddities(document any) {
	switch v := document.(type) {
	case []any:
		for _, item := range v {
			removeOddities(item)
		}
	case map[string]any:
		delete(v, "default")
		if v["logicalType"] == "decimal" {
			alone, _ := json.Marshal(v) // it was JSON
			if _, err := avro.Parse(string(alone), avro.WithLaxNames(nil)); err != nil {
				delete(v, "logicalType")
			}
		}
		for _, child := range v {
			removeOddities(child)
		}
	}
}

// names has the named types by their full names.
type names map[string]*node

func (known names) convert(from *avro.SchemaNode, namespace string) (n *node, err error) {
	k, builtIn := kinds[from.Type]
	if !builtIn {
		return known.find(from.Type, namespace)
	}
	n = &node{kind: k, name: from.Type, size: from.Size}
	if k == kindRecord || k == kindEnum || k == kindFixed {
		if n.name = from.Name; !strings.Contains(n.name, ".") {
			n.name = from.Namespace + "." + n.name
		}
		namespace = n.name[:strings.LastIndexByte(n.name, '.')]
		n.name = strings.TrimPrefix(n.name, ".")
		known[n.name] = n
	}
	switch k {
	case kindArray:
		n.items, err = known.convert(from.Items, namespace)
	case kindMap:
		n.items, err = known.convert(from.Values, namespace)
	case kindEnum:
		for _, symbol := range from.Symbols {
			n.members = append(n.members, member{name: symbol, quoted: jsontext.Quote(symbol)})
		}
	case kindRecord:
		for _, f := range from.Fields {
			m := member{name: f.Name, quoted: jsontext.Quote(f.Name), optional: f.HasDefault}
			if m.node, err = known.convert(&f.Type, namespace); err != nil {
				return nil, err
			}
			n.members = append(n.members, m)
		}
	case kindUnion:
		err = known.addBranches(n, from.Branches, namespace)
	default:
		n.setLogicalType(from)
	}
	return n, err
}

func (known names) find(name, namespace string) (*node, error) {
	if n := known[namespace+"."+name]; n != nil && !strings.Contains(name, ".") {
		return n, nil
	} else if n := known[strings.TrimPrefix(name, ".")]; n != nil {
		return n, nil
	}
	return nil, fmt.Errorf("type %q is not defined", name)
}

// addBranches tags the branches that would look alike in JSON, such as two records.
func (known names) addBranches(union *node, branches []avro.SchemaNode, namespace string) error {
	counts := map[shape]int{}
	for i := range branches {
		n, err := known.convert(&branches[i], namespace)
		if err != nil {
			return err
		}
		union.members = append(union.members, member{name: n.name, quoted: jsontext.Quote(n.name), node: n})
		counts[n.shape()]++
	}
	union.mixed = counts[shapeNumber] > 0 && counts[shapeString] > 0
	for i, m := range union.members {
		union.members[i].tagged = m.shape() != shapeOther && counts[m.shape()] > 1
	}
	return nil
}

// shape is the type that a value has in JSON. A union has only one branch of each type that is shapeOther.
type shape uint8

const (
	shapeOther shape = iota
	shapeNumber
	shapeString
	shapeObject
)

func (n *node) shape() shape {
	switch {
	case n.kind == kindRecord, n.kind == kindMap:
		return shapeObject
	case n.precision > 0, n.clock == nil && n.kind >= kindInt && n.kind <= kindDouble:
		return shapeNumber
	case n.kind == kindString, n.kind == kindBytes, n.kind == kindFixed, n.kind == kindEnum, n.clock != nil:
		return shapeString
	}
	return shapeOther
}

// setLogicalType ignores one that does not fit its type, as Avro requires.
func (n *node) setLogicalType(from *avro.SchemaNode) {
	switch c := clocks[from.LogicalType]; {
	case from.LogicalType == "decimal" && (n.kind == kindBytes || n.kind == kindFixed):
		n.precision, n.scale = from.Precision, from.Scale
	case from.LogicalType == "uuid":
		n.uuid = n.kind == kindFixed && n.size == uuidBytes
	case c != nil && c.kind == n.kind:
		n.clock = c
	}
}

const uuidBytes = 16

// isBareBytes reports whether the serializers write the data itself, without Avro's length.
func (s *Schema) isBareBytes() bool { return s.root.kind == kindBytes }
