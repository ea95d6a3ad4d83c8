package records

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cmd/internal/textsearch"
)

func TestJSON_EveryRecordIsReadBackAndSafeToPrint(t *testing.T) {
	data := rapid.OneOf(rapid.Just([]byte(nil)), rapid.SliceOf(rapid.Byte()),
		rapid.Map(rapid.String(), func(s string) []byte { return []byte(s) }))
	rapid.Check(t, func(t *rapid.T) {
		r := &Record{Topic: "t", Partition: rapid.Int32Range(0, 9999).Draw(t, "range"),
			Offset: rapid.Int64Min(0).Draw(t, "offset"), Key: data.Draw(t, "key"), Value: data.Draw(t, "value"),
			Timestamp: time.UnixMilli(rapid.Int64Range(-1, 4e12).Draw(t, "time"))}
		for range rapid.IntRange(0, 3).Draw(t, "headers") {
			r.Headers = append(r.Headers, Header{Key: string(data.Draw(t, "name")), Value: data.Draw(t, "header")})
		}
		line := AppendJSON(nil, r)
		if back, err := parseLine(line); err != nil || !reflect.DeepEqual(back, r) || !json.Valid(line) {
			t.Fatalf("%s is read as %+v, %v", line, back, err)
		}
		if _, fast := decodePrinted(line); !fast {
			t.Fatalf("%s is left to encoding/json", line)
		}
		if bytes.ContainsFunc(line, func(c rune) bool { return !strconv.IsPrint(c) }) {
			t.Fatalf("%q is not safe to print", line)
		}
	})
}

func FuzzParseJSON(f *testing.F) {
	f.Add([]byte(`{"key":"\u001b","value":{"a":1},"headers":[{"key_base64":"/w==","value":null}],"timestamp":5}`))
	f.Add(AppendJSON(nil, &Record{Topic: "t", Offset: 10, Timestamp: time.UnixMilli(-1), Key: []byte("\x1b\"é"),
		Value: []byte{0xff}, Headers: []Header{{Key: "a"}, {Key: "\xfe", Value: []byte{}}}}))
	f.Add([]byte(`{"topic":"t","partition":0,"offset":1,"tstype":"create","ts":5,"broker":1,"headers":["a",null],` +
		"\"key\":null,\"payload\":\"\xff\\u0000\"}"))
	f.Fuzz(func(t *testing.T, line []byte) {
		r, err := parseLine(line)
		// A leading blank leaves the line to encoding/json.
		if slow, slowErr := parseLine(append([]byte(" "), line...)); (err == nil) != (slowErr == nil) ||
			!reflect.DeepEqual(r, slow) {
			t.Fatalf("read as %+v, %v, but by encoding/json as %+v, %v", r, err, slow, slowErr)
		}
		if err != nil {
			return
		}
		r.Partition, r.Timestamp = 0, time.UnixMilli(0)
		if back, err := parseLine(AppendJSON(nil, r)); err != nil || !reflect.DeepEqual(back, r) {
			t.Fatalf("%+v is read back as %+v, %v", r, back, err)
		}
	})
}

// readAll returns the records of a source as KEY=VALUE@RANGE, and then the error with its place.
func readAll(source *Source) string {
	show := func(data []byte) string {
		if data == nil {
			return "null"
		}
		return strings.Trim(strconv.Quote(string(data)), `"`)
	}
	var out []string
	for {
		r, err := source.Next()
		if errors.Is(err, ErrInput) {
			out = append(out, "invalid "+source.Where())
		}
		if err != nil {
			return strings.Join(out, " ")
		}
		text := show(r.Key) + "=" + show(r.Value)
		if r.Partition != AnyRange {
			text += fmt.Sprint("@", r.Partition)
		}
		out = append(out, text)
	}
}

func TestInput_Forms(t *testing.T) {
	const consumed = `{"topic":"t","range":2,"offset":0,"key":"k","value":"v"}` + "\r\n\r\n" +
		`{"topic":"t","range":2,"offset":1,"value":""}`
	auto, jsonLines := Input{Format: Auto}, Input{Format: JSON}
	keyed := Input{Format: Auto, KeySeparator: []byte("::"), Tombstones: true}
	for name, c := range map[string]struct {
		in         Input
		file, want string
	}{
		"no input":                     {auto, "", ""},
		"an empty line is a record":    {auto, "a\n\nb", "null=a null= null=b"},
		"CRLF and a byte order mark":   {auto, "\xef\xbb\xbfa\r\nb\rc\r\n", `null=a null=b\rc`},
		"UTF-16":                       {auto, "\xff\xfea\x00\r\x00\n\x00\xe9\x00", "null=a null=é"},
		"a zero in UTF-16":             {auto, "\xff\xfea\x00\n\x00b\x00\x00\x00\n\x00", "null=a invalid line 2"},
		"UTF-32":                       {auto, "\xff\xfe\x00\x00a\x00\x00\x00\n\x00\x00\x00", "invalid line 1"},
		"big-endian UTF-32":            {auto, "\x00\x00\xfe\xff\x00\x00\x00a\x00\x00\x00\n", "invalid line 1"},
		"a document is a value":        {auto, `{"value":1}`, `null={\"value\":1}`},
		"keys and tombstones":          {keyed, "a::1::2\nb::\n::c\n", "a=1::2 b=null =c"},
		"a line without its separator": {keyed, "a::1\nb\nc::3\n", "a=1 invalid line 2"},
		"one tombstone":                {Input{Format: Raw, Key: []byte("k"), Tombstones: true}, "", "k=null"},
		"no line, no tombstone":        {Input{Format: Auto, Key: []byte("k"), Tombstones: true}, "", ""},
		"a delimiter keeps all bytes": {Input{Format: Auto, Delimiter: []byte("--")}, "\xff\xfe\r\n--b-c--",
			`null=\xff\xfe\r\n null=b-c`},
		"raw":                        {Input{Format: Raw}, "\xef\xbb\xbfa\r\n", `null=\ufeffa\r\n`},
		"raw and empty":              {Input{Format: Raw}, "", "null="},
		"consumed lines":             {auto, "\xef\xbb\xbf" + consumed, fmt.Sprint("k=v null=@", sameRangeAs(2))},
		"consumed lines with ranges": {Input{Format: Auto, KeepRanges: true}, consumed, "k=v@2 null=@2"},
		"a range that was typed":     {jsonLines, `{"partition":1,"key":7,"value":null}`, "7=null@1"},
		"no value is no tombstone":   {jsonLines, `{"key":"k"}`, "invalid line 1"},
		"an unknown field":           {jsonLines, "\n" + `{"value":"v","kye":"k"}`, "invalid line 2"},
		"two objects":                {jsonLines, `{"value":"v"}{"value":"w"}`, "invalid line 1"},
		"bytes that are not UTF-8":   {jsonLines, "{\"value\":\"\xff\"}", "invalid line 1"},
		"half a surrogate pair":      {jsonLines, `{"value":"\udcff"}`, "invalid line 1"},
		"a time in microseconds":     {jsonLines, `{"value":"v","timestamp":1798290000000000}`, "invalid line 1"},
	} {
		for _, from := range []io.Reader{strings.NewReader(c.file), iotest.OneByteReader(strings.NewReader(c.file))} {
			if got := readAll(c.in.Open(from)); got != c.want {
				t.Errorf("%s: got %s, want %s", name, got, c.want)
			}
		}
	}
}

func TestInput_AFailedReadLeavesNoPartialRecord(t *testing.T) {
	from := io.MultiReader(strings.NewReader("first\nseco"), iotest.ErrReader(errors.New("disk error")))
	if got, want := readAll(Input{Format: Text}.Open(from)), "null=first invalid line 2"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzInput(f *testing.F) {
	f.Add([]byte("a--b---"), []byte("--"))
	f.Add([]byte("\n"+indented+indented), []byte{})
	f.Add([]byte("title\n"+exportLine), []byte{})
	f.Fuzz(func(t *testing.T, file, delimiter []byte) {
		if len(delimiter) == 0 {
			readAll(Input{Format: Auto}.Open(bytes.NewReader(file)))
			return
		}
		source := Input{Format: Text, Delimiter: delimiter}.Open(iotest.OneByteReader(bytes.NewReader(file)))
		var joined []byte
		for r, err := source.Next(); err == nil; r, err = source.Next() {
			joined = append(append(joined, r.Value...), delimiter...)
		}
		if !bytes.Equal(joined, file) && !bytes.Equal(joined, append(bytes.Clone(file), delimiter...)) {
			t.Fatalf("%q is read as %q", file, joined)
		}
	})
}

func TestFilter_Matches(t *testing.T) {
	text := func(s string) *textsearch.Search { return textsearch.Bytes([]byte(s)) }
	r := &Record{Value: []byte("disk full"), Headers: []Header{{Key: "a"}, {Key: "b", Value: []byte("trace-9")}}}
	for name, c := range map[string]struct {
		filter Filter
		want   bool
	}{
		"no condition":                {Filter{}, true},
		"an empty key is not null":    {Filter{Key: []byte{}}, false},
		"a header exists":             {Filter{Headers: []Header{{Key: "a"}}}, true},
		"an empty header is not null": {Filter{Headers: []Header{{Key: "a", Value: []byte{}}}}, false},
		"text in a header":            {Filter{Text: text("ce-9")}, true},
		"an anchored pattern":         {Filter{Text: textsearch.Pattern(regexp.MustCompile(`^disk \w+$`))}, true},
		"all conditions must hold":    {Filter{Text: text("disk"), Headers: []Header{{Key: "c"}}}, false},
	} {
		if got, err := c.filter.Matches(r); got != c.want || err != nil {
			t.Errorf("%s: %t", name, got)
		}
	}
}

// Older releases may have compacted the last records of a range away. A node then returns a batch without records.
func TestScan_ReachesAnEndThatHoldsNoRecord(t *testing.T) {
	s := (&session{topic: "t"}).newScan(layout{}, func(*Record) error { return errors.New("a record") }, nil)
	s.add(span{next: 4, stop: 9, end: 9})
	err := s.advance(t.Context(), s.cursors[0], &kmsg.FetchResponseTopicPartition{HighWatermark: 9,
		RecordBatches: batch.Empty(3, 8, 1)}, time.Now())
	if _, done := s.remaining(); err != nil || !done {
		t.Errorf("the scan is at offset %d: %v", s.cursors[0].next, err)
	}
}

func parseLine(line []byte) (*Record, error) { return parseJSONWith(line, func(*jsonRecord) {}) }
