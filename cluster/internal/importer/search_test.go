package importer

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A broker that dies during one search must not end an operator's wait, with either result.
func TestSearched_AFailureBecomesAProblemIfItLasts(t *testing.T) {
	last, failed := &searched{}, []failure{{"orders", kerr.LeaderNotAvailable}}
	for i, c := range []struct {
		failures []failure
		problems int
		complete bool
	}{{failed, 0, false}, {failed, 1, true}, {nil, 0, true}, {failed, 0, false}, {nil, 0, true}} {
		last = last.next(1, c.failures, noon.Add(time.Duration(i)*errorGrace))
		if got, complete := last.problems(1); len(got) != c.problems || complete != c.complete {
			t.Errorf("search %d has the problems %v, and complete is %t", i, got, complete)
		}
	}
	if _, complete := last.problems(2); complete {
		t.Error("the search is complete, although a topic was deleted since")
	}
}
