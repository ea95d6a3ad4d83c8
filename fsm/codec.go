package fsm

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/fxamacker/cbor/v2"

	"github.com/vtop-log/vtop/internal/base/feature"
)

// Commands, snapshot records and outcomes are the structs of this package in CBOR (RFC 8949). A struct is a map from
// the numbers in its cbor tags to the fields that are not empty. So a field can be renamed or added, but its number
// must never change or be reused. A new field of a command or record needs a new feature level (levels.go), because a
// node stops when it reads a field that it does not know. A new UUID or hash also needs omitzero in its tag. Otherwise
// the encoder always writes it, and unmarshal refuses all existing commands and snapshots.

// maxListLength is the length of the longest list that is ever encoded: an epoch table.
const maxListLength = MaxEpochs

var (
	// encoder writes equal values as equal bytes, and nil like empty. Strings are written as bytes, because the
	// names that clients choose need not be UTF-8.
	encoder = mustMode(cbor.EncOptions{
		Sort:          cbor.SortCoreDeterministic,
		NilContainers: cbor.NilContainerAsEmpty,
		String:        cbor.StringToByteString,
	}.UserBufferEncMode())

	strictDecoder  = newDecoder(cbor.ExtraDecErrorUnknownField)
	lenientDecoder = newDecoder(cbor.ExtraDecErrorNone)
)

// newDecoder returns a decoder whose results do not alias its input. It allocates a list only after it has found all
// elements in the input, so each byte of input costs at most one struct (I13).
func newDecoder(refuse cbor.ExtraDecErrorCond) cbor.DecMode {
	return mustMode(cbor.DecOptions{
		ExtraReturnErrors:  refuse,
		ByteStringToString: cbor.ByteStringToStringAllowed,
		MaxArrayElements:   maxListLength,
		IndefLength:        cbor.IndefLengthForbidden,
		TagsMd:             cbor.TagsForbidden,
	}.DecMode())
}

func mustMode[M any](mode M, err error) M {
	if err != nil {
		panic(fmt.Sprintf("invalid CBOR options: %v", err))
	}
	return mode
}

// unmarshal reads b into the struct that v points to. It accepts only the bytes that the encoder writes for that value.
// The decoder alone would pad a short hash, and ignore a null or a repeated key.
func unmarshal(b []byte, v any) error {
	if err := strictDecoder.Unmarshal(b, v); err != nil {
		if _, unknown := errors.AsType[*cbor.UnknownFieldError](err); unknown {
			return fmt.Errorf("%w: it has fields that this build does not know: %w", feature.ErrNewer, err)
		}
		return err
	}
	again, err := encoder.Marshal(v)
	if err != nil {
		return err
	}
	if !bytes.Equal(b, again) {
		return errors.New("not in canonical form: a value has the wrong length, or a field is empty, repeated or out of " +
			"order")
	}
	return nil
}

// MaxResult is the longest encoded outcome in bytes.
const MaxResult = 16 << 20

// EncodeResult returns the wire form of an outcome, which is sent to the node that has proposed the command.
func EncodeResult(o Outcome) ([]byte, error) {
	b, err := encoder.Marshal(&o)
	if err != nil {
		return nil, fmt.Errorf("encode result: %w", err)
	}
	if len(b) > MaxResult {
		return nil, fmt.Errorf("encode result: it has %d bytes, at most %d", len(b), MaxResult)
	}
	return b, nil
}

// DecodeResult reads what EncodeResult wrote. It ignores fields of newer builds, because the applied state has the
// result, too. The outcome does not alias b.
func DecodeResult(b []byte) (Outcome, error) {
	if len(b) > MaxResult {
		return Outcome{}, fmt.Errorf("decode result: it has %d bytes, at most %d", len(b), MaxResult)
	}
	var o Outcome
	if err := lenientDecoder.Unmarshal(b, &o); err != nil {
		return Outcome{}, fmt.Errorf("decode result: %w", err)
	}
	if len(o.Items) == 0 {
		o.Items = nil // so that an outcome is the same after encoding and decoding
	}
	return o, nil
}
