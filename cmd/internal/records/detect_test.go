package records

import (
	"io"
	"strconv"
	"strings"
	"testing"
)

const (
	exportLine = `{"topic":"t","range":2,"offset":0,"timestamp":1771056000000,"key":"k","value":"v","headers":[]}` + "\n"
	// indented is the output of jq -S.
	indented = `{
  "headers": [
    {
      "key": "h",
      "value": "}\"}"
    }
  ],
  "key": "k",
  "offset": 0,
  "range": 2,
  "timestamp": 1771056000000,
  "topic": "t",
  "value": "v"
}
`
)

func TestDetect_WhatResemblesAnExportIsNotText(t *testing.T) {
	const refused = "invalid line 1"
	for name, c := range map[string]struct{ file, want string }{
		"blank lines first":    {"\n \r\n  " + exportLine, "k=v"},
		"indented":             {indented + exportLine + indented, "k=v k=v k=v"},
		"indented with CRLF":   {strings.ReplaceAll(indented, "\n", "\r\n"), "k=v"},
		"indented and cut off": {indented + indented[:len(indented)-2] + indented, "k=v invalid line 15"},
		"joined files":         {"\ufeff" + exportLine + "\ufeff" + exportLine, "k=v k=v"},
		"an array":             {"[\n" + indented + "]\n", refused},
		"another field":        {`{"x":1,` + exportLine[1:], refused},
		"no offset":            {strings.Replace(exportLine, `"offset":0,`, "", 1), refused},
		"no value":             {strings.Replace(indented, ",\n  \"value\": \"v\"", "", 1), refused},
		"few fields":           {`{"key":"k","value":"v","headers":[]}`, refused},
		"few fields, indented": {"{\n  \"key\": \"k\",\n  \"value\": \"v\"\n}\n", refused},
		"a title":              {"note: something\n" + exportLine, refused},
		"a title, indented":    {"# orders\n" + indented, refused},
		"a cut first line":     {exportLine[20:] + exportLine, refused},
		"grep -n":              {"7:" + exportLine, refused},
		"jq tojson":            {strconv.Quote(exportLine), refused},
		"jq -C":                {"\x1b[1;39m{\n  \x1b[0m", refused},
		"kcat -J":              {`{"topic":"t","partition":0,"offset":1,"ts":5,"key":"k","payload":"v"}`, "k=v"},
		"only key and value":   {`{"key":"k","value":"v"}`, refused},
		"an indented document": {"{\n  \"id\": 1\n}\n", refused},
		"a zero byte":          {"a\x00b\n", refused},
		"the table":            {"RANGE  OFFSET  TIME    KEY  VALUE  [HEADERS]\n", refused},
		"CR as the line end":   {strings.ReplaceAll(exportLine+exportLine, "\n", "\r"), refused},
		"gzip":                 {"\x1f\x8b\x08\x00", refused},
		"unmarked UTF-16":      {"{\x00\"\x00t\x00o\x00", refused},
	} {
		if got := readAll(Input{Format: Auto}.Open(strings.NewReader(c.file))); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
		if got := readAll(Input{Format: Text}.Open(strings.NewReader(c.file))); strings.Contains(got, "invalid") {
			t.Errorf("%s, as text: got %s", name, got)
		}
	}
}

func TestDetect_DocumentsStayText(t *testing.T) {
	for line, wantNote := range map[string]bool{
		`{"topic":"room/1","timestamp":5,"value":21}`:        false,
		`{"topic":"t","partition":1,"offset":5,"error":"x"}`: false,
		`{"failed":` + strings.TrimSpace(exportLine) + `}`:   false,
		`[INFO] started`: false,
		`[1,2]`:          false,
		"a\rb":           true,
	} {
		noted := false
		r, err := Input{Format: Auto, Note: func(string) { noted = true }}.Open(strings.NewReader(line + "\n")).Next()
		if err != nil || string(r.Value) != line || noted != wantNote {
			t.Errorf("%q: got %v, %v; with a note: %t", line, r, err, noted)
		}
	}
}

// pendingInput is an input that has no further line yet.
type pendingInput struct{ t *testing.T }

func (w pendingInput) Read([]byte) (int, error) {
	w.t.Error("it has waited for more input")
	return 0, io.EOF
}

func TestDetect_DoesNotWaitForASecondRecord(t *testing.T) {
	for _, first := range []string{"a\n", "1\n", "true\n", "\"a\n", "{}\n", "[1]\n", "{\"a\":1}\n", exportLine, indented} {
		in := io.MultiReader(strings.NewReader(first), pendingInput{t})
		if _, err := (Input{Format: Auto}).Open(in).Next(); err != nil {
			t.Errorf("%q: %v", first, err)
		}
	}
}
