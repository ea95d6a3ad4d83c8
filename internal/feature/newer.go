package feature

import (
	"errors"
	"fmt"
)

// ErrNewer matches every NewerError.
var ErrNewer = errors.New("needs a newer vtopd")

// NewerError means that intact data was written by a newer build. It is not damage: the reader must neither repair nor
// discard the data.
type NewerError struct {
	// What names the number, such as "format version" or "feature level".
	What string
	// Found is the number in the data, and Supported the highest one that this build reads.
	Found, Supported uint32
}

// Error implements error.
func (e *NewerError) Error() string {
	return fmt.Sprintf("%s: it has %s %d, and this build reads up to %d", ErrNewer, e.What, e.Found, e.Supported)
}

// Unwrap returns ErrNewer.
func (e *NewerError) Unwrap() error { return ErrNewer }
