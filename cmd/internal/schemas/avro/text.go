package avro

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Text is a schema as a registry has it.
type Text struct {
	JSON       string
	References []*Text
}

// object is a JSON object of a schema. An attribute of the wrong type counts as missing.
type object map[string]any

func (o object) text(name string) string {
	text, _ := o[name].(string)
	return text
}

// number also accepts one in quotes, as Avro does for a size.
func (o object) number(name string) (n int, valid, quoted bool) {
	_, quoted = o[name].(string)
	n, err := strconv.Atoi(fmt.Sprint(o[name]))
	return n, err == nil && n >= 0, quoted
}

// fullName returns the name of a record, an enum or a fixed, and the namespace inside of it.
func (o object) fullName(around string) (name, namespace string) {
	if own, given := o["namespace"].(string); given {
		around = own
	}
	if name = o.text("name"); !strings.Contains(name, ".") {
		name = around + "." + name
	}
	return strings.TrimPrefix(name, "."), name[:strings.LastIndexByte(name, '.')]
}

// contents names the attribute that a type can't do without.
var contents = map[string]string{"record": "fields", "error": "fields", "enum": "symbols", "fixed": "size",
	"array": "items", "map": "values"}

// fieldType returns the type of a field. The library goavro lets a field itself be an enum, an array and so on.
func (o object) fieldType() any {
	if o[contents[o.text("type")]] != nil {
		return map[string]any(o)
	}
	return o["type"]
}

// notJSON matches comments and the floats that JSON lacks, which Java and Python accept. It also matches strings, so
// that it finds nothing inside of them.
var notJSON = regexp.MustCompile(`(?s)"(?:[^"\\]|\\.)*"|/\*.*?\*/|//[^\n]*|NaN|-?Infinity`)

func parseJSON(text string) (document any, err error) {
	decode := func(text string) error {
		decoder := json.NewDecoder(strings.NewReader(text))
		decoder.UseNumber()
		return decoder.Decode(&document)
	}
	if decode(text) == nil {
		return document, nil
	}
	err = decode(notJSON.ReplaceAllStringFunc(text, func(found string) string {
		switch found[0] {
		case '"':
			return found
		case '/':
			return " "
		}
		return `"` + found + `"`
	}))
	if err != nil {
		return nil, fmt.Errorf("it is not JSON: %w", err)
	}
	return document, nil
}

// place is where a type stands.
type place struct {
	text      *Text
	namespace string
}

// definition is a record, an enum or a fixed. Its place is the one inside of it.
type definition struct {
	object object
	place
	name string
}

// definedKey holds the definition in the object that it is made of. No attribute from JSON has that type.
const definedKey = "(definition)"

// index has the definitions of all texts by their full names. Those of a reference come before those of its user.
type index struct {
	texts     []*Text
	documents map[*Text]any
	named     map[string][]*definition
}

func (x *index) add(t *Text) (err error) {
	if _, added := x.documents[t]; added {
		return nil
	} else if x.documents[t], err = parseJSON(t.JSON); err != nil {
		return err
	}
	for _, reference := range t.References {
		if err := x.add(reference); err != nil {
			return err
		}
	}
	x.texts = append(x.texts, t)
	x.collect(x.documents[t], place{text: t})
	return nil
}

func (x *index) collect(v any, at place) {
	if branches, ok := v.([]any); ok {
		for _, branch := range branches {
			x.collect(branch, at)
		}
	}
	o, ok := v.(map[string]any)
	if !ok {
		return
	}
	switch k, builtIn := kinds[object(o).text("type")]; {
	case !builtIn:
		x.collect(o["type"], at)
	case k == kindArray, k == kindMap:
		x.collect(o[contents[object(o).text("type")]], at)
	case k == kindRecord, k == kindEnum, k == kindFixed:
		d := &definition{object: o, place: at}
		d.name, d.namespace = d.object.fullName(at.namespace)
		o[definedKey], x.named[d.name] = d, append(x.named[d.name], d)
		fields, _ := o["fields"].([]any)
		for i := 0; k == kindRecord && i < len(fields); i++ {
			field, _ := fields[i].(map[string]any)
			x.collect(object(field).fieldType(), d.place)
		}
	}
}

// candidates returns the definitions that a name may stand for. A text's own hide those of others.
func (x *index) candidates(name string, at place) []*definition {
	all := x.named[at.namespace+"."+name]
	if all == nil || strings.Contains(name, ".") {
		all = x.named[strings.TrimPrefix(name, ".")]
	}
	if i := slices.IndexFunc(all, func(d *definition) bool { return d.text == at.text }); i >= 0 {
		return all[i : i+1]
	}
	return all
}

// A choice picks one of several definitions of a name, such as two versions, for the text that uses it.
type choice func(candidates []*definition, user *Text) *definition

// choices has what writers do: Confluent's registry and its Java clients take the first definition, and its Python
// client takes the last. A library that parses each reference on its own takes the nearest.
var choices = []choice{
	func(all []*definition, _ *Text) *definition { return all[0] },
	func(all []*definition, _ *Text) *definition { return all[len(all)-1] },
	nearest,
}

func nearest(all []*definition, user *Text) *definition {
	seen := map[*Text]bool{}
	for queue := []*Text{user}; len(queue) > 0; queue = queue[1:] {
		if t := queue[0]; !seen[t] {
			if i := slices.IndexFunc(all, func(d *definition) bool { return d.text == t }); i >= 0 {
				return all[i]
			}
			seen[t], queue = true, append(queue, t.References...)
		}
	}
	return all[0]
}
