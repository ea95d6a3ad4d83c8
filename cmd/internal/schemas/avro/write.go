package avro

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/vtop-log/vtop/cmd/internal/schemas/jsontext"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// appendBinary encodes a document. If the schema is a string, the quotes are optional.
func (l library) appendBinary(dst []byte, root *node, text []byte) ([]byte, error) {
	if root.kind == kindString && !bytes.HasPrefix(text, []byte(`"`)) && bytes.IndexByte(text, 0) < 0 {
		var err error
		if text, err = jsontext.AppendString(nil, text); err != nil {
			return nil, err
		}
	}
	document, err := jsontext.Parse(text)
	if err != nil {
		return nil, err
	}
	c := converter{steps: minSteps + stepsPerByte*len(text), lostDefaults: l.lostDefaults}
	value, err := c.convert(root, document)
	if err != nil {
		return nil, err
	} else if data, ok := value.([]byte); ok && root.isBareBytes() {
		return append(dst, data...), nil
	}
	return l.schema.AppendEncode(dst, value)
}

// converter checks a document, and turns it into the values that the library encodes. The library alone would ignore
// an unknown field, round a time, and guess the branch of a union.
type converter struct {
	// steps limits the attempts, which unions inside of unions multiply.
	steps        int
	lostDefaults map[*Text]bool
}

const minSteps, stepsPerByte = 100_000, 100

var errTooManyAttempts = errors.New(`its unions can be read in too many ways: name their branches, as in {"NAME": …}`)

// misfit is a value that does not fit its type.
type misfit struct{ path, problem string }

func (m *misfit) Error() string {
	if m.path == "" {
		return m.problem
	}
	return m.path + ": " + m.problem
}

// within puts a step in front of the path of a misfit.
func within(step string, err error) error {
	if m, ok := errors.AsType[*misfit](err); ok && len(m.path) < 200 {
		m.path = step + m.path
	}
	return err
}

func mismatch(v any, want string) error {
	got := "an object"
	switch v.(type) {
	case []any:
		got = "an array"
	case map[string]any:
	default:
		text, _ := json.Marshal(v) // it was JSON
		got = fmt.Sprintf("%.80s", text)
	}
	return &misfit{problem: "got " + got + ", want " + want}
}

func (c *converter) convert(n *node, v any) (any, error) {
	if c.steps--; c.steps < 0 {
		return nil, errTooManyAttempts
	}
	items, isArray := v.([]any)
	fields, isObject := v.(map[string]any)
	switch {
	case n.kind == kindUnion:
		return c.union(n, v)
	case n.kind == kindArray && isArray:
		return c.array(n, items)
	case n.kind == kindMap && isObject:
		return c.entries(n, fields)
	case n.kind == kindRecord && isObject:
		return c.record(n, fields)
	}
	if out, ok := n.scalar(v); ok {
		return out, nil
	}
	return nil, mismatch(v, n.description())
}

func (c *converter) array(n *node, items []any) (_ any, err error) {
	out := make([]any, len(items))
	for i, item := range items {
		if out[i], err = c.convert(n.items, item); err != nil {
			return nil, within(fmt.Sprintf("[%d]", i), err)
		}
	}
	return out, nil
}

func (c *converter) entries(n *node, fields map[string]any) (_ any, err error) {
	out := make(map[string]any, len(fields))
	for name, item := range fields {
		if out[name], err = c.convert(n.items, item); err != nil {
			return nil, within(fmt.Sprintf("[%.80q]", name), err)
		}
	}
	return out, nil
}

// record leaves out the missing fields that have defaults, which the library fills in.
func (c *converter) record(n *node, fields map[string]any) (_ any, err error) {
	out := make(map[string]any, len(n.members))
	if err := n.checkNames(fields); err != nil {
		return nil, err
	}
	for _, m := range n.members {
		v, given := fields[m.name]
		if !given && m.optional && !c.lostDefaults[n.text] {
			continue
		} else if !given && c.lostDefaults[n.text] {
			return nil, &misfit{"." + m.name, "the field is missing, and the schema has invalid defaults, so none is used"}
		}
		if out[m.name], err = c.convert(m.node, v); err != nil && !given {
			return nil, &misfit{"." + m.name, "the field is missing, and has no default"}
		} else if err != nil {
			return nil, within("."+m.name, err)
		}
	}
	return out, nil
}

func (n *node) checkNames(fields map[string]any) error {
	known := 0
	for _, m := range n.members {
		if _, given := fields[m.name]; given {
			known++
		}
	}
	if known == len(fields) {
		return nil
	}
	names := n.memberNames()
	unknown := slices.DeleteFunc(slices.Sorted(maps.Keys(fields)), func(f string) bool {
		return slices.Contains(names, f)
	})
	return &misfit{problem: fmt.Sprintf("%s has no field %.80q; its fields are %s", n.name, unknown[0],
		phrase.UpTo(shownNames, names))}
}

const shownNames = 20

func (n *node) memberNames() (names []string) {
	for _, m := range n.members {
		names = append(names, m.name)
	}
	return names
}

// union returns the library's form of a branch: nil, or a map with its name. The document may have that form too.
func (c *converter) union(n *node, v any) (any, error) {
	tag, inner, hasTag := n.tagOf(v)
	if !hasTag || !tag.tagged {
		if out, err := c.untagged(n, v); err == nil || !hasTag {
			return out, err
		}
	}
	out, err := c.convert(tag.node, inner)
	return tag.wrap(out), err
}

func (n *node) tagOf(v any) (_ member, inner any, found bool) {
	if fields, _ := v.(map[string]any); len(fields) == 1 {
		for _, m := range n.members {
			if inner, found = fields[m.name]; found {
				return m, inner, true
			}
		}
	}
	return member{}, nil, false
}

func (m member) wrap(v any) any {
	if m.kind == kindNull {
		return nil
	}
	return map[string]any{m.unique: v}
}

// untagged finds the branch that a value fits. A number takes the first one that keeps all its digits.
func (c *converter) untagged(n *node, v any) (out any, _ error) {
	var fitting, wanted []string
	var inside []error // the errors of the branches that are the same kind of container as the value
	number, isNumber := v.(json.Number)
	for _, m := range n.members {
		converted, err := c.convert(m.node, v)
		switch _, isText := v.(string); {
		case errors.Is(err, errTooManyAttempts):
			return nil, err
		case err != nil:
			if wanted = append(wanted, m.description()); m.contains(v) {
				inside = append(inside, err)
			}
		case isNumber && m.clock == nil && keepsDigits(converted, number), isText && m.shape() == shapeString && !m.tagged:
			return m.wrap(converted), nil
		case isNumber && m.kind == kindFloat && out != nil, isNumber && m.clock != nil && out != nil:
		default:
			out, fitting = m.wrap(converted), append(fitting, m.name)
		}
	}
	switch {
	case len(fitting) > 1 && !isNumber:
		return nil, &misfit{problem: fmt.Sprintf(`the value fits %s: name the branch, as in {%q: …}`,
			phrase.AllOf(fitting), fitting[0])}
	case len(fitting) > 0:
		return out, nil
	case len(inside) == 1:
		return nil, inside[0]
	}
	return nil, mismatch(v, phrase.AnyOf(wanted))
}

// contains reports whether a value is the kind of container that the type is.
func (n *node) contains(v any) bool {
	_, isArray := v.([]any)
	_, isObject := v.(map[string]any)
	return isArray && n.kind == kindArray || isObject && n.shape() == shapeObject
}
