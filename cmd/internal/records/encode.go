package records

import (
	"encoding/json"
	"fmt"
	"slices"
)

// Encoder turns the JSON of a key or a value into its bytes.
type Encoder func(document []byte) ([]byte, error)

// The headers in which newer serializers put the id of a schema.
const (
	KeySchemaHeader   = "__key_schema_id"
	ValueSchemaHeader = "__value_schema_id"
)

// decodedFields are what an export adds if it decodes. Only an Encoder uses any of them.
type decodedFields struct {
	KeyDecoded   json.RawMessage `json:"key_decoded"`
	KeyID        int64           `json:"key_schema_id"`
	KeyGUID      string          `json:"key_schema_guid"`
	KeyError     string          `json:"key_error"`
	ValueDecoded json.RawMessage `json:"value_decoded"`
	ValueID      int64           `json:"value_schema_id"`
	ValueGUID    string          `json:"value_schema_guid"`
	ValueError   string          `json:"value_error"`
}

// chooseForms decides whether the bytes or the decoded form of a line count.
func (s *Source) chooseForms(in *jsonRecord) {
	if in.KeyDecoded != nil && s.EncodeKey != nil {
		in.Key, in.KeyBase64 = nil, in.KeyDecoded
	} else if in.KeyDecoded != nil && (in.Key != nil || in.KeyBase64 != nil) {
		s.warn("keys keep their original bytes, so changes of key_decoded have no effect; --key-schema encodes it")
	}
	if in.ValueDecoded != nil && s.EncodeValue != nil {
		in.Value, in.ValueBase64 = nil, in.ValueDecoded
	} else if in.ValueDecoded != nil && (in.Value != nil || in.ValueBase64 != nil) {
		s.warn("values keep their original bytes, so changes of value_decoded have no effect; --schema encodes it")
	}
}

// encode applies an encoder, unless it or the data is nil. It removes the header with the old id, which readers would
// prefer to the new one.
func encode(encoder Encoder, r *Record, data *[]byte, name, header string) (err error) {
	if encoder == nil || *data == nil {
		return nil
	}
	if *data, err = encoder(*data); err != nil {
		return fmt.Errorf("%w: the %s %w", ErrInput, name, err)
	}
	r.Headers = slices.DeleteFunc(r.Headers, func(h Header) bool { return h.Key == header })
	return nil
}
