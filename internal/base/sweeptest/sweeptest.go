// Package sweeptest shortens the tests that sweep many seeds or crash points. "make test" runs a sample of each sweep,
// and "make sweep-test" its complete form, as a plain "go test" does. Only tests import it.
package sweeptest

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// Size returns sample if VTOP_SAMPLE is set, and otherwise complete.
//
// VTOP_SAMPLE is the pattern of the tests that "make sweep-test" runs. Any other test fails if it asks for a sample,
// because no target would run its complete form.
func Size[T any](t testing.TB, sample, complete T) T {
	t.Helper()
	pattern := os.Getenv("VTOP_SAMPLE")
	if pattern == "" {
		return complete
	}
	name, _, _ := strings.Cut(t.Name(), "/")
	if matches, err := regexp.MatchString(pattern, name); err != nil {
		t.Fatalf("VTOP_SAMPLE is no pattern of test names: %v", err)
	} else if !matches {
		t.Fatalf("%s is a sweep, but does not match VTOP_SAMPLE=%s; add it to SWEEPS in the Makefile", name, pattern)
	}
	return sample
}
