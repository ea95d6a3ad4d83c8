package main

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cmd/internal/records"
)

// segmentFile writes a batch for each word. "a1" is the record "a1" of producer a, "a+" and "a-" are its commit and
// abort, "plain" has no transaction, and "gone" is compacted.
func segmentFile(t *testing.T, base vtop.Offset, words string) string {
	var data []byte
	for i, word := range strings.Fields(words) {
		b := batch.Marker{ProducerID: int64(word[0]), Commit: word[1] == '+'}.Batch(1)
		if word[1] != '+' && word[1] != '-' {
			b = batch.Build(batch.Spec{Producer: &batch.Producer{ID: int64(word[0])},
				Records: []batch.Record{{Value: []byte(word)}}})
			b.SetTransactional(word != "plain")
		}
		if word == "gone" {
			b = batch.Empty(0, 0, 1)
		}
		b.Stamp(base+vtop.Offset(i), 1)
		data = append(data, b...)
	}
	path := filepath.Join(t.TempDir(), "segment")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestSegmentExport_SaysWhichRecordsAreNotCommitted(t *testing.T) {
	first := segmentFile(t, 0, "a1 b1 plain a- a2 b+ b2")
	for want, args := range map[string][]string{
		"a1aborted b1 plain a2unknown b2unknown ":    {first},
		"a1aborted b1 plain a2 b2aborted ":           {first, segmentFile(t, 7, "a+ b-")},
		"a1aborted b1 plain a2unknown b2unknown a3 ": {first, segmentFile(t, 8, "a3 a+ b+")}, // offset 7 is missing
		"b1 plain ": {"--committed", first},
	} {
		var out, notes strings.Builder
		cmd := segmentExportCommand()
		cmd.SetArgs(args)
		cmd.SetOut(&out)
		cmd.SetErr(&notes)
		if err := cmd.Execute(); err != nil || !strings.Contains(notes.String(), "of aborted transactions") {
			t.Fatal(err, notes.String())
		}
		got := ""
		for line := range strings.Lines(out.String()) {
			var r struct{ Value, Transaction string }
			if err := json.Unmarshal([]byte(line), &r); err != nil {
				t.Fatal(err)
			}
			got += r.Value + r.Transaction + " "
			back, err := records.Input{Format: records.Auto}.Open(strings.NewReader(line)).Next()
			if refused := errors.Is(err, records.ErrInput); refused != (r.Transaction != "") ||
				!refused && string(back.Value) != r.Value {
				t.Errorf("topic produce reads %s as %v, %v", line, back, err)
			}
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestSegmentExport_PrintsSalvagedRecordsOnce(t *testing.T) {
	const salvaged = "00000000000000000000-0000000070-00000000000000ab.log"
	file := func(index, name string, base vtop.Offset, words string) string {
		path := filepath.Join(t.TempDir(), vtop.UUID{1}.String()+"-"+index, name)
		if err := errors.Join(os.Mkdir(filepath.Dir(path), 0o700), os.Rename(segmentFile(t, base, words), path)); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for name, c := range map[string]struct {
		more    []string
		records int
		says    string
	}{
		"overlap":       {[]string{file("0", salvaged, 1, "plain a2 a+")}, 3, ""},
		"another range": {[]string{file("1", salvaged, 1, "plain"), file("0", salvaged, 2, "a+")}, 3, ""},
		"replaced":      {[]string{file("0", salvaged, 0, "plain")}, 2, "different records"},
		"two segments":  {[]string{file("0", "copy", 1, "plain")}, 2, "more than once"},
		"gap":           {[]string{file("0", salvaged, 4, "plain")}, 2, "offsets 2 to 3 are missing"},
		"compacted":     {[]string{file("0", "next", 2, "gone plain a+")}, 3, ""},
		"unknown range": {[]string{segmentFile(t, 2, "plain"), file("0", salvaged, 2, "plain"),
			file("1", salvaged, 2, "plain")}, 4, "more than once"},
	} {
		var out, notes strings.Builder
		cmd := segmentExportCommand()
		cmd.SetArgs(append([]string{"--committed", file("0", "segment", 0, "a1 plain")}, c.more...))
		cmd.SetOut(&out)
		cmd.SetErr(&notes)
		if err := cmd.Execute(); (err != nil) != (name == "gap") || strings.Count(out.String(), "}\n") != c.records ||
			!strings.Contains(notes.String(), c.says) || c.says == "" && notes.Len() > 0 {
			t.Errorf("%s: want %d records and %q, got %v:\n%s%s", name, c.records, c.says, err, &out, &notes)
		}
	}
}

func TestSegmentExport_SkipsDamageOnlyOnRequest(t *testing.T) {
	flip := func(b []byte) { b[len(b)-2]++ }
	for name, c := range map[string]struct {
		damaged      int
		damage       func([]byte)
		args         []string
		want, reason string
	}{
		"without the flag": {2, flip, nil, "0 1 ", "no valid batch"},
		"a record":         {2, flip, []string{"--skip-damage"}, "0 1 3 4 ", "the offsets [2, 3)"},
		"a length":         {2, func(b []byte) { b[9]++ }, []string{"--skip-damage"}, "0 1 3 4 ", "the offsets [2, 3)"},
		"zeros":            {2, func(b []byte) { clear(b) }, []string{"--skip-damage"}, "0 1 3 4 ", "the offsets [2, 3)"},
		"the first batch":  {0, flip, []string{"--skip-damage"}, "1 2 3 4 ", "the offsets [0, 1)"},
		"the last batch":   {4, flip, []string{"--skip-damage"}, "0 1 2 3 ", "the offsets from 4 on"},
		"from an offset":   {2, flip, []string{"--skip-damage", "--from", "2"}, "3 4 ", "the offsets [2, 3)"},
		"an unused end":    {4, func(b []byte) { clear(b) }, []string{"--skip-damage"}, "0 1 2 3 ", ""},
	} {
		path := segmentFile(t, 0, "plain plain plain plain plain")
		data, err := os.ReadFile(path)
		size := len(data) / 5
		c.damage(data[c.damaged*size:][:size])
		if err := errors.Join(err, os.WriteFile(path, data, 0o600)); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		cmd := segmentExportCommand()
		cmd.SetArgs(append(c.args, path))
		cmd.SetOut(&out)
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		err = cmd.Execute()
		got := ""
		for line := range strings.Lines(out.String()) {
			var r struct{ Offset json.Number }
			if err := json.Unmarshal([]byte(line), &r); err != nil {
				t.Fatal(err)
			}
			got += r.Offset.String() + " "
		}
		if got != c.want || (err == nil) != (c.reason == "") || err != nil && !strings.Contains(err.Error(), c.reason) {
			t.Errorf("%s: got %q and %v, want %q and %q", name, got, err, c.want, c.reason)
		}
	}
}
