package apps

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func reportOf(lines string) (Report, error) {
	var h history
	h.read(strings.NewReader(strings.ReplaceAll(lines, ";", "\n")))
	return h.report(time.UnixMicro(10), time.UnixMicro(20))
}

func TestHistory_ReportsOnlyItsTime(t *testing.T) {
	got, err := reportOf("rebalance 1 1;sent 2 2;ack 2 900;sent 11 11;ack 11 14;got 11 16;got 11 99;sent 12 12;" +
		"failed 12 13 refused;rebalance 15 15;commit 16 23;sent 21 21;commit 30 31")
	want := Report{Acknowledgement: 3 * time.Microsecond, Delivery: 5 * time.Microsecond, Commit: 7 * time.Microsecond,
		Errors: []string{"failed 12 13 refused"}, Rebalances: 1, Repeated: 1}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}

func TestHistory_WaitsForUnfinishedWork(t *testing.T) {
	for lines, want := range map[string]string{
		"commit 16 17":                      "a commit",
		"sent 11 11;commit 30 31":           "no answer",
		"sent 11 11;ack 11 14;commit 30 31": "not delivered",
	} {
		if _, err := reportOf(lines); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", lines, err, want)
		}
	}
}
