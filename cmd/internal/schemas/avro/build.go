package avro

import (
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/vtop-log/vtop/cmd/internal/schemas/jsontext"
)

// builder makes the nodes of a schema. It ignores the definitions that the schema does not use.
type builder struct {
	*index
	choose choice
	built  map[*definition]*node
	chosen map[use]*definition
	// disputed is a name for which it had to choose.
	disputed string
}

// use is a name in a text.
type use struct {
	name string
	place
}

func (b *builder) build(v any, at place) (*node, error) {
	switch v := v.(type) {
	case []any:
		return b.union(v, at)
	case map[string]any:
		return b.object(v, at)
	case string:
		if k, builtIn := kinds[v]; builtIn && k <= kindBytes {
			return &node{kind: k, name: v, unique: v}, nil
		}
		return b.find(use{v, at})
	}
	return nil, fmt.Errorf("%.80s is in the place of a type", fmt.Sprint(v))
}

func (b *builder) find(u use) (*node, error) {
	if b.chosen[u] == nil {
		all := b.candidates(u.name, u.place)
		if len(all) == 0 {
			return nil, fmt.Errorf("type %q is not defined", u.name)
		} else if b.chosen[u] = all[0]; len(all) > 1 {
			b.chosen[u], b.disputed = b.choose(all, u.text), all[0].name
		}
	}
	return b.named(b.chosen[u])
}

func (b *builder) object(o object, at place) (*node, error) {
	if d, ok := o[definedKey].(*definition); ok {
		return b.named(d)
	}
	name := o.text("type")
	k, builtIn := kinds[name]
	if !builtIn {
		return b.build(o["type"], at)
	}
	n := &node{kind: k, name: name, unique: name}
	var err error
	if n.setLogicalType(o); k == kindArray || k == kindMap {
		n.items, err = b.build(o[contents[name]], at)
	}
	return n, err
}

func (b *builder) named(d *definition) (*node, error) {
	if n := b.built[d]; n != nil {
		return n, nil
	}
	kindName := d.object.text("type")
	n := &node{kind: kinds[kindName], name: d.name, unique: "t" + strconv.Itoa(len(b.built)), text: d.text}
	b.built[d] = n
	list, complete := d.object[contents[kindName]].([]any)
	if n.kind == kindFixed {
		n.size, complete, _ = d.object.number("size")
		n.setLogicalType(d.object)
	}
	if !complete {
		return nil, fmt.Errorf("%s %q has no valid %q", kindName, d.name, contents[kindName])
	}
	taken := map[string]bool{}
	for _, item := range list {
		m, err := b.member(n, item, d.place)
		if err != nil {
			return nil, err
		} else if n.kind == kindRecord && taken[m.name] {
			return nil, fmt.Errorf("record %q has the field %q twice", d.name, m.name)
		}
		m.quoted, taken[m.name] = jsontext.Quote(m.name), true
		n.members = append(n.members, m)
	}
	return n, nil
}

// member returns a symbol of an enum, or a field of a record.
func (b *builder) member(of *node, item any, at place) (m member, err error) {
	field, _ := item.(map[string]any)
	if of.kind == kindRecord {
		item = field["name"]
	}
	var ok bool
	if m.name, ok = item.(string); !ok {
		return m, fmt.Errorf("a member of %q has no name", of.name)
	} else if of.kind == kindRecord {
		m.fallback, m.optional = field["default"]
		m.node, err = b.build(object(field).fieldType(), at)
	}
	return m, err
}

// union tags the branches that would look alike in JSON, such as two records.
func (b *builder) union(branches []any, at place) (*node, error) {
	union, counts := &node{kind: kindUnion, name: "union"}, map[shape]int{}
	for _, branch := range branches {
		n, err := b.build(branch, at)
		if err != nil {
			return nil, err
		} else if n.kind == kindUnion {
			return nil, errors.New("a union is directly in a union")
		}
		union.members = append(union.members, member{name: n.name, quoted: jsontext.Quote(n.name), node: n})
		counts[n.shape()]++
	}
	union.mixed = counts[shapeNumber] > 0 && counts[shapeString] > 0
	for i, m := range union.members {
		union.members[i].tagged = m.shape() != shapeOther && counts[m.shape()] > 1
	}
	return union, nil
}

// setLogicalType ignores one that is invalid or does not fit its type, as Avro requires.
func (n *node) setLogicalType(o object) {
	switch name := o.text("logicalType"); {
	case name == "decimal" && (n.kind == kindBytes || n.kind == kindFixed):
		n.setDecimal(o)
	case name == "uuid":
		n.uuid = n.kind == kindFixed && n.size == uuidBytes
	case clocks[name] != nil && clocks[name].kind == n.kind:
		n.clock = clocks[name]
	}
}

// maxPrecision is far above that of any database.
const maxPrecision = 1 << 16

func (n *node) setDecimal(o object) {
	precision, valid, quoted := o.number("precision")
	scale, validScale, quotedScale := o.number("scale")
	if _, given := o["scale"]; !valid || quoted || given && (!validScale || quotedScale) {
		return
	}
	fits := n.kind == kindBytes || float64(precision) <= (8*float64(n.size)-1)*math.Log10(2)
	if fits && scale <= precision && precision <= maxPrecision {
		n.precision, n.scale = precision, scale
	}
}
