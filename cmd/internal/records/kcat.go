package records

import (
	"bytes"
	"encoding/json"
	"errors"
	"unicode/utf8"
)

// kcatRecord is a line of kcat -J.
type kcatRecord struct {
	Topic     string `json:"topic"`
	Partition *int32 `json:"partition"`
	Offset    *int64 `json:"offset"`
	TimeType  string `json:"tstype"`
	Time      *int64 `json:"ts"`
	Broker    int32  `json:"broker"`
	// Headers has names and values in turn.
	Headers []json.RawMessage `json:"headers"`
	Key     json.RawMessage   `json:"key"`
	Payload json.RawMessage   `json:"payload"`
}

// fromKcat reports whether a line has kcat's name for the value.
func fromKcat(line []byte) bool {
	var in struct{ Payload json.RawMessage }
	return bytes.Contains(line, []byte(`"payload"`)) && json.Unmarshal(line, &in) == nil && in.Payload != nil
}

func decodeKcat(line []byte) (out jsonRecord, err error) {
	var in kcatRecord
	if err := decodeStrictly(line, &in); err != nil {
		return out, err
	} else if len(in.Headers)%2 != 0 {
		return out, errors.New(`"headers" has a name without a value`)
	}
	out = jsonRecord{Topic: in.Topic, Partition: in.Partition, Offset: in.Offset}
	if in.TimeType != "unknown" {
		out.Timestamp = in.Time
	}
	if out.jsonPair, err = kcatPair(in.Key, in.Payload); err != nil {
		return out, err
	}
	for i := 0; i < len(in.Headers); i += 2 {
		header, err := kcatPair(in.Headers[i], in.Headers[i+1])
		if err != nil {
			return out, err
		}
		out.Headers = append(out.Headers, header)
	}
	return out, nil
}

func kcatPair(key, value json.RawMessage) (p jsonPair, err error) {
	if p.Key, p.KeyBase64, err = kcatField(key); err == nil {
		p.Value, p.ValueBase64, err = kcatField(value)
	}
	return p, err
}

// kcatField returns a field as it is, or else its bytes. kcat prints binary data as a string that is not UTF-8, and
// escapes only ASCII in it.
func kcatField(raw json.RawMessage) (_ json.RawMessage, binary []byte, _ error) {
	switch {
	case raw != nil && raw[0] != '"' && string(raw) != "null":
		return nil, nil, errors.New("it has a decoded key or payload instead of the bytes (run kcat -J without -s)")
	case utf8.Valid(raw):
		return raw, nil, nil
	}
	var wide []byte // has one character for each byte, which the decoder leaves alone
	for _, c := range raw {
		wide = utf8.AppendRune(wide, rune(c))
	}
	var text string
	err := json.Unmarshal(wide, &text)
	for _, c := range text {
		binary = append(binary, byte(c))
	}
	return nil, binary, err
}
