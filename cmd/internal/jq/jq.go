// Package jq tests JSON documents with a filter in jq's syntax, within limits on time and memory.
//
// The library cannot limit memory, and a single step such as "x" * 2e9 cannot be interrupted. So a filter runs in a
// process of its own (process.go), unless it builds no values and the document is small (simple.go). Neither way gives
// it files, modules or environment variables.
package jq

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/itchyny/gojq"

	"github.com/vtop-log/vtop/internal/base/input"
)

// The limits of a filter. Memory applies to each document, and time to each MiB of it.
const (
	maxText   = 4 << 10
	maxTime   = 2 * time.Second
	maxMemory = 256 << 20
)

var (
	// ErrLimit means that the filter was stopped.
	ErrLimit  = errors.New("the filter has exceeded its limit")
	errTime   = fmt.Errorf("%w of %s for each MiB of a record", ErrLimit, maxTime)
	errMemory = fmt.Errorf("%w of %d MiB for one record", ErrLimit, maxMemory>>20)
)

// Failure says why a filter has no answer for one document. It may have one for the next.
type Failure string

func (f Failure) Error() string { return string(f) }

// NotJSON is the failure for a document that can't be parsed.
const NotJSON Failure = "the value is not JSON"

// Program is a compiled filter. It is safe for concurrent use.
type Program struct {
	text    string
	code    *gojq.Code
	simple  bool
	usesKey bool
}

const keyVariable = "$key"

const example = `.customer.id == 17 and .status == "open"`

// Compile parses a filter. Its input is a record's value, and $key is the record's key.
func Compile(text string) (*Program, error) {
	if text = input.Trim(text); len(text) > maxText {
		return nil, fmt.Errorf("it has %d bytes, and the limit is %d", len(text), maxText)
	}
	query, err := gojq.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%w; %s", err, adviceFor(text))
	} else if err := checkIsCondition(query); err != nil {
		return nil, err
	}
	simple := simpleQuery(query)
	code, err := gojq.Compile(query, withComparisons(query), gojq.WithVariables([]string{keyVariable}))
	if err != nil {
		return nil, fmt.Errorf("%w; %s", err, adviceFor(text))
	}
	return &Program{text: text, code: code, simple: simple, usesKey: strings.Contains(text, keyVariable)}, nil
}

var modules = regexp.MustCompile(`^(import|include)\s|\binputs?\b`)

func adviceFor(text string) string {
	switch {
	case modules.MatchString(text):
		return "a filter sees one record, and no files"
	case strings.ContainsAny(text, "'‘’“”„"):
		return `write texts in straight double quotes, as in ` + example
	case strings.Contains(text, "&&") || strings.Contains(text, "||"):
		return `join conditions with "and" and "or", as in ` + example
	}
	return "a field begins with a dot, and a text is in double quotes, as in " + example
}

// checkIsCondition refuses valid filters that are slips of the pen, and would match every record.
func checkIsCondition(q *gojq.Query) error {
	switch t := q.Term; {
	case q.Op == gojq.OpAssign:
		return errors.New("= sets a field, so every record would match; compare with ==, as in " + example)
	case q.Op == gojq.OpAnd, q.Op == gojq.OpOr:
		if err := checkIsCondition(q.Left); err != nil {
			return err
		}
		return checkIsCondition(q.Right)
	case q.Op == gojq.OpPipe:
		return checkIsCondition(q.Right)
	case t == nil && q.Left == nil:
		return errors.New("it has no condition; want one such as " + example)
	case t == nil || len(t.SuffixList) > 0:
	case t.Type == gojq.TermTypeQuery:
		return checkIsCondition(t.Query)
	case t.Type == gojq.TermTypeFunc && t.Func.Name == "select" && len(t.Func.Args) == 1:
		return checkIsCondition(t.Func.Args[0])
	case t.Type == gojq.TermTypeString, t.Type == gojq.TermTypeNumber, t.Type == gojq.TermTypeObject:
		return fmt.Errorf("%.80s is always true; want a condition without quotes around it, such as %s", t, example)
	}
	return nil
}

// UsesKey reports whether the filter may read $key.
func (p *Program) UsesKey() bool { return p.usesKey }

// fieldName also matches texts, comments and numbers, so that it finds no name inside of them.
var fieldName = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|#.*|\b\d+\.\w*|\.([A-Za-z_]\w*)`)

// Fields returns the names that follow a dot in a filter that builds no objects of its own.
func (p *Program) Fields() (names []string) {
	for _, m := range fieldName.FindAllStringSubmatch(p.text, -1) {
		if p.simple && m[1] != "" && !slices.Contains(names, m[1]) {
			names = append(names, m[1])
		}
	}
	return names
}

// Matcher applies a program to one document after another. It must be closed.
type Matcher struct {
	program *Program
	// process is nil until a document needs it.
	process *process
}

// NewMatcher returns a matcher for one goroutine.
func (p *Program) NewMatcher() *Matcher { return &Matcher{program: p} }

// Matches reports whether any output of the filter is neither false nor null. value and key are JSON, and nil is null.
// After an error other than a Failure, the matcher can only be closed.
func (m *Matcher) Matches(ctx context.Context, value, key []byte) (_ bool, err error) {
	if m.program.simple && len(value)+len(key) <= smallDocument {
		ctx, cancel := context.WithTimeoutCause(ctx, maxTime, errTime)
		defer cancel()
		return m.program.run(ctx, value, key)
	}
	if m.process == nil {
		if m.process, err = startProcess(m.program.text); err != nil {
			return false, fmt.Errorf("can't start the process for the filter: %w", err)
		}
	}
	return m.process.matches(ctx, value, key)
}

// Close ends the matcher's process, and waits for it.
func (m *Matcher) Close() {
	if m.process != nil {
		m.process.stop()
	}
}

// maxFailure limits the text of an error, which a filter can choose.
const maxFailure = 200

func (p *Program) run(ctx context.Context, value, key []byte) (bool, error) {
	document, ok := parse(value)
	if !ok {
		return false, NotJSON
	}
	keyDocument, _ := parse(key)
	for outputs := p.code.RunWithContext(ctx, document, keyDocument); ; {
		output, more := outputs.Next()
		switch err, failed := output.(error); {
		case !more:
			return false, nil
		case failed && ctx.Err() != nil:
			return false, context.Cause(ctx)
		case failed:
			return false, Failure(fmt.Sprintf("%.*s", maxFailure, err))
		case output != nil && output != false:
			return true, nil
		}
	}
}

// parse returns a document in the library's types. Its integers are exact.
func parse(text []byte) (document any, ok bool) {
	if text == nil {
		return nil, true
	}
	text = bytes.TrimPrefix(text, []byte("\ufeff"))
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	if dec.Decode(&document) != nil || len(bytes.TrimSpace(text[dec.InputOffset():])) > 0 {
		return nil, false
	}
	return document, true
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
