package records

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// Field is a key or a value of an input.
type Field struct {
	// Bytes is nil if the input has only Decoded, which is the decoded form in a line of an export, or nil.
	Bytes, Decoded []byte
	// Header is the value of the header with the id of its schema, or nil.
	Header []byte
}

// Encoder returns the bytes for a field, or nil if the field's own bytes stay.
type Encoder func(Field) ([]byte, error)

// The headers in which newer serializers put the id of a schema.
const (
	KeySchemaHeader   = "__key_schema_id"
	ValueSchemaHeader = "__value_schema_id"
)

// LastHeader returns the value that Kafka's Java client takes for a name, or nil.
func LastHeader(r *Record, name string) (value []byte) {
	for _, h := range r.Headers {
		if h.Key == name {
			value = h.Value
		}
	}
	return value
}

// decodedFields are what an export adds if it decodes. Only the decoded forms are used, and only by an Encoder.
type decodedFields struct {
	KeyDecoded   json.RawMessage `json:"key_decoded"`
	KeyID        int64           `json:"key_schema_id"`
	KeyGUID      string          `json:"key_schema_guid"`
	KeyMessage   string          `json:"key_message"`
	KeyError     string          `json:"key_error"`
	ValueDecoded json.RawMessage `json:"value_decoded"`
	ValueID      int64           `json:"value_schema_id"`
	ValueGUID    string          `json:"value_schema_guid"`
	ValueMessage string          `json:"value_message"`
	ValueError   string          `json:"value_error"`
}

// takeDecoded keeps the decoded forms of a line. An explicit null as its bytes comes first: it makes a tombstone.
func (s *Source) takeDecoded(in *jsonRecord) {
	s.decodedKey, s.decodedValue = in.KeyDecoded, in.ValueDecoded
	if string(in.Key) == "null" && in.KeyBase64 == nil {
		s.decodedKey = nil
	}
	if string(in.Value) == "null" && in.ValueBase64 == nil {
		s.decodedValue = nil
	} else if in.Value == nil && in.ValueDecoded != nil {
		in.Value = json.RawMessage("null") // so that the value is not missing
	}
}

// encodedPart is the key or the value of a record.
type encodedPart struct{ name, header, flag string }

var (
	encodedKey   = encodedPart{"key", KeySchemaHeader, "--key-schema"}
	encodedValue = encodedPart{"value", ValueSchemaHeader, "--schema"}
)

// encode applies an encoder to data. It removes the header with the old id, which readers would prefer to the new one.
func (s *Source) encode(encoder Encoder, p encodedPart, r *Record, data *[]byte, decoded []byte) error {
	switch {
	case decoded == nil && (encoder == nil || *data == nil):
		return nil
	case encoder == nil && *data == nil:
		return fmt.Errorf("%w: the line has %s_decoded without its bytes: %s SUBJECT encodes it", ErrInput, p.name, p.flag)
	case encoder == nil:
		s.warn(fmt.Sprintf("%ss keep their original bytes, so changes of %[1]s_decoded have no effect; %s encodes it",
			p.name, p.flag))
		return nil
	}
	encoded, err := encoder(Field{*data, decoded, LastHeader(r, p.header)})
	if errors.As(err, new(Postponed)) {
		return err
	} else if err != nil {
		return fmt.Errorf("%w: the %s %w", ErrInput, p.name, err)
	} else if encoded != nil {
		*data, r.Headers = encoded, slices.DeleteFunc(r.Headers, func(h Header) bool { return h.Key == p.header })
	}
	return nil
}

// checkIsDocument refuses a line for an Encoder that is more than one value.
func checkIsDocument(text []byte) error {
	if string(bytes.TrimSpace(text)) == "[" {
		return fmt.Errorf("%w: it begins an array: for one record from each item, pass it through jq -c '.[]', and for "+
			"one record, add --format raw", ErrInput)
	} else if bytes.Contains(text, []byte(`"value_decoded"`)) {
		return fmt.Errorf("%w: it has value_decoded, as a record from topic consume does: add --format json%s", ErrInput,
			asText)
	}
	return nil
}
