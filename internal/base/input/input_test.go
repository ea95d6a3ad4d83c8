package input

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dustin/go-humanize"
)

// check runs a parser on forms with their values, and on forms with a part of their error.
func check[T comparable](t *testing.T, parse func(string) (T, error), accepted map[string]T,
	refused map[string]string) {
	t.Helper()
	for text, want := range accepted {
		for _, form := range []string{text, " " + text + "\r", "\ufeff" + text + "\u00a0", "“" + text + "”", `"` + text + `"`} {
			if got, err := parse(form); err != nil || got != want {
				t.Errorf("%q: got %v, %v, want %v", form, got, err, want)
			}
		}
	}
	for text, cause := range refused {
		if got, err := parse(text); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: got %v, %v, want an error with %q", text, got, err, cause)
		}
	}
}

var sizes = map[string]int64{"0": 0, "4096": 4096, "1GB": 1e9, "1gb": 1e9, "1 GiB": 1 << 30, "1.5GB": 15e8, "2g": 2e9,
	"512Mi": 512 << 20, "1,000,000": 1e6, "1,024 MiB": 1 << 30, "1 000 000": 1e6, "1_000": 1000, "10\u00a0kB": 1e4,
	".5KiB": 512, "100 bytes": 100, "010": 10, "9223372036854775807": math.MaxInt64}

func TestSize(t *testing.T) {
	check(t, Size, sizes, map[string]string{"1,5GB": "comma", "1,50 GB": "comma", "0,500GB": "comma", "1.000,5MB": "comma",
		"15,": "comma", "1.000": "fractions", "1.5": "fractions", "1.000.000": "form like", "1 5GB": "form like",
		"8EiB": "less than", "-1": "form like", "": "form like", "GB": "form like", "10%": "form like", "1Gbit": "bits",
		"5MB/s": "form like", "1e6": "form like"})
}

func TestRate(t *testing.T) {
	check(t, Rate, map[string]int64{"50MB/s": 5e7, "50 MiB/S": 50 << 20, "50MB": 5e7, "50MBps": 5e7, "1 MB / sec": 1e6,
		"0": 0}, map[string]string{"400Mbps": "bits", "1Gbit/s": "bits", "1,5MB/s": "comma", "5MB/min": "per second",
		"400Mb/s": "bits"})
}

func TestInt(t *testing.T) {
	check(t, Int, map[string]int64{"12": 12, "-1": -1, "+3": 3, "010": 10, "08": 8, "10,000": 1e4, "10_000": 1e4,
		"0x10": 16, "−5": -5}, map[string]string{"1,5": "integer", "1.000": "integer", "": "integer", "3x": "integer",
		"99999999999999999999": "too large"})
}

var durations = map[string]time.Duration{"0": 0, "500ms": 500 * time.Millisecond, "1h30m": 90 * time.Minute,
	"1h 30m": 90 * time.Minute, "1H30M": 90 * time.Minute, "7d": 7 * day, "7D": 7 * day, "1.5d": 36 * time.Hour,
	"2w": 14 * day, "7 days": 7 * day, "1 hour, 5 min": 65 * time.Minute, "-1d12h": -36 * time.Hour, "P7D": 7 * day,
	"PT1M": time.Minute, "P1DT1H30M": 1530 * time.Minute, "1,500ms": 1500 * time.Millisecond}

func TestDuration(t *testing.T) {
	check(t, Duration, durations, map[string]string{"30": "unit is missing", "1,5h": "comma", "1M": "minutes or months",
		"1y": "write days", "3 months": "write days", "P1M": "form like", "1h30": "form like", "": "form like",
		"d": "form like", "1:30": "form like", "--1s": "form like", "200000d": "292 years", "P": "form like"})
}

var now = time.Date(2026, 2, 14, 8, 0, 0, 0, time.UTC)

func TestTime(t *testing.T) {
	accepted := map[string]time.Time{"-1h": now.Add(-time.Hour), "7 days ago": now.Add(-7 * day),
		"now-1d": now.Add(-day), "2026-02-14 UTC": now.Add(-8 * time.Hour),
		"2026-02-14T08:00:00,25Z": now.Add(time.Second / 4)}
	for _, text := range []string{"now", "2026-02-14T08:00:00Z", "2026-02-14t08:00z", "2026-02-14 09:00:00 +0100",
		"2026-02-14 13:30+05:30", "2026-02-14 03:00:00-05", "2026-02-14 08:00:00 +0000 UTC", "@1771056000",
		"@1771056000000", "@1771056000000000", "@2026-02-14T08:00:00Z"} {
		accepted[text] = now
	}
	check(t, func(text string) (time.Time, error) { return Time(text, now) }, accepted, map[string]string{
		"2026-02-14": "2026-02-14T00:00:00Z for UTC", "2026-02-14 08:00": "with its zone",
		"2026-14-02T08:00Z": "no such date",
		"1h":                "write -1h", "1771056000000": "@1771056000000", "02/03/2026": "2026-02-14T08", "-1,5h": "comma",
		"2026-02-14 08:00 CST": "with its zone", "1969-12-31T23:59:59Z": "before 1970", "--1h": "how long ago"})
}

func TestLooksLikeTime(t *testing.T) {
	for n, want := range map[int64]bool{1798290000000: true, 1771056000: true, 1771056000e6: true, 1200: false, 1e9: false,
		9999999999999: false, math.MaxInt64: false} {
		if _, got := LooksLikeTime(n, now); got != want {
			t.Errorf("%d: got %t", n, got)
		}
	}
}

func TestAddress(t *testing.T) {
	check(t, func(text string) (string, error) { return Address(text, "") },
		map[string]string{"localhost:9092": "localhost:9092", "[::1]:1": "[::1]:1", "a_b.example.:2": "a_b.example.:2"},
		map[string]string{"0.0.0.0:9092": "wildcard", "[::]:1": "wildcard", ":9092": "wildcard", "a:1 b:2": "blanks",
			"a: 1": "blanks", "PLAINTEXT://a:1": `without "PLAINTEXT://"`, "::1:9092": "brackets", "a": "HOST:PORT",
			"a:0": "1 to 65535", "a:kafka": "1 to 65535", "10.0.0:1": "four numbers", "10.0.0.01:1": "leading zeros",
			"$HOST:1": "DNS name", "a\u200bb:1": "blanks"})
	check(t, func(text string) (string, error) { return Address(text, "7") },
		map[string]string{"a": "a:7", "::1": "[::1]:7", "[::1]": "[::1]:7", "a:1": "a:1"}, nil)
}

func TestWords(t *testing.T) {
	for _, text := range []string{"a:1,[::1]:2", " a:1 , [::1]:2,", "a:1 [::1]:2", "a:1;[::1]:2", "a:1\r\n[::1]:2\n",
		`"a:1, [::1]:2"`, `["a:1", "[::1]:2"]`, "“a:1”,\u00a0“[::1]:2”"} {
		if got := Words(text); !slices.Equal(got, []string{"a:1", "[::1]:2"}) {
			t.Errorf("%q: got %q", text, got)
		}
	}
	if got := List("my app , other"); !slices.Equal(got, []string{"my app", "other"}) {
		t.Errorf("got %q", got)
	}
}

func TestPrincipal(t *testing.T) {
	check(t, func(text string) (string, error) { return Principal(text), CheckPrincipal(Principal(text)) },
		map[string]string{"bob": "User:bob", "user: bob": "User:bob", "User:*": "User:*", "User:Jo Doe": "User:Jo Doe",
			"CN=a,O=b c": "User:CN=a,O=b c", `User:CN=a\ `: `User:CN=a\ `, "User:superuser:1": "User:superuser:1"},
		map[string]string{"User:eve,User:mallory": "list", "User:a; user:b": "list", "User:a User:b": "list",
			"User:User:a": "list", "a\nb": "control"})
}

func TestSettings(t *testing.T) {
	got, err := Settings([]string{"retention.ms=7d", " Retention.Bytes = 1GB", "segment.ms=-1,segment.bytes=1,048,576",
		"cleanup.policy=[compact,delete], min.cleanable.dirty.ratio=0.5", "delete.retention.ms=9223372036854775807"})
	want := map[string]string{"retention.ms": "604800000", "retention.bytes": "1000000000", "segment.ms": "-1",
		"segment.bytes": "1048576", "cleanup.policy": "compact,delete", "min.cleanable.dirty.ratio": "0.5",
		"delete.retention.ms": "9223372036854775807"}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
	check(t, func(text string) (string, error) { s, err := Settings([]string{text}); return fmt.Sprint(s), err }, nil,
		map[string]string{"retention.bytes=1,5GB": "comma", "retention.ms=1GB": "form like", "retention.ms": "NAME=VALUE",
			"retention.bytes=7d": "form like", "retention.ms=-7d": "-1 means", "segment.ms=1us": "milliseconds",
			"segment.ms=1,segment.ms=2": "twice"})
}

// What vtop prints of a value is read back as the same value, and the forms of release 0.2 keep their meaning.
func TestPrintedValuesAreReadBack(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		n := r.Int64() >> r.IntN(63)
		if r.IntN(2) == 0 {
			n = r.Int64N(1024) << (10 * r.IntN(6))
		}
		d, at := time.Duration(n*(1-2*r.Int64N(2))), time.Unix(0, n).UTC()
		readBack(t, SizeFlag[int64], n)
		readBack(t, RateFlag[int64], n)
		readBack(t, DurationFlag, d)
		readBack(t, TimeFlag, at)
		check(t, Int, map[string]int64{fmt.Sprint(int64(d)): int64(d), humanize.Comma(n): n}, nil)
		check(t, Duration, map[string]time.Duration{fmt.Sprintf("%dd%s", d.Abs()/day, d.Abs()%day): d.Abs()}, nil)
		for _, text := range []string{humanize.IBytes(uint64(n >> 14)), humanize.Bytes(uint64(n >> 14))} {
			former, _ := humanize.ParseBytes(text)
			if got, err := Rate(text + "/s"); err != nil || got != int64(former) && got != int64(former)+1 { // it used floats
				t.Fatalf("%s: got %d, %v, want %d", text, got, err, former)
			}
		}
	}
}

func readBack[T comparable](t *testing.T, flag func(*T) *Flag[T], value T) {
	t.Helper()
	var got T
	if text := flag(&value).String(); flag(&got).Set(text) != nil || got != value {
		t.Fatalf("%v is printed as %q, and read back as %v", value, text, got)
	}
}

func FuzzValues(f *testing.F) {
	for _, text := range slices.Concat(slices.Collect(maps.Keys(sizes)), slices.Collect(maps.Keys(durations)),
		[]string{"2026-02-14 09:00 +01", "@1771056000", "[::1]:2", `["a", "b"]`, "a.ms=1d,b=[c]", `user: CN=a\ `}) {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if n, err := Rate(text); err == nil {
			readBack(t, SizeFlag[int64], n)
		}
		if d, err := Duration(text); err == nil {
			readBack(t, DurationFlag, d)
		}
		if former, err := time.ParseDuration(text); err == nil {
			check(t, Duration, map[string]time.Duration{text: former}, nil)
		}
		if at, err := Time(text, now); err == nil {
			readBack(t, TimeFlag, at)
		}
		if address, err := Address(text, "1"); err == nil {
			again, err := Address(address, "")
			if _, _, split := net.SplitHostPort(address); err != nil || split != nil || again != address {
				t.Errorf("%q gives %q: %v, %v", text, address, err, split)
			}
		}
		if slices.ContainsFunc(Words(text), func(w string) bool { return w == "" || w != Trim(w) }) {
			t.Errorf("%q gives %q", text, Words(text))
		}
		_, _ = Int(text)
		_, _ = Settings([]string{text})
		_ = CheckPrincipal(Principal(text))
	})
}

func TestSettings_KeywordsAsTyped(t *testing.T) {
	got, err := Settings([]string{"compression.type=ZSTD", "cleanup.policy=[Compact, delete]", "preallocate=yes",
		"message.timestamp.type=logappendtime"})
	want := map[string]string{"compression.type": "zstd", "cleanup.policy": "compact,delete", "preallocate": "true",
		"message.timestamp.type": "LogAppendTime"}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v (%v), want %v", got, err, want)
	}
}
