package reporters

import (
	"errors"
	"strings"
	"testing"
)

// correctRun returns reports of every acceptable kind, and a log that matches them.
func correctRun() (*History, Log) {
	h := &History{Records: []Record{
		{Value: "a", Topic: "t", Outcome: Delivered, Offset: 5},
		{Value: "b", Topic: "t", Outcome: Delivered, Offset: -1},
		{Value: "c", Topic: "t", Range: 1, Outcome: Delivered},
		{Value: "d", Topic: "t", Outcome: Expired},
		{Value: "e", Topic: "t", Outcome: Expired},
		{Value: "f", Topic: "other", Outcome: Delivered},
	}}
	return h, Log{"a": {{0, 5}}, "b": {{0, 6}}, "c": {{1, 0}}, "d": {{0, 7}}}
}

func TestCheck_AcceptsACorrectRun(t *testing.T) {
	h, log := correctRun()
	if err := Check("t", log, []History{*h}); err != nil {
		t.Error(err)
	}
	want := Counts{Producers: 1, Sent: 6, Delivered: 4, WithoutOffset: 1, Expired: 2}
	if got := (Counts{}).Add(*h); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestCheck_FindsEachBreach(t *testing.T) {
	for _, c := range []struct {
		name, want string
		spoil      func(h *History, log Log)
	}{
		{"a record is lost", "not in the log", func(_ *History, log Log) { delete(log, "a") }},
		{"a record without an offset is lost", "not in the log", func(_ *History, log Log) { delete(log, "b") }},
		{"a record is repeated", "more than once", func(_ *History, log Log) { log["a"] = []Position{{0, 5}, {0, 8}} }},
		{"an expired record is repeated", "more than once",
			func(_ *History, log Log) { log["d"] = []Position{{0, 7}, {0, 8}} }},
		{"the offset differs", "reported position", func(_ *History, log Log) { log["c"][0].Offset = 1 }},
		{"the range differs", "reported position", func(_ *History, log Log) { log["b"][0].Range = 1 }},
		{"a later record comes first", "out of order", func(_ *History, log Log) { log["b"][0].Offset = 4 }},
		{"the log has an unknown record", "not sent", func(_ *History, log Log) { log["x"] = []Position{{0, 8}} }},
		{"a report is missing", "without a report", func(h *History, _ Log) { h.Records[0].Outcome = Pending }},
		{"a record is refused", "other than a timeout", func(h *History, _ Log) { h.Records[4].Outcome = Failed }},
		{"the producer stops", "fatal errors", func(h *History, _ Log) { h.Fatal = errors.New("fenced") }},
	} {
		h, log := correctRun()
		c.spoil(h, log)
		if err := Check("t", log, []History{*h}); err == nil || !strings.Contains(err.Error(), c.want+": 1\n") {
			t.Errorf("%s: got %v, want one breach with %q", c.name, err, c.want)
		}
	}
}
