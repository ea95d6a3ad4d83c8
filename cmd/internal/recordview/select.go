package recordview

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/vtop-log/vtop/cmd/internal/jq"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/textsearch"
)

// HasKey implements records.Contents. A text matches with or without its quotes.
func (v *View) HasKey(r *records.Record, key []byte) (bool, error) {
	d, err := v.decodeKey(r)
	if d.JSON == nil {
		return d.Problem != "", err
	}
	var text string
	if d.JSON[0] == '"' && json.Unmarshal(d.JSON, &text) == nil && text == string(key) {
		return true, nil
	}
	var compact bytes.Buffer
	return json.Compact(&compact, key) == nil && bytes.Equal(compact.Bytes(), d.JSON), nil
}

// HasText implements records.Contents.
func (v *View) HasText(r *records.Record, s *textsearch.Search) (bool, error) {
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
	} else if value.JSON == nil {
		value.JSON = r.Value
	}
	matches, err := v.matcher.Matches(v.ctx, value.JSON, key.JSON)
	switch failure, failed := errors.AsType[jq.Failure](err); {
	case failed && r.Value == nil: // a tombstone has no fields
		return false, nil
	case failed:
		return false, records.Unchecked(failure)
	case err != nil:
		return false, fmt.Errorf("%s: %w", placeOf(r), err)
	}
	return matches, nil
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
