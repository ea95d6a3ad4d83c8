package avro

import (
	"encoding/json"

	"github.com/twmb/avro"
)

// library encodes values that a converter has made.
type library struct {
	schema *avro.Schema
	// lostDefaults has the texts whose defaults it lacks, because one does not fit its type. Registries tolerate that.
	lostDefaults map[*Text]bool
}

func newLibrary(root *node, texts []*Text) (l library, err error) {
	parse := func() (err error) {
		text, _ := json.Marshal(l.describe(root, map[*node]bool{})) // its parts were JSON
		l.schema, err = avro.Parse(string(text), avro.WithLaxNames(nil))
		return err
	}
	if l.lostDefaults = map[*Text]bool{}; parse() == nil {
		return l, nil
	}
	for _, t := range texts {
		l.lostDefaults[t] = true
	}
	for _, t := range texts {
		l.lostDefaults[t] = false
		l.lostDefaults[t] = parse() != nil
	}
	err = parse()
	return l, err
}

// describe returns the schema of a node, without logical types, which the converter applies.
func (l library) describe(n *node, defined map[*node]bool) any {
	if n.kind <= kindBytes || defined[n] {
		return n.unique
	}
	members := []any{}
	switch defined[n] = true; n.kind {
	case kindArray, kindMap:
		return object{"type": n.name, contents[n.name]: l.describe(n.items, defined)}
	case kindFixed:
		return object{"type": "fixed", "name": n.unique, "size": n.size}
	case kindEnum:
		return object{"type": "enum", "name": n.unique, "symbols": append([]string{}, n.memberNames()...)}
	case kindUnion:
		for _, m := range n.members {
			members = append(members, l.describe(m.node, defined))
		}
		return members
	}
	for _, m := range n.members {
		field := object{"name": m.name, "type": l.describe(m.node, defined)}
		if members = append(members, field); m.optional && !l.lostDefaults[n.text] {
			field["default"] = m.fallback
		}
	}
	return object{"type": "record", "name": n.unique, "fields": members}
}
