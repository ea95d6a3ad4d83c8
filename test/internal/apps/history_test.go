package apps

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

const µs = time.Microsecond

func reportOf(lines string) (Report, error) {
	h := history{commits: true}
	h.read(strings.NewReader(strings.ReplaceAll(lines+";", ";", "\n") + "ack 1"))
	return h.report(time.UnixMicro(10), time.UnixMicro(20))
}

func TestHistory_ReportsOnlyItsTime(t *testing.T) {
	got, err := reportOf("rebalance 1 1 -1;sent 2 2 -1;ack 2 900 0;sent 11 11 -1;ack 11 14 0;got 11 16 0;got 11 99 0;" +
		"sent 12 12 -1;failed 12 13 1 refused;rebalance 15 15 -1;warning 15 15 -1 lost;commit 16 23 -1;sent 21 21 -1;" +
		"commit 30 31 -1;commit 40 90 -1")
	want := Report{Slowest: Slowest{3 * µs, 5 * µs}, Commit: 7 * µs, Failure: µs,
		Errors: []string{"failed 12 13 1 refused"}, Warnings: []string{"warning 15 15 -1 lost"}, Rebalances: 1,
		Repeated: 1, byRange: map[int32]Slowest{0: {3 * µs, 5 * µs}}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}

func TestHistory_SplitsByRange(t *testing.T) {
	r, _ := reportOf("ack 11 12 0;got 11 19 0;ack 12 15 1;got 12 16 1;ack 13 15 2;got 13 18 2")
	if given, others := r.Split([]int32{0, 1}); given != (Slowest{3 * µs, 8 * µs}) || others != (Slowest{2 * µs, 5 * µs}) {
		t.Errorf("got %v and %v, want {3µs 8µs} and {2µs 5µs}", given, others)
	}
}

func TestHistory_WaitsForUnfinishedWork(t *testing.T) {
	for lines, want := range map[string]string{
		"commit 16 17 -1":                           "a commit",
		"commit 30 31 -1":                           "a later record",
		"sent 11 11 -1;commit 30 31 -1":             "no answer",
		"sent 11 11 -1;ack 11 14 0;commit 30 31 -1": "not delivered",
	} {
		if _, err := reportOf(lines); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", lines, err, want)
		}
	}
}
