package textsearch

import (
	"strings"
	"testing"
)

func TestReadable_DecodesOnlyWhatCanBeSeen(t *testing.T) {
	const hidden = `"\u0000\n\u001b\u007f\u0085\u00a0\u00ad\u200b\u202e\u2066\u2028\ufeff\u3164\ufe0f\u2800\udb40\udc41"`
	for data, want := range map[string]string{
		`{"z":1.10,"M\u00fcller":[1e400, 12345678901234567890]}`: `{"z":1.10,"Müller":[1e400, 12345678901234567890]}`,
		`"\ud83d\ude00 \u003cb\u003E a\/b"`:                      `"😀 <b> a/b"`,
		`"\ud83d \ude00\ud83d\u00fc"`:                            `"\ud83d \ude00\ud83dü"`,
		`"\u0022\u005c\"\\u00fc\\\u00fc"`:                        `"\u0022\u005c\"\\u00fc\\ü"`,
		hidden:                                                   hidden,
		`C:\u00fc`:                                               `C:\u00fc`,
		`{"not closed":"\u00fc`:                                  `{"not closed":"\u00fc`,
	} {
		if got := string(Readable([]byte(data), false)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	for data, want := range map[string]string{`["\u00fc\u00`: `["ü\u00`, `["\u00fc\`: `["ü\`,
		`[no "\u00fc`: `[no "\u00fc`} {
		if got := string(Readable([]byte(data), true)); got != want {
			t.Errorf("the start of a document: got %s, want %s", got, want)
		}
	}
}

// People search for what a list shows.
func TestText_FindsWhatReadableShows(t *testing.T) {
	const data = `{"name":"M\u00fcller \"M\u00fc\" \u003ca\u003e\nK\u00f6ln\u200b C:\\\u00e4 \/x\ty"}`
	words := strings.SplitAfter(string(Readable([]byte(data), false)), " ")
	for from := range words {
		for to := from + 1; to <= len(words); to++ {
			text := strings.Join(words[from:to], "")
			if s, err := Text(text, false); err != nil || !s.In([]byte(data)) {
				t.Errorf("%s is not found (%v)", text, err)
			}
		}
	}
}
