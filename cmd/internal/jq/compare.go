package jq

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/itchyny/gojq"
)

// jq puts null before every number, every text after every number, and every object after those. It also compares times
// as texts, so 08:00:00.1Z comes before 08:00:00Z. That makes a search return wrong records. So each comparison becomes
// a call of ours. docs/schemas.md has the rules.

// compareName takes two values, the operator, and whether the second value is a literal.
const compareName = "_compare"

// inDefinitions replace the library's, which compare as jq does.
const inDefinitions = `def IN(s): any(. == s; .); def IN(source; s): any(source == s; .); .`

// mirrored has the operators that compare, and their meanings with the sides swapped.
var mirrored = map[gojq.Operator]gojq.Operator{gojq.OpEq: gojq.OpEq, gojq.OpNe: gojq.OpNe, gojq.OpGt: gojq.OpLt,
	gojq.OpLt: gojq.OpGt, gojq.OpGe: gojq.OpLe, gojq.OpLe: gojq.OpGe}

// withComparisons changes a parsed filter, and returns the function that it then needs.
func withComparisons(q *gojq.Query) gojq.CompilerOption {
	in, _ := gojq.Parse(inDefinitions) // it is valid
	q.FuncDefs = slices.Concat(in.FuncDefs, q.FuncDefs)
	replaceComparisons(reflect.ValueOf(q))
	return gojq.WithFunction(compareName, 4, 4, func(_ any, args []any) any {
		op, _ := args[2].(string)
		result, err := compare(args[0], args[1], op, args[3] == true)
		if err != nil {
			return err
		}
		return result
	})
}

func replaceComparisons(node reflect.Value) {
	switch node.Kind() {
	case reflect.Pointer:
		if replaceComparisons(node.Elem()); !node.IsNil() {
			if q, ok := node.Interface().(*gojq.Query); ok && mirrored[q.Op] != 0 {
				replaceComparison(q)
			}
		}
	case reflect.Struct:
		for i := range node.NumField() {
			replaceComparisons(node.Field(i))
		}
	case reflect.Slice:
		for i := range node.Len() {
			replaceComparisons(node.Index(i))
		}
	}
}

func replaceComparison(q *gojq.Query) {
	left, op, right, isLiteral := q.Left, q.Op, q.Right, gojq.TermTypeFalse
	if literal(left) && !literal(right) {
		left, op, right = right, mirrored[op], left
	}
	if literal(right) {
		isLiteral = gojq.TermTypeTrue
	}
	args := []*gojq.Query{left, right, {Term: &gojq.Term{Type: gojq.TermTypeString, Str: &gojq.String{Str: op.String()}}},
		{Term: &gojq.Term{Type: isLiteral}}}
	*q = gojq.Query{Meta: q.Meta, Imports: q.Imports, FuncDefs: q.FuncDefs,
		Term: &gojq.Term{Type: gojq.TermTypeFunc, Func: &gojq.Func{Name: compareName, Args: args}}}
}

func compare(a, b any, op string, toLiteral bool) (bool, error) {
	sign, areNumbers := compareSpelled(a, b)
	var err error
	switch {
	case areNumbers:
	case op == "==" || op == "!=":
		same, err := equal(a, b, toLiteral)
		return same == (op == "=="), err
	case isMissing(a, b) || isMissing(b, a):
		return false, nil
	default:
		sign, err = rank(a, b, toLiteral)
	}
	if op == "!=" {
		return sign != 0, nil
	}
	return sign < 0 && op[0] == '<' || sign > 0 && op[0] == '>' || sign == 0 && len(op) == 2, err
}

// isMissing reports whether v is neither less nor more than other: it is null, or an empty text in place of a time.
func isMissing(v, other any) bool {
	if v == "" {
		_, isTime := timeIn(other)
		return isTime
	}
	return v == nil
}

// mismatchStart begins the failure of a comparison, also after it has passed through the filter's process.
const mismatchStart = "can't compare "

// IsMismatch reports whether the filter has met a value in another form than it expects, so the record may well match.
// A word in place of a number is no such value.
func (f Failure) IsMismatch() bool { return strings.HasPrefix(string(f), mismatchStart) }

func mismatch(a any, with, advice string) error {
	return errors.New(mismatchStart + describe(a) + " with " + with + advice)
}

// equal is jq's ==, but also knows the other forms of times and decimals.
func equal(a, b any, toLiteral bool) (bool, error) {
	if gojq.Compare(a, b) == 0 {
		return true, nil
	}
	// A filter that has a text does not look for a decimal, and one that has a number does not look for a time.
	wantsText, wantsNumber := toLiteral && !isNumber(b), toLiteral && isNumber(b)
	if isNumber(a) {
		a, b = b, a
	}
	x, isTime := timeIn(a)
	switch y, _ := timeIn(b); {
	case isNumber(b) && isTime:
		return !wantsNumber && x.isInAnyUnit(b), nil
	case isNumber(b) && !wantsText:
		return equalsNumber(a, b)
	case x.hasClock && y.hasClock && x.form == y.form:
		sign, ok := x.compare(y, toLiteral)
		return ok && sign == 0, nil
	}
	return equalDecimals(a, b), nil
}

// rank fails for values without a natural order. The infinities of PostgreSQL have their right places among
// times.
func rank(a, b any, toLiteral bool) (int, error) {
	a, b = asDecimal(a), asDecimal(b)
	x, firstIsTime := timeIn(a)
	y, secondIsTime := timeIn(b)
	toClock := y.hasClock && y.form == sinceEpoch && toLiteral
	switch kind := gojq.TypeOf(a); {
	case secondIsTime && (a == "infinity" || a == "-infinity"):
	case firstIsTime && x.form == y.form && (toClock || x.hasClock && y.hasClock):
		if sign, ok := x.compare(y, toLiteral); ok {
			return sign, nil
		}
		return 0, mismatch(a, describe(b), "; a zone has only a name, and no offset")
	case isNumber(a) && secondIsTime:
		return 0, mismatch(a, "a time", "; in the field's unit, that is "+y.inUnits())
	case kind == "string" && isNumber(b):
		return 0, textAndNumber(a)
	case kind != gojq.TypeOf(b), kind == "object":
		return 0, mismatch(a, describe(b), "")
	case toClock:
		if sign, ok := compareText(a, y); ok {
			return sign, nil
		}
		return 0, mismatch(a, "a time", "")
	}
	return gojq.Compare(a, b), nil
}

func isNumber(v any) bool { return gojq.TypeOf(v) == "number" }

func describe(v any) string {
	switch v := v.(type) {
	case string:
		return fmt.Sprintf("the text %.40q", v)
	case bool:
		return fmt.Sprint(v)
	case []any:
		return "an array"
	case map[string]any:
		return "the object " + gojq.Preview(v)
	}
	return "the number " + gojq.Preview(v)
}
