// Package repairwait decides whether a repair job is stuck. A job that is busy or queued also stores a text in the
// metadata as its reason for waiting, so the first words decide.
package repairwait

import "strings"

// The first words of the reasons that end without an operator. Every release writes them, so they must not change.
const (
	Turn     = "waits for its turn"
	Scanning = "looking for intact segments"
)

// Stuck reports whether a job with this reason for waiting, which may be empty, cannot go on.
func Stuck(waiting string) bool {
	return waiting != "" && !strings.HasPrefix(waiting, Turn) && !strings.HasPrefix(waiting, Scanning)
}
