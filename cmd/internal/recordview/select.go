package recordview

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/vtop-log/vtop/cmd/internal/jq"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/textsearch"
)

// HasKey implements records.Contents. A text matches with or without its quotes, and fields in any order. A key that
// can't be decoded is counted, but not shown: its value would pass for that of the key in the search.
func (v *View) HasKey(r *records.Record, key []byte) (bool, error) {
	if v.hintAtValue(r); v.Decoder != nil {
		v.hintAtKey(r)
	}
	const longestEscape = len(`\u0041`) // for one byte
	if v.ShowsReadable && len(r.Key) <= longestEscape*len(key) && r.Key != nil &&
		bytes.Equal(textsearch.Readable(r.Key, false), key) {
		return true, nil
	}
	d, err := v.decodeKey(r)
	if d.Problem != "" {
		return false, records.Unchecked(ProblemOf(d, Decoded{}))
	} else if d.JSON == nil {
		return false, err
	} else if v.Filter == nil {
		v.checked++
	}
	var text string
	if d.JSON[0] == '"' && json.Unmarshal(d.JSON, &text) == nil && text == string(key) {
		return true, nil
	}
	if v.wantedKey == nil {
		v.wantedKey = new(jq.NewDocument(key))
	}
	return v.wantedKey.Equals(d.JSON), nil
}

// HasText implements records.Contents. Here and in Selects, a record that can't be decoded matches.
func (v *View) HasText(r *records.Record, s *textsearch.Search) (bool, error) {
	v.hintAtValue(r)
	has := func(d Decoded) bool { return d.Problem != "" || d.JSON != nil && s.In(d.JSON) }
	key, err := v.decodeKey(r)
	if err != nil || has(key) {
		return err == nil, err
	}
	value, err := v.decodeValue(r)
	return has(value), err
}

// Selects implements records.Contents.
func (v *View) Selects(r *records.Record) (bool, error) {
	if v.Filter == nil {
		return true, nil
	} else if f, found := v.value.unframe(r, r.Value); found && v.Decoder == nil && !json.Valid(r.Value) {
		return false, fmt.Errorf("%s: the value seems to have %s, and %w", placeOf(r), f.Ref, ErrNoRegistry)
	}
	var key Decoded
	value, err := v.decodeValue(r)
	if err == nil && v.Filter.UsesKey() {
		key, err = v.keyDocument(r)
	}
	if err != nil || key.Problem+value.Problem != "" {
		return err == nil, err
	}
	document := value.JSON
	if document == nil {
		document = r.Value
	}
	matches, err := v.matcher.Matches(v.ctx, document, key.JSON)
	switch failure, failed := errors.AsType[jq.Failure](err); {
	case failed && r.Value == nil: // a tombstone has no fields
		return false, nil
	case failed && v.ShowsUnchecked:
		value.Problem = "the filter can't check it: " + string(failure)
		v.value.remember(r, value)
		return true, nil
	case failed:
		if failure.IsMismatch() {
			v.mismatched++
		}
		return false, records.Unchecked(failure)
	case err != nil:
		return false, fmt.Errorf("%s: %w", placeOf(r), err)
	case r.Value != nil:
		v.checked++
		v.unseen = slices.DeleteFunc(v.unseen, func(name string) bool {
			return matches || hasName(document, name) || hasName(key.JSON, name)
		})
	}
	return matches, nil
}

func hasName(document []byte, name string) bool {
	return bytes.Contains(document, []byte(`"`+name+`"`))
}

// keyDocument returns the JSON of $key. A key without a schema is a string, unless it is an object.
func (v *View) keyDocument(r *records.Record) (Decoded, error) {
	d, err := v.decodeKey(r)
	switch {
	case err != nil || d.Ref != Ref{} || r.Key == nil:
	case bytes.HasPrefix(r.Key, []byte("{")) && json.Valid(r.Key):
		d.JSON = r.Key
	case v.hasFramedKey(r):
		err = records.Unchecked("$key is binary, and needs --decode-keys if it has a schema")
	case !utf8.Valid(r.Key):
		err = records.Unchecked("$key is binary")
	default:
		d.JSON, err = json.Marshal(string(r.Key))
	}
	return d, err
}

func (v *View) hasFramedKey(r *records.Record) bool {
	_, found := v.key.unframe(r, r.Key)
	return found
}
