package schemas

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/cmd/internal/schemas/jsontext"
)

// A line of an export has the original bytes next to their decoded form. This file compares the two, so that writing
// the line changes only what somebody meant to change.

// unchanged reports whether the original bytes can stay. A key with other bytes would be another key.
func (e *Encoder) unchanged(ctx context.Context, f records.Field) (bool, error) {
	framed, found := recordview.Unframe(f.Bytes, f.Header)
	if !found {
		return false, nil
	}
	framed.Subject = e.entry.Subject
	original, err := e.decoder.Decode(ctx, framed, nil)
	if err != nil || original.JSON == nil {
		return false, err // the export may be from another registry
	}
	before, _ := jsontext.Parse(original.JSON) // nil differs from the line, which is then checked
	after, err := jsontext.Parse(f.Decoded)
	if err != nil {
		return false, nil
	}
	same, err := compare(before, after)
	if err != nil {
		return false, err
	}
	ours, err := e.inSubject(ctx, framed.Ref)
	switch {
	case err != nil || !ours:
		return false, err
	case same && (!e.choice.Exact || e.entry.is(framed.Ref)):
		return true, nil
	case original.Message != "" && e.message != "" && original.Message != e.message:
		return false, fmt.Errorf("is a %s, and would be written as a %s: write each kind of message with a command of "+
			"its own", original.Message, e.message)
	}
	return false, nil
}

func (e entry) is(ref recordview.Ref) bool {
	return ref == recordview.Ref{ID: e.ID} || e.GUID != "" && ref == recordview.Ref{GUID: e.GUID}
}

// maxVersions limits the requests of inSubject.
const maxVersions = 1000

// inSubject reports whether a schema is the encoder's, or an earlier version of its subject.
func (e *Encoder) inSubject(ctx context.Context, ref recordview.Ref) (bool, error) {
	for i := 0; i < maxVersions && i < e.entry.Version; i++ {
		if i == len(e.versions) {
			older, err := e.decoder.registry.byVersion(withDeleted(ctx), e.entry.Subject, strconv.Itoa(e.entry.Version-i))
			if ofRegistry(ctx, err) {
				return false, err
			}
			e.versions = append(e.versions, entry{ID: older.ID, GUID: older.GUID})
		}
		if e.versions[i].is(ref) {
			return true, nil
		}
	}
	return false, nil
}

// compare reports whether two documents are equal. It fails if a number has lost digits, as it does in a tool that
// knows only floats.
func compare(before, after any) (same bool, err error) {
	child := func(before, after any) {
		equal, childErr := compare(before, after)
		same, err = same && equal, childErr
	}
	switch b := before.(type) {
	case map[string]any:
		a, ok := after.(map[string]any)
		same = ok && len(a) == len(b)
		for name, v := range b {
			other, present := a[name]
			if same = same && present; err == nil {
				child(v, other)
			}
		}
	case []any:
		a, ok := after.([]any)
		same = ok && len(a) == len(b)
		for i := 0; i < min(len(a), len(b)) && err == nil; i++ {
			child(b[i], a[i])
		}
	case json.Number:
		a, ok := after.(json.Number)
		x, _ := b.Float64()
		y, _ := a.Float64()
		if same = ok && jsontext.SameNumber(string(b), string(a)); ok && !same && x == y {
			err = fmt.Errorf("has %.60s in place of %.60s, as if a tool had rounded it; jq before 1.7 does that. If you "+
				"mean it, remove the original bytes from the line", a, b)
		}
	default:
		same = before == after // the types differ if after is not comparable
	}
	return same, err
}
