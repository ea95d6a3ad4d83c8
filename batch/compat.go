package batch

import (
	"io"
	"math"
)

// This file keeps the names of release 0.1 working.

// MaxSize is the largest size in bytes that the length field can express.
//
// Deprecated: pass 0 to Parse for no limit.
const MaxSize = math.MaxInt32 + LengthEnd

// Next is Parse without a limit. It returns io.EOF if b is empty.
//
// Deprecated: use All or Parse.
func Next(b []byte) (first Batch, rest []byte, err error) {
	if len(b) == 0 {
		return nil, nil, io.EOF
	}
	return Parse(b, 0)
}
