package main

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/internal/base/plain"
)

func TestRecordPrinter_NothingReachesATerminalRaw(t *testing.T) {
	bad := []byte("\x1b[2J\u009b\u202e\r\n\x7f\x00")
	for _, format := range []string{"table", "json", "raw"} {
		for _, data := range [][]byte{bad, append(bad, 0xff)} {
			var out strings.Builder
			p := newRecordPrinter(&out, format, nil, recordview.New(t.Context(), recordview.Options{}),
				newMeter(io.Discard, display.SearchText))
			p.terminal = true
			err := p.Write(&records.Record{Key: data, Value: data, Headers: []records.Header{{Key: string(data), Value: data}}})
			if err != nil || p.Flush() != nil {
				t.Fatal(err)
			}
			lines := strings.Split(strings.TrimSpace(out.String()), "\n")
			if want := map[bool]int{true: 2, false: 1}[format == "table"]; len(lines) != want || !plain.Safe(lines[want-1]) {
				t.Errorf("%s: %q", format, out.String())
			}
		}
	}
}

func TestMeter_ShowsTheProgressOfALongSearch(t *testing.T) {
	var out strings.Builder
	m := newMeter(&out, display.SearchText)
	report := m.observer().Progress
	report(records.Progress{Passed: 1, Remaining: 9})
	m.due = time.Time{}
	report(records.Progress{Passed: 2500, Remaining: 7500, Read: 2000, Matched: 3})
	if want := "25%: 2,000 records read, 3 found\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestCutSpan_FindsTheColonBetweenPositions(t *testing.T) {
	for text, want := range map[string]string{
		"5:10": "5 10", ":end": " end", "-5": "", "2026-02-14T08:00:00Z": "", "@-2h:-1h": "@-2h @-1h",
		"@1771056000000:1771057000000":              "@1771056000000 @1771057000000",
		"2026-02-14T08:00:00Z:2026-02-14T09:00:00Z": "2026-02-14T08:00:00Z 2026-02-14T09:00:00Z",
	} {
		if from, until, ok := cutSpan(text, time.Now()); ok != (want != "") || ok && from+" "+until != want {
			t.Errorf("%s: %q and %q", text, from, until)
		}
	}
}

func TestRecordPrinter_LongValuesAreEscapedLikeShortOnes(t *testing.T) {
	r := &records.Record{Topic: "t", Value: bytes.Repeat([]byte("\x00é€😀\""), 100_000)}
	for format, want := range map[string]string{"table": "  " + recordText(r.Value, tombstone),
		"json": string(records.AppendJSON(nil, r))} {
		var out strings.Builder
		p := newRecordPrinter(&out, format, nil, recordview.New(t.Context(), recordview.Options{}), nil)
		if err := errors.Join(p.Write(r), p.Flush()); err != nil || !strings.HasSuffix(out.String(), want+"\n") {
			t.Errorf("%s: got %.100q: %v", format, &out, err)
		}
		if cap(p.line) > len(r.Value)/2 {
			t.Errorf("%s: the buffer has grown to %d bytes", format, cap(p.line))
		}
	}
}
