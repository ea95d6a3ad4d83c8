package jq

import (
	"slices"
	"strings"

	"github.com/itchyny/gojq"
)

// A simple filter only selects and compares parts of the document. It cannot define functions or build values, so its
// memory is in proportion to the document, and each of its steps is short. All that this file does not list is not
// simple, including what a later version of the library adds.

// smallDocument is the size up to which a simple filter runs in the caller's process.
const smallDocument = 64 << 10

var (
	simpleOperators = []gojq.Operator{gojq.OpPipe, gojq.OpComma, gojq.OpEq, gojq.OpNe, gojq.OpGt, gojq.OpLt, gojq.OpGe,
		gojq.OpLe, gojq.OpAnd, gojq.OpOr, gojq.OpAlt}
	simpleFunctions = []string{keyVariable, "select", "not", "any", "all", "IN", "has", "length", "type", "first",
		"startswith", "endswith", "ascii_downcase", "ascii_upcase", "strings", "numbers", "objects", "arrays", "values"}
	// searchFunctions are simple with a short literal text. Their time is the product of two sizes.
	searchFunctions = []string{"contains", "test"}
)

const shortPattern = 200

// simpleQuery is true for nil, which is a part that the filter leaves out.
func simpleQuery(q *gojq.Query) bool {
	switch {
	case q == nil:
		return true
	case len(q.FuncDefs)+len(q.Patterns)+len(q.Imports) > 0:
		return false
	case q.Term != nil:
		return simpleTerm(q.Term)
	}
	return slices.Contains(simpleOperators, q.Op) && simpleQuery(q.Left) && simpleQuery(q.Right)
}

func simpleTerm(t *gojq.Term) bool {
	if slices.ContainsFunc(t.SuffixList, func(s *gojq.Suffix) bool { return s.Index != nil && !simpleIndex(s.Index) }) {
		return false
	}
	switch t.Type {
	case gojq.TermTypeIdentity, gojq.TermTypeNull, gojq.TermTypeTrue, gojq.TermTypeFalse, gojq.TermTypeNumber:
		return true
	case gojq.TermTypeString:
		return len(t.Str.Queries) == 0
	case gojq.TermTypeUnary:
		return simpleTerm(t.Unary.Term)
	case gojq.TermTypeIndex:
		return simpleIndex(t.Index)
	case gojq.TermTypeQuery:
		return simpleQuery(t.Query)
	case gojq.TermTypeFunc:
		return simpleCall(t.Func)
	}
	return false
}

// simpleIndex accepts only literals: an array as the index searches for that array.
func simpleIndex(i *gojq.Index) bool {
	return (i.Str == nil || len(i.Str.Queries) == 0) && literal(i.Start) && literal(i.End)
}

func literal(q *gojq.Query) bool {
	return q == nil || simpleQuery(q) && q.Term != nil &&
		(q.Term.Type == gojq.TermTypeNumber || q.Term.Type == gojq.TermTypeString)
}

func simpleCall(f *gojq.Func) bool {
	if slices.Contains(searchFunctions, f.Name) {
		return !slices.ContainsFunc(f.Args, func(q *gojq.Query) bool { return !shortText(q) })
	}
	return slices.Contains(simpleFunctions, f.Name) &&
		!slices.ContainsFunc(f.Args, func(q *gojq.Query) bool { return !simpleQuery(q) })
}

// shortText refuses a brace, with which a regular expression repeats a part up to a thousand times.
func shortText(q *gojq.Query) bool {
	return literal(q) && q.Term.Str != nil && len(q.Term.Str.Str) <= shortPattern &&
		!strings.Contains(q.Term.Str.Str, "{")
}
