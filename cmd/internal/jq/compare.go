package jq

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/itchyny/gojq"
)

// jq compares times as texts, so 08:00:00.1Z comes before 08:00:00Z, and it sorts every text after every number. Both
// make a search return wrong records. So a comparison with such a literal passes its other side through a function.

const (
	asTime   = "_as_time"
	asNumber = "_as_number"
)

var (
	orderings   = []gojq.Operator{gojq.OpGt, gojq.OpLt, gojq.OpGe, gojq.OpLe}
	conversions = []gojq.CompilerOption{
		gojq.WithFunction(asTime, 0, 0, func(v any, _ []any) any {
			if text, ok := v.(string); ok {
				v, _ = sortableTime(text)
			}
			return v
		}),
		gojq.WithFunction(asNumber, 0, 0, func(v any, _ []any) any {
			if text, ok := v.(string); ok {
				return fmt.Errorf("the text %.40q is compared with a number", text)
			}
			return v
		}),
	}
)

// sortableTime returns a time of RFC 3339 in UTC and with a fixed width, and any other text as it is.
func sortableTime(text string) (_ string, isTime bool) {
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return text, false
	}
	return t.UTC().Format("2006-01-02T15:04:05.000000000Z"), true
}

// convertComparisons changes all comparisons below a node of a parsed filter.
func convertComparisons(node reflect.Value) {
	switch node.Kind() {
	case reflect.Pointer:
		if convertComparisons(node.Elem()); !node.IsNil() {
			if q, ok := node.Interface().(*gojq.Query); ok {
				q.Left = converted(q.Left, q.Op, q.Right)
				q.Right = converted(q.Right, q.Op, q.Left)
			}
		}
	case reflect.Struct:
		for i := range node.NumField() {
			convertComparisons(node.Field(i))
		}
	case reflect.Slice:
		for i := range node.Len() {
			convertComparisons(node.Index(i))
		}
	}
}

// converted returns one side of a comparison, with the function that the other side calls for.
func converted(side *gojq.Query, op gojq.Operator, other *gojq.Query) *gojq.Query {
	ordering, name := slices.Contains(orderings, op), asNumber
	if !ordering && op != gojq.OpEq && op != gojq.OpNe || !literal(other) || len(other.Term.SuffixList) > 0 {
		return side
	}
	if text := other.Term.Str; text != nil {
		var isTime bool
		if text.Str, isTime = sortableTime(text.Str); !isTime {
			return side
		}
		name = asTime
	} else if !ordering {
		return side
	}
	return &gojq.Query{Left: side, Op: gojq.OpPipe,
		Right: &gojq.Query{Term: &gojq.Term{Type: gojq.TermTypeFunc, Func: &gojq.Func{Name: name}}}}
}

// Document is a JSON text that others are compared with.
type Document struct {
	value any
	valid bool
}

// NewDocument accepts a text that is not JSON, which equals no document.
func NewDocument(text []byte) Document {
	value, valid := parse(text)
	return Document{value, valid}
}

// Equals is jq's ==.
func (d Document) Equals(text []byte) bool {
	if !d.valid || len(text) > smallDocument {
		return false
	}
	other, valid := parse(text)
	return valid && gojq.Compare(d.value, other) == 0
}
