package textsearch

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

func found(t *testing.T, text string, anyCase bool, data string) bool {
	t.Helper()
	s, err := Text(text, anyCase)
	if err != nil {
		t.Fatal(err)
	}
	return s.In([]byte(data))
}

func TestText_MatchesEachSpelling(t *testing.T) {
	for name, c := range map[string]struct {
		text, data string
		want       bool
	}{
		"Python's escape":               {"Müller", `{"name": "M\u00fcller"}`, true},
		"upper-case digits":             {"Müller", `{"name":"M\u00FCller"}`, true},
		"a surrogate pair":              {"ok 😀", `"ok \ud83d\ude00"`, true},
		"PHP's slash":                   {"https://a/b", `"https:\/\/a\/b"`, true},
		"Go's ampersand":                {"R&D", `"R\u0026D"`, true},
		"quotes and a line end":         {"say \"hi\"\n", `"say \"hi\"\n"`, true},
		"a backslash":                   {`C:\new`, `"C:\\new"`, true},
		"a document in a string":        {"Müller", `{"after":"{\"name\":\"M\\u00fcller\"}"}`, true},
		"after a binary header":         {"Müller", "\x00\x00\x00\x00\xff" + `"M\u00fcller"`, true},
		"the escape as the text":        {`M\u00fcller`, `["M\u00fcller"]`, true},
		"the escape for raw data":       {`M\u00fcller`, `["Müller"]`, true},
		"as the console indents it":     {`"total": 5`, `{"total":5}`, true},
		"Python's blanks":               {`"name":"Müller","n":[1,2]`, `{"name": "M\u00fcller", "n": [1, 2]}`, true},
		"from inside a string":          {`me":"a b`, "{\"name\" :\n \"a b\"}", true},
		"two strings":                   {`"a","b"`, `["a", "b"]`, true},
		"blanks in a nested document":   {`"total":5`, `"{\n  \"total\": 5}"`, true},
		"blanks inside a string count":  {`"name":"a, b"`, `{"name":"a,b"}`, false},
		"blanks in other text count":    {"a: b", "a:b", false},
		"a blank ends a number":         {`"total": 5 `, `{"total":55}`, false},
		"an array":                      {"[1,2]", `{"n": [1, 2]}`, true},
		"a typed escape of a slash":     {`a\/b`, `"a/b"`, true},
		"a path has no tab":             {"\t", `C:\temp`, false},
		"nor has a path in JSON":        {"\t", `"C:\\temp"`, false},
		"typed quotes stay escaped":     {`\"Müller\"`, `{"a":"Müller"}`, false},
		"typed backslashes all count":   {`/a\\b`, `/tmp/a\b`, false},
		"another letter":                {"Müller", `"M\u00f6ller"`, false},
		"half a pair is no character":   {"\ufffd", `"\ud83d"`, false},
		"a short escape is not decoded": {`\n`, "two\nlines", false},
	} {
		if found(t, c.text, false, c.data) != c.want || found(t, c.text, true, c.data) != c.want {
			t.Errorf("%s: %q in %q: want %t", name, c.text, c.data, c.want)
		}
	}
	if !found(t, "MÜLLER", true, `"m\u00fcller"`) ||
		!Pattern(regexp.MustCompile(`M[üö]ller`)).In([]byte(`"M\u00fcller"`)) {
		t.Error("a search in any case, or for a pattern, misses an escape")
	}
	if Pattern(regexp.MustCompile(`^[^\\]*$`)).In([]byte(`"\u00fc"`)) {
		t.Error("a pattern about backslashes does not see one")
	}
	if Bytes([]byte{0}).In([]byte(`"\u0000"`)) {
		t.Error("bytes match an escape")
	}
}

func TestText_FindsAMatchAtTheEndOfAPartInLittleMemory(t *testing.T) {
	s, _ := Text("Müller", false)
	for _, end := range []int{partBytes, partBytes + s.longest, 2 * partBytes} {
		for at := end - 14; at < end+2; at++ {
			data := []byte(strings.Repeat(`\`, at) + `xM\\u00fcller` + strings.Repeat(`.`, 3*partBytes))
			if !s.In(data) || cap(s.decoded) > 2*partBytes {
				t.Fatalf("at %d: got %t with a buffer of %d bytes", at, s.In(data), cap(s.decoded))
			}
		}
	}
}

// encoding/json writes and reads the escapes.
func FuzzText(f *testing.F) {
	f.Add("a \"<ü>\\\n\u2028", `\ud83d\ude00\/\u00FC`)
	f.Add(`"a": "b\`, `": "`)
	f.Fuzz(func(t *testing.T, text, other string) {
		var want string
		if json.Unmarshal([]byte(`"`+other+`"`), &want) == nil && !strings.ContainsRune(want, utf8.RuneError) &&
			!bytes.Equal(unescape(nil, []byte(other)), []byte(want)) {
			t.Errorf("%q: got %q, want %q", other, unescape(nil, []byte(other)), want)
		}
		if text == "" || !utf8.ValidString(text) || !utf8.ValidString(other) {
			return
		}
		data := []byte(other + text + other)
		for level := range maxLevels + 1 {
			if !found(t, text, false, string(data)) {
				t.Errorf("%q is not found in %q, at level %d", text, data, level)
			}
			data, _ = json.Marshal(string(data))
		}
	})
}
