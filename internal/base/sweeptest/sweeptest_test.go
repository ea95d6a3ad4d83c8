package sweeptest

import (
	"fmt"
	"strings"
	"testing"
)

// subtest has the name of a sweep's subtest, and records its failure.
type subtest struct {
	testing.TB
	failure string
}

func (*subtest) Name() string                        { return "TestSweep/seed=1" }
func (s *subtest) Fatalf(format string, args ...any) { s.failure = fmt.Sprintf(format, args...) }

func TestSize_SamplesOnlyTheTestsOfThePattern(t *testing.T) {
	for pattern, want := range map[string]int{"": 40, "^TestSweep$": 4} {
		t.Setenv("VTOP_SAMPLE", pattern)
		s := &subtest{TB: t}
		if got := Size(s, 4, 40); got != want || s.failure != "" {
			t.Errorf("%q: got %d and the failure %q, want %d", pattern, got, s.failure, want)
		}
	}
	for pattern, want := range map[string]string{"^TestOther": "add it to SWEEPS", "seed": "add it", "(": "no pattern"} {
		t.Setenv("VTOP_SAMPLE", pattern)
		s := &subtest{TB: t}
		if Size(s, 4, 40); !strings.Contains(s.failure, want) {
			t.Errorf("%q: got the failure %q, want %q", pattern, s.failure, want)
		}
	}
}
