// Package repairwait tells a repair job that is busy or queued from one that is stuck. Both kinds store a text in the
// metadata as their reason for waiting, so its first words decide.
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
