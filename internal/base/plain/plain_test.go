package plain

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

var samples = []struct{ name, text, line string }{
	{"ordinary text", `billing "7" C:\x`, `billing "7" C:\x`},
	{"other scripts", "счёт 請求 🙂", "счёт 請求 🙂"},
	{"an escape sequence", "a\x1b[2Jb", `a\x1b[2Jb`},
	{"a window title", "\x1b]0;x\a", `\x1b]0;x\a`},
	{"a C1 control", "\u009b31m", `\u009b31m`},
	{"a C1 control as one byte", "\x9b31m", `\x9b31m`},
	{"line breaks", "a\r\nb\u2028c\u0085", `a\r\nb\u2028c\u0085`},
	{"backspace, tab and delete", "\b\t\x7f", `\b\t\x7f`},
	{"bidirectional controls", "\u202eabc\u2066\u061c", `\u202eabc\u2066\u061c`},
	{"invisible characters", "a\u200b\ufeff\U000e0041", `a\u200b\ufeff\U000e0041`},
	{"a character that is cut off", "é\xc3", `é\xc3`},
}

func TestLine_Samples(t *testing.T) {
	for _, s := range samples {
		if got := Line(s.text); got != s.line || Safe(s.text) != (s.text == s.line) {
			t.Errorf("%s: got %s, want %s", s.name, got, s.line)
		}
	}
}

func TestWriter_KeepsOnlyLineFeedsAndTabs(t *testing.T) {
	var out strings.Builder
	const text = "a\tb\r\n\x1b[0m\n"
	if n, err := (Writer{Out: &out}).Write([]byte(text)); n != len(text) || err != nil ||
		out.String() != "a\tb\\r\n\\x1b[0m\n" {
		t.Errorf("wrote %q: %d, %v", &out, n, err)
	}
}

// dangerous is independent of strconv.IsPrint, on which the filter relies.
func dangerous(s string) bool {
	return !utf8.ValidString(s) || strings.ContainsFunc(s, func(r rune) bool {
		return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp)
	})
}

func FuzzFilters(f *testing.F) {
	for _, s := range samples {
		f.Add(s.text)
	}
	f.Fuzz(func(t *testing.T, s string) {
		for _, filter := range []func(string) string{Text, Line} {
			if got := filter(s); dangerous(got) || filter(got) != got {
				t.Errorf("%q becomes %q", s, got)
			}
		}
		if back, err := strconv.Unquote(Text(s)); !Safe(s) && (err != nil || back != s) {
			t.Errorf("%q is read back as %q: %v", s, back, err)
		}
		encoded, _ := json.Marshal(s)
		var want, got string
		_ = json.Unmarshal(encoded, &want)
		if err := json.Unmarshal(JSON(encoded), &got); err != nil || got != want || dangerous(string(JSON(encoded))) {
			t.Errorf("%s becomes %s: %v", encoded, JSON(encoded), err)
		}
	})
}
