package byteform

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"
)

const long1000 = "\x00\x00\x00\x00\x00\x00\x03\xe8"

// The standard library writes each form.
func FuzzDecode(f *testing.F) {
	for _, data := range []string{long1000, "", "|", `"a\n"`, "\U000e0001\u0080\x80", strings.Repeat("|00000010 ", 9)} {
		f.Add([]byte(data))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		dump := hex.Dump(data)
		texts := map[Form][]string{
			Hex: {fmt.Sprintf("hex % x", data), fmt.Sprintf("%#X", data), dump, strings.ReplaceAll(dump, "\n", " "),
				strings.ReplaceAll(dump, "\n", "")},
			Base64:  {base64.StdEncoding.EncodeToString(data), base64.RawURLEncoding.EncodeToString(data)},
			Escaped: {strconv.Quote(string(data)), strconv.QuoteToASCII(string(data))},
			Text:    {string(data)},
		}
		if asJSON, _ := json.Marshal(string(data)); utf8.Valid(data) {
			texts[Escaped] = append(texts[Escaped], string(asJSON))
		}
		for form, all := range texts {
			for _, text := range all {
				if got, err := form.Decode(text); err != nil || got == nil || !bytes.Equal(got, data) {
					t.Errorf("%s %q: got %q and %v, want %q", form, text, got, err, data)
				}
			}
			_, _ = form.Decode(string(data)) // it must not panic
		}
		Guess(string(data))
	})
}

func TestDecode_RefusesWhatIsIncomplete(t *testing.T) {
	secondLine := strings.SplitAfter(hex.Dump(make([]byte, 20)), "\n")[1]
	for form, texts := range map[Form][]string{Hex: {"3e8", "0 0", "hex 00 ff…", "apple", secondLine},
		Base64: {"A", "AP9=", "a b"}, Escaped: {`a\`, `\x0`, `\q`, `\ud83d`}} {
		for _, text := range texts {
			if got, err := form.Decode(text); err == nil {
				t.Errorf("%s %q: got %q, want an error", form, text, got)
			}
		}
	}
}

func TestGuess_FindsWhatVtopShows(t *testing.T) {
	for text, want := range map[string]Reading{
		`"\x00\x00\x00\x00\x00\x00\x03\xe8"`: {[]byte(long1000), Escaped, true},
		`\x00\x00\x00\x00\x00\x00\x03\xe8`:   {[]byte(long1000), Escaped, true},
		"AAAAAAAAA+g=":                       {[]byte(long1000), Base64, true},
		`"AAAAAAAAA+g="`:                     {[]byte(long1000), Base64, true},
		"hex 00 00 00 00 00 00 03 e8":        {[]byte(long1000), Hex, true},
		"00 00 00 00 00 00 03 e8":            {[]byte(long1000), Hex, true},
		hex.Dump([]byte(long1000)):           {[]byte(long1000), Hex, true},
		`\u0000\u0001`:                       {[]byte{0, 1}, Escaped, true},
		`"\ud83d\ude00"`:                     {[]byte("😀"), Escaped, false},
		`{\"id\":1}`:                         {[]byte(`{"id":1}`), Escaped, false},
		`{"name":"M\u00fcller"}`:             {[]byte(`{"name":"Müller"}`), Escaped, false},
		`a\tb`:                               {[]byte("a\tb"), Escaped, false},
		`"a "`:                               {[]byte("a "), Escaped, false},
		`""`:                                 {[]byte{}, Escaped, false},
		"00000000000003e8":                   {[]byte(long1000), Hex, false},
		"0x00ff":                             {[]byte{0, 0xff}, Hex, false},
		"/w==":                               {[]byte{0xff}, Base64, false},
	} {
		if got := Guess(text); got.Bytes == nil || !bytes.Equal(got.Bytes, want.Bytes) || got.Form != want.Form ||
			got.Likely != want.Likely {
			t.Errorf("%q: got %+v, want %+v", text, got, want)
		}
	}
	for _, text := range []string{"", "user", "user1234", "order-17", `"order"`, "hex key", "41 42", `C:\dir`, "1000",
		"00001000"} {
		if got := Guess(text); got.Bytes != nil {
			t.Errorf("%q: got %+v, want no second meaning", text, got)
		}
	}
}

func TestForm_DecodesTheEscapesThatOnlyJSONHas(t *testing.T) {
	if got, err := Escaped.Decode(`a\/\uD83D\uDE00\\/\ud83d\ude00`); err != nil || string(got) != `a/😀\/😀` {
		t.Errorf("got %q, %v", got, err)
	}
	for _, text := range []string{`\ude00\ud83d`, `\ud83d\u0041`, `\ud83d\Ude00`} {
		if got, err := Escaped.Decode(text); err == nil {
			t.Errorf("%s: got %q", text, got)
		}
	}
}
