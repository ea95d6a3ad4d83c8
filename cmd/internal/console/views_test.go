package console

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func TestEpochs_OldestOfACutHistoryMayFollowAFailure(t *testing.T) {
	var changes []adminapi.LeaseChange
	for i := range int32(fsm.MaxLeaseChanges) {
		changes = append(changes, adminapi.LeaseChange{Epoch: 20 - i/2, Why: []string{"started", "granted"}[i%2],
			At: time.Unix(int64(100-i), 0)})
	}
	if got := epochsOf(changes, &rangeWrites{}); got[len(got)-1].Pause != "unknown" {
		t.Errorf("got %+v", got[len(got)-1])
	}
}

func TestPlan_ShowsOnePageOfItsTable(t *testing.T) {
	got := plan{Table: make([][]string, 1+10_000)}.shortened().Table
	if len(got) != 52 || got[51][0] != "and 9,950 more" {
		t.Errorf("got %d rows, the last is %q", len(got), got[len(got)-1])
	}
}

func TestEpochs_HandoverIncludesLeasesThatNeverServed(t *testing.T) {
	change := func(epoch int32, why string, second int64) adminapi.LeaseChange {
		return adminapi.LeaseChange{Epoch: epoch, Why: why, At: time.Unix(second, 0)}
	}
	got := epochsOf([]adminapi.LeaseChange{change(3, "started", 17), change(3, "granted: too slow", 16),
		change(2, "granted: n1 left", 11), change(1, "released", 10), change(1, "started", 1)}, &rangeWrites{})
	if len(got) != 3 || got[0].Handover != "7s" || got[0].Reason != "too slow" || !got[0].Ended.IsZero() ||
		!got[1].Started.IsZero() || got[2].Ended.Unix() != 10 || got[2].Handover != "" || got[0].Pause != "unknown" {
		t.Errorf("got %+v", got)
	}
	// The holder may have been dead for most of its epoch.
	got = epochsOf([]adminapi.LeaseChange{change(2, "started", 101), change(2, "granted: n1 restarted", 100),
		change(1, "started", 2), change(1, "granted: new", 1)}, &rangeWrites{})
	if got[0].Pause != "unknown" || got[1].Pause != "" || got[1].Handover != "1s" {
		t.Errorf("after a failure, got %+v", got)
	}
}

func TestPaged_ShowsEachItemOnce(t *testing.T) {
	items := strings.Fields("a1 b2 A3 a4 a5 c6 a7")
	var seen []string
	for next := "/list?q=a&page=-4"; next != ""; {
		l := searched(httptest.NewRequest(http.MethodGet, next, nil), items, 2, strings.Clone)
		seen, next = append(seen, l.Items...), l.Next
	}
	if got := strings.Join(seen, " "); got != "a1 A3 a4 a5 a7" {
		t.Errorf("got %s", got)
	}
}

func TestCommand_QuotesNames(t *testing.T) {
	s := shell{adminFlags: []string{"--endpoint=n1"}, kafkaFlags: []string{"--kafka-user=eve"}}
	if got := s.command("drill", []string{"repair"}); got != "vtopctl drill repair --endpoint=n1 --kafka-user=eve" {
		t.Errorf("got %s, want the console's flags", got)
	}
	got := s.command("group offsets reset", []string{"-it's", "orders"}, "to", "-1h", "absent", "")
	if want := `vtopctl group offsets reset --to=-1h --endpoint=n1 -- '-it'\''s' orders`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestContent_Kinds(t *testing.T) {
	for data, want := range map[string]string{"": "empty", `{"a":"[["}`: "JSON", "{no": "text", "\xff": "binary",
		strings.Repeat("€", textBytes): "text", strings.Repeat("[", 5000) + strings.Repeat("]", 5000): "text"} {
		if got := full(append([]byte{}, data...)); got.Kind != want || got.Cut != (len(data) > textBytes) {
			t.Errorf("%.20q is %s (cut: %t), want %s", data, got.Kind, got.Cut, want)
		}
	}
}

func TestContent_ListsAreReadableAndPagesExact(t *testing.T) {
	long := []byte(`["` + strings.Repeat(`\u00fc`, 5000) + `"]`)
	if got := brief(long); got.Text != `["`+strings.Repeat("ü", 99) || !got.Cut || got.Size != int64(len(long)) {
		t.Errorf("a long value: got %+v", got)
	}
	if got := brief([]byte(`"` + strings.Repeat(`\u00fc`, 90) + `"`)); got.Cut {
		t.Errorf("a value that fits once it is readable: got %+v", got)
	}
	if got := brief([]byte(`"\/` + "\xfc\"")); got.Text != "22 5c 2f fc 22" {
		t.Errorf("JSON that is not UTF-8: got %+v, want its stored bytes", got)
	}
	if got := full([]byte(`"M\u00fcller"`)); got.Text != `"M\u00fcller"` {
		t.Errorf("the page of a record has %s", got.Text)
	}
	event := &records.Record{Value: []byte(`{"detail":"{\"why\":\"a \\u0026 b\"}"}`)}
	if got := rowOf(event, false, true).Event.Detail; got != `{"why":"a & b"}` {
		t.Errorf("the audit trail has %s", got)
	}
}

// No record or search makes the console panic, and a record never adds markup or control characters to a row.
func FuzzInput(f *testing.F) {
	for _, seed := range []string{"<script>\u202e", `{"detail":"<b>"}`, "topic=a&from=-1h&header==",
		`["\u003cb\u003e\u202e"]`} {
		f.Add([]byte(seed))
	}
	s := &renderer{templates: parseTemplates(true)}
	f.Fuzz(func(t *testing.T, data []byte) {
		full(data)
		params, _ := url.ParseQuery(string(data))
		recordPages{client: new(kafkaClient)}.newSearchPage(new(source), params)
		for _, name := range []string{"recordRow", "auditRow"} {
			text, err := s.execute("parts", name, rowOf(&records.Record{Key: data, Value: data}, false, true))
			rest := regexp.MustCompile(`</?(tr|td|span|a)( class="[a-z ]+"| href="[^"<>]+")?>`).ReplaceAllString(text, "")
			if err != nil || strings.ContainsAny(rest, "<>") || plain.Lines(text) != text {
				t.Errorf("got %q, %v", text, err)
			}
		}
	})
}

func TestParseSearch_SpeaksOfTheForm(t *testing.T) {
	at := time.Date(2026, 2, 14, 8, 0, 0, 0, time.UTC)
	parse := func(name, value string) (records.Query, error) {
		return parseSearch(url.Values{"topic": {"t"}, name: {value}}, at.Add(time.Hour))
	}
	want, _ := parse("from", "2026-02-14T08:00:00Z")
	if got, err := parse("from", clock(at)); err != nil || !reflect.DeepEqual(got.From, want.From) {
		t.Errorf("a time as pages show it: got %v and %v, want %v", got.From, err, want.From)
	}
	for name, value := range map[string]string{"from": "yesterdayish", "header": "="} {
		if _, err := parse(name, value); err == nil || strings.Contains(err.Error(), "--"+name) {
			t.Errorf("%s %q: got %v, want an error without a flag", name, value, err)
		}
	}
}
