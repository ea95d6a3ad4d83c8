package feature

import (
	"errors"
	"fmt"
)

// ErrNewer matches every NewerError.
var ErrNewer = errors.New("needs a newer vtopd")

// NewerAdvice ends the message of a node that refuses to start because of a NewerError.
const NewerAdvice = "nothing was changed. Start the version that last ran here, or a later one"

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

// NewerLevel returns the error for a feature level above Max.
func NewerLevel[L ~uint32](level L) error {
	return &NewerError{What: "feature level", Found: uint32(level), Supported: Max}
}

// NewerFormat returns the error for a file or command whose format version is above the supported one.
func NewerFormat(found, supported uint32) error {
	return &NewerError{What: "format version", Found: found, Supported: supported}
}
