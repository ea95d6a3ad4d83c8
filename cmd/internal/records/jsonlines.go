package records

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"
	"unicode/utf16"
	"unicode/utf8"
)

// AppendJSON appends a record as one JSON object without a line break. The timestamp is in milliseconds. Bytes that are
// not UTF-8 are in a field with the suffix _base64. All characters that a terminal would not print are escaped.
func AppendJSON(dst []byte, r *Record) []byte { return SpillJSON(dst, r, nil) }

// spillBytes is the size at which SpillJSON empties its buffer.
const spillBytes = 64 << 10

// SpillJSON is AppendJSON, but writes the front of a long line to out, because escapes take up to six times the size of
// a record. It returns the rest. An error stays in out.
func SpillJSON(dst []byte, r *Record, out *bufio.Writer) []byte {
	dst = appendField(append(dst, '{'), "topic", []byte(r.Topic), out)
	dst = strconv.AppendInt(append(dst, `,"range":`...), int64(r.Partition), 10)
	dst = strconv.AppendInt(append(dst, `,"offset":`...), r.Offset, 10)
	dst = strconv.AppendInt(append(dst, `,"timestamp":`...), r.Timestamp.UnixMilli(), 10)
	dst = appendField(append(dst, ','), "key", r.Key, out)
	dst = appendField(append(dst, ','), "value", r.Value, out)
	dst = append(dst, `,"headers":[`...)
	for i, h := range r.Headers {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendField(append(dst, '{'), "key", append([]byte{}, h.Key...), out)
		dst = append(appendField(append(dst, ','), "value", h.Value, out), '}')
	}
	return append(dst, "]}"...)
}

// AppendUncommittedJSON is AppendJSON for a record whose transaction is Aborted or Unknown. Produce refuses such a
// line, so that the record is not written again by accident.
func AppendUncommittedJSON(dst []byte, r *Record, outcome Outcome) []byte {
	dst = AppendJSON(dst, r)
	return append(appendField(append(dst[:len(dst)-1], ','), "transaction", []byte(outcome), nil), '}')
}

// errUncommitted is the error for a line of AppendUncommittedJSON.
var errUncommitted = errors.New("the record is not known to be committed")

func appendField(dst []byte, name string, data []byte, out *bufio.Writer) []byte {
	dst = append(append(spill(dst, out), '"'), name...)
	if data == nil {
		return append(dst, `":null`...)
	}
	const partBytes = 3 << 14 // base64 needs a multiple of three
	if !utf8.Valid(data) {
		dst = append(dst, `_base64":"`...)
		for part := range slices.Chunk(data, partBytes) {
			dst = base64.StdEncoding.AppendEncode(spill(dst, out), part)
		}
		return append(dst, '"')
	}
	n := simplePrefix(data)
	dst = append(dst, `":"`...)
	for part := range slices.Chunk(data[:n], partBytes) {
		dst = append(spill(dst, out), part...)
	}
	for _, c := range string(data[n:]) {
		switch dst = spill(dst, out); {
		case c == '"' || c == '\\':
			dst = append(dst, '\\', byte(c))
		case c >= ' ' && c <= '~':
			dst = append(dst, byte(c))
		case c == '\n':
			dst = append(dst, `\n`...)
		case strconv.IsPrint(c):
			dst = utf8.AppendRune(dst, c)
		default:
			for _, unit := range utf16.AppendRune(make([]uint16, 0, 2), c) {
				dst = hex.AppendEncode(append(dst, `\u`...), []byte{byte(unit >> 8), byte(unit)})
			}
		}
	}
	return append(dst, '"')
}

// spill empties a long dst into out, unless that is nil.
func spill(dst []byte, out *bufio.Writer) []byte {
	if len(dst) <= spillBytes || out == nil {
		return dst
	}
	_, _ = out.Write(dst)
	return dst[:0]
}

// jsonPair is the key and the value of a record or of a header.
type jsonPair struct {
	Key         json.RawMessage `json:"key"`
	KeyBase64   []byte          `json:"key_base64"`
	Value       json.RawMessage `json:"value"`
	ValueBase64 []byte          `json:"value_base64"`
}

type jsonRecord struct {
	jsonPair
	decodedFields
	Topic     string     `json:"topic"`
	Range     *int32     `json:"range"`
	Partition *int32     `json:"partition"` // as rpk writes it
	Offset    *int64     `json:"offset"`
	Timestamp *int64     `json:"timestamp"`
	Headers   []jsonPair `json:"headers"`
	// Transaction is empty unless the record is not known to be committed.
	Transaction Outcome `json:"transaction"`
}

// parseJSONWith reads what AppendJSON, rpk or kcat writes. Only the value is required. The record has the range
// AnyRange and the offset -1 if the object has none. An unknown field is an error, so that no other document is taken
// for a record. adjust may change the fields before they become a record.
func parseJSONWith(line []byte, adjust func(*jsonRecord)) (*Record, error) {
	r, err := parseJSON(line, adjust)
	if errors.Is(err, errUncommitted) {
		return nil, fmt.Errorf(`%w: %w; leave such records out with segment export --committed, or remove the field `+
			`"transaction" to write this one`, ErrInput, err)
	} else if errors.Is(err, errTimeUnit) {
		return nil, fmt.Errorf("%w: %w", ErrInput, err)
	} else if err != nil {
		return nil, fmt.Errorf(`%w: %w; want one object on each line, such as {"key":"k","value":"v"}`, ErrInput, err)
	}
	return r, nil
}

func parseJSON(line []byte, adjust func(*jsonRecord)) (r *Record, err error) {
	in, err := decodeLine(line)
	if err != nil {
		return nil, err
	}
	switch t := in.Transaction; {
	case t == "":
	case t != Aborted && t != Unknown || in.Topic == "" || in.Offset == nil || in.Range == nil:
		return nil, errors.New(`unknown field "transaction"`)
	default:
		return nil, fmt.Errorf("%w: its transaction is %q", errUncommitted, in.Transaction)
	}
	adjust(&in)
	r = &Record{Topic: in.Topic, Partition: AnyRange, Offset: -1}
	if r.Key, r.Value, err = in.decode(); err != nil {
		return nil, err
	}
	for _, h := range in.Headers {
		name, value, err := h.decode()
		if err != nil || name == nil {
			return nil, errors.Join(errors.New("a header needs a key and a value"), err)
		}
		r.Headers = append(r.Headers, Header{Key: string(name), Value: value})
	}
	for _, index := range []*int32{in.Partition, in.Range} {
		if index != nil && (*index < 0 || *index == math.MaxInt32) {
			return nil, fmt.Errorf("range %d is invalid", *index)
		} else if index != nil {
			r.Partition = *index
		}
	}
	if in.Offset != nil {
		r.Offset = *in.Offset
	}
	if ms := in.Timestamp; ms != nil {
		if err := checkTimestamp(*ms); err != nil && !isExport(r) {
			return nil, err
		}
		r.Timestamp = time.UnixMilli(*ms)
	}
	return r, nil
}

// isExport reports whether a parsed record was read from a topic. A node has accepted it, however odd it looks.
func isExport(r *Record) bool { return r.Topic != "" && r.Offset >= 0 }

// checkTimestamp refuses a time that is likely to be in another unit than milliseconds.
func checkTimestamp(n int64) error {
	const year1990, year2100 = 631152000, 4102444800 // in seconds
	if n >= year1990 && n < year2100 {
		return fmt.Errorf("timestamp %d %w: that would be in 1970; for %s, write %[1]d000", n, errTimeUnit,
			time.Unix(n, 0).UTC().Format(time.RFC3339))
	}
	if limit := int64(math.MaxInt64 / time.Millisecond); n > limit || n < -limit {
		return fmt.Errorf("timestamp %d %w, such as 1771056000000", n, errTimeUnit)
	}
	return nil
}

var errTimeUnit = errors.New("is not in milliseconds since 1970")

func decodeLine(line []byte) (in jsonRecord, _ error) {
	valid := utf8.Valid(line)
	if in, ok := decodePrinted(line); ok && valid {
		return in, nil
	} else if fromKcat(line) {
		return decodeKcat(line)
	} else if !valid {
		return in, errors.New("the line is not UTF-8 (binary data belongs in key_base64 and value_base64)")
	}
	err := decodeStrictly(line, &in)
	return in, err
}

// decodeStrictly reads one object that has no unknown field.
func decodeStrictly(line []byte, object any) error {
	dec := json.NewDecoder(bytes.NewReader(line))
	dec.DisallowUnknownFields()
	if err := dec.Decode(object); err != nil {
		return err
	}
	if len(bytes.TrimSpace(line[dec.InputOffset():])) > 0 {
		return errors.New("more text follows the object")
	}
	return nil
}

func (p *jsonPair) decode() (key, value []byte, err error) {
	if p.Value == nil && p.ValueBase64 == nil {
		return nil, nil, errors.New(`"value" is missing (a tombstone has "value":null)`)
	}
	if key, err = decodeField("key", p.Key, p.KeyBase64); err != nil {
		return nil, nil, err
	}
	value, err = decodeField("value", p.Value, p.ValueBase64)
	return key, value, err
}

// decodeField returns the bytes of a string, nil for null, and the text of any other JSON value.
func decodeField(name string, raw json.RawMessage, binary []byte) ([]byte, error) {
	switch {
	case raw == nil || string(raw) == "null":
		return binary, nil
	case binary != nil:
		return nil, fmt.Errorf("both %s and %[1]s_base64 are set", name)
	case raw[0] != '"':
		return raw, nil
	case bytes.IndexByte(raw, '\\') < 0:
		return raw[1 : len(raw)-1], nil
	}
	var text string
	if err := json.Unmarshal(raw, &text); err != nil {
		return nil, err
	}
	// The decoder silently replaces half a surrogate pair.
	data, replacement := []byte(text), []byte(string(utf8.RuneError))
	if n := bytes.Count(data, replacement); n > 0 &&
		n > bytes.Count(raw, replacement)+bytes.Count(bytes.ToLower(raw), []byte(`\ufffd`)) {
		return nil, fmt.Errorf("%s has an escape that is not a character (binary data belongs in %[1]s_base64)", name)
	}
	return data, nil
}
