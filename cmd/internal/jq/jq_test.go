package jq

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

const order = `{"id":9007199254740993,"total":12.50,"status":"open","paid":false,"note":null,"at":"2026-02-14T08:00:00.100Z","first-name":"M\u00fcller",
	"items":[{"sku":"a","n":1},{"sku":"b","n":3}]}`

func matcher(t *testing.T, filter string) *Matcher {
	t.Helper()
	p, err := Compile(filter)
	if err != nil {
		t.Fatal(err)
	}
	m := p.NewMatcher()
	t.Cleanup(m.Close)
	return m
}

// Each filter runs as it is, and in a process, which a long document forces.
func TestMatcher_AnswersAlikeInBothPlaces(t *testing.T) {
	for filter, want := range map[string]bool{
		`.id == 9007199254740993`: true, `.id == 9007199254740992`: false, `.total == 12.5 and .status != "paid"`: true,
		`.items[].sku == "b"`: true, `.items[].sku == "c"`: false, `select(.total > 10)`: true, `.paid`: false,
		`.note`: false, `.absent.deeper == 1`: false, `."first-name" == "Müller"`: true, `$key.id == 7`: true,
		`any(.items[]; .n > 2)`: true, `.status | test("^OP"; "i")`: true, `.status | IN("paid", "open")`: true,
		`[.items[].n] | add == 4`: true, `empty`: false, "\u00a0.total > -1\r\n": true, `0 == 0`: true,
		`.at >= "2026-02-14T08:00:00Z"`: true, `"2026-02-14T08:00:00.1001Z" < .at`: false, `.at > "2026-02-14"`: true,
		`[.at | select(. == "2026-02-14T09:00:00.1+01:00")] | length == 1`: true, `.status == 5`: false,
	} {
		m := matcher(t, filter)
		for _, value := range []string{order, "\ufeff" + order + strings.Repeat(" ", smallDocument), order} {
			if got, err := m.Matches(t.Context(), []byte(value), []byte(`{"id":7}`)); got != want || err != nil {
				t.Errorf("%s on %d bytes: got %v, %v", filter, len(value), got, err)
			}
		}
		if m.process == nil {
			t.Errorf("%s: no process was started", filter)
		}
	}
}

func TestMatcher_GoesOnAfterAFailure(t *testing.T) {
	for _, filter := range []string{`.a | startswith("x")`, `.a | [.][0] | startswith("x")`} {
		m := matcher(t, filter)
		for value, want := range map[string]string{"": "not JSON", "text": "not JSON", `{} {}`: "not JSON",
			`{"a":1}`: "startswith"} {
			_, err := m.Matches(t.Context(), []byte(value), nil)
			if f, ok := errors.AsType[Failure](err); !ok || !strings.Contains(string(f), want) {
				t.Errorf("%s on %q: got %v, want %q", filter, value, err, want)
			}
		}
		if got, err := m.Matches(t.Context(), []byte(`{"a":"xy"}`), nil); !got || err != nil {
			t.Errorf("%s: got %v, %v", filter, got, err)
		}
	}
}

// row has the forms of Debezium: 1.50, -1.50 and 2^64 without a fixed scale, 1.50 with one, and the start of 2027.
const row = `{"total":{"scale":2,"value":"AJY="},"debt":{"scale":2,"value":"/2o="},"price":"AJY=","text":"1.50",
	"big":{"scale":0,"value":"AQAAAAAAAAAA"},"other":{"scale":2,"value":"1234"},"micros":1798761600000000,"days":20819,
	"local":"2027-01-01T00:00:00.000","sql":"2027-01-01 01:00:00+01","java":"2027-01-01T01:00+01:00[Europe/Berlin]",
	"date":"2027-01-01","never":"never","day":{"year":2027,"month":1,"day":1},"on":true,"list":[1],"none":null,
	"named":"2027-01-01 01:00:00 CET","go":"2027-01-01 00:00:00 +0000 UTC m=+0.001"}`

func TestMatcher_FindsTheRightRowsOrFails(t *testing.T) {
	const newYear = `"2027-01-01T00:00:00Z"`
	for filter, want := range map[string]string{
		`.total > 100`: "false", `100 < .total`: "false", `.total >= 1.5 and .total < 1.51`: "true", `.total == 1.5`: "true",
		`.total != 1.5`: "false", `.debt < -1`: "true", `.total > .debt`: "true", `.total | IN(1, 1.5)`: "true",
		`.big == 18446744073709551616 and .big < 18446744073709551617`: "true", `.total.scale == 2`: "true",
		`.other > 100`: "the object", `.day > 2026`: "the object", `.day > {year: 2026}`: "the object",
		`.list > 5`: "an array with the number 5", `.on < 5`: "compare true with", `.list < [2]`: "true",
		`.price > 100`: "decimal.handling.mode", `.price == 1.5`: "decimal.handling.mode", `.price == 2`: "false",
		`.java > 1900000000000`: "is compared with a number",
		`.text > -1`:            "true", `5 as $n | .text > $n`: "false", `.days < .text`: "false",
		`.days > "5"`: "true", `.days > "x"`: "with the text", `.text == 1.5`: "true", `.none < 5 or .gone < "a"`: "false",
		`any(..; . == 7)`: "false", `any(..; . == "2030-01-01")`: "false", `[path(.days | select(. > 1))] != []`: "true",

		`.micros >= "2026-01-01T00:00:00Z"`: "1767225600000000 microseconds", `"2026-01-01" < .days`: "20454 days",
		`.micros == ` + newYear: "true", `.days == "2027-01-01"`: "true", `.micros != "2027-01-02"`: "true",
		`[.local, .sql, .java] | all(. == ` + newYear + ` and . >= ` + newYear + ` and . <= ` + newYear + `)`: "true",
		`.date >= ` + newYear: "true", `.local > "2027-01-01 08:00"`: "false", `.local < .sql`: "false",
		`.sql | IN(` + newYear + `)`: "true", `.never < ` + newYear: `the text "never" with a time`,
		`.total == {scale: 1, value: "Dw=="}`: "true", `.total == .debt`: "false", `.other == 12.34`: "the object",
		`"17" == 17`: "true", `"" < ` + newYear: "false", `.sql == "2027-01-01 01:00"`: "true",
		`28800000000 == "08:00:00" and "08:00:00.000" == "08:00:00" and "25:00:00" > "08:00:00"`: "true",
		`.micros > "08:00:00"`: "28800000 milliseconds", `.named >= "2027-01-01 01:00:00"`: "true",
		`.named >= ` + newYear: "no offset", `.go == ` + newYear: "true",
		`"2027-01-01 10:00:00 begun" == "2027-01-01 10:00:00 failed"`: "false", `.named == "2027-01-01 01:00:00 PST"`: "false",
		`"2027-01-01 10:00:00 AM" != "2027-01-01 10:00:00 PM"`: "true", `["0000-00-00 00:00:00"][0] < ` + newYear: "true",
		`["2027-01-01 10:00:00 begun"][0] > ` + newYear: "true", `.sql > .local or .local > .sql`: "false",
		`["infinity"][0] > ` + newYear: "true", `false > 5`: "compare false with", `.date == 20819`: "false",
		`.total.scale == "2.0" and .total == .text`:      "true",
		`["9007199254740992.00"][0] == 9007199254740993`: "false",
		`["AYag"][0] > 1`: "can't compare", `["None"][0] > 1`: "is compared with a number",
		`.local > "2026-12" and .never > .local`: "true",
	} {
		got, err := matcher(t, filter).Matches(t.Context(), []byte(row), nil)
		failure, _ := errors.AsType[Failure](err)
		if answer := want == "true" || want == "false"; answer && (err != nil || got != (want == "true")) ||
			!answer && !strings.Contains(string(failure), want) {
			t.Errorf("%s: got %v, %v; want %s", filter, got, err, want)
		}
	}
}

func TestMatcher_SeesNoEnvironment(t *testing.T) {
	t.Setenv("VTOPCTL_KAFKA_PASSWORD", "secret")
	if got, err := matcher(t, `env == {} and $ENV == {}`).Matches(t.Context(), nil, nil); !got || err != nil {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestCompile_NamesTheMistake(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"m.jq", "m.json"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(" "), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for filter, want := range map[string]string{
		`.id = 17`: "compare with ==", `select(.id = 17)`: "compare with ==", `.items[] | (.n = 1)`: "compare with ==",
		`.s == 'open'`: "double quotes", `.s == “open”`: "double quotes", `id == 17`: "begins with a dot",
		`.s == open`: "double quotes", `.a && .b`: `"and"`, `".id == 17"`: "always true", `{"id": 17}`: "always true",
		`.s == "a" or "b"`: "always true", `# nothing`: "condition", `input`: "no files", `input_filename`: "not defined",
		`include "` + dir + `/m"; true`: "no files", `import "` + dir + `/m" as $m; $m`: "no files",
		strings.Repeat("(", 5000): "the limit is 4096",
	} {
		if _, err := Compile(filter); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got %v, want %q", filter, err, want)
		}
	}
}

func TestMatcher_StopsAtALimit(t *testing.T) {
	if testing.Short() {
		t.Skip("takes ten seconds, and the race detector multiplies the memory")
	}
	const doubled = `reduce range(60) as $i (1; [., .])`
	for _, c := range []struct {
		filter string
		want   error
	}{
		{`"x" * 2e9 | length`, errMemory},
		{`null | setpath([500000000]; 1)`, errMemory},
		{`reduce range(60) as $i ("x"; . + .)`, ErrLimit},
		{`try ([repeat(1)] | length) catch true`, ErrLimit},
		{`def f: 1 + f; f`, ErrLimit},
		{doubled + ` | tojson`, ErrLimit},
		{doubled + ` | . == .`, errTime}, // one step of the library
		{strings.Repeat(`(., .) | `, 60) + `false`, errTime},
	} {
		t.Run(c.filter[:min(len(c.filter), 50)], func(t *testing.T) {
			m := matcher(t, c.filter)
			if _, err := m.Matches(t.Context(), []byte("1"), nil); !errors.Is(err, c.want) {
				t.Fatalf("got %v, want %v", err, c.want)
			}
			if m.process != nil && runtime.GOOS == "linux" {
				if used := m.process.cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss << 10; used > 3*maxMemory {
					t.Errorf("the process has used %d MiB", used>>20)
				}
			}
		})
	}
}

func TestMatcher_EndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := matcher(t, `repeat(false)`).Matches(ctx, nil, nil); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}

func TestSimple_BuildsNothing(t *testing.T) {
	for filter, want := range map[string]bool{
		`.a.b[0]."c"[] == "x" or (.d? // 1) > -2`: true, `select(.a | test("x+") | not)`: true,
		`.a + .a`: false, `[.a]`: false, `{a} | .a`: false, `. == "\(.)"`: false, `.[.a]`: false, `.a[.b:]`: false,
		`.["\(.)"]`: false, `."\(.)"`: false, `. as $x | $x`: false, `def select(f): f; select(.)`: false,
		`any(range(9); .)`: false, `contains(.)`: false, `test("a{999}")`: false, `-(. * 2)`: false, `@base64`: false,
		`.a |= 1`: false, `tojson`: false,
	} {
		if got := matcher(t, filter).program.simple; got != want {
			t.Errorf("%s: got %v", filter, got)
		}
	}
}

func FuzzCompile(f *testing.F) {
	for _, filter := range []string{example, `any(.items[]; .sku | test("a"))`, `def f: .; . as [$a] | -$a[1:]`,
		`.at >= "2026-02-14 08:00+01" and .total != "AJY="`} {
		f.Add(filter)
	}
	f.Fuzz(func(t *testing.T, filter string) {
		if p, err := Compile(filter); err == nil && p.simple {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			if got, err := p.run(ctx, []byte(order), nil); got && err != nil {
				t.Errorf("%s matches and fails: %v", filter, err)
			}
		}
	})
}
