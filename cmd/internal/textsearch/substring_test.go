package textsearch

import (
	"bytes"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

// checkSubstring takes the expected results from the standard library.
func checkSubstring(t *testing.T, text string, data []byte) {
	t.Helper()
	exact, err := newSubstring(text, false)
	if want := bytes.Contains(data, []byte(text)); err != nil || exact.in(data) != want {
		t.Fatalf("%q in %q: want %t (%v)", text, data, want, err)
	}
	folded, err := newSubstring(text, true)
	if (err == nil) != utf8.ValidString(text) {
		t.Fatalf("%q in any case: got the error %v", text, err)
	} else if err != nil {
		return
	}
	if want := regexp.MustCompile("(?i)" + regexp.QuoteMeta(text)).Match(data); folded.in(data) != want {
		t.Fatalf("%q in any case in %q: want %t", text, data, want)
	}
}

func TestSubstring_FindsWhatTheStandardLibraryFinds(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	alphabets := [][]string{{"a", "A", "b"}, {"a", "`", "@", "\x00", "\x01", "\x80", "\xff", "\ufffd"},
		{"k", "K", "\u212a", "s", "ſ", "ß", "ẞ", "x"}, {"р", "Р", "а", "А", "ü", "Ü", "σ", "ς", "Σ", "\xd0"},
		strings.Split("abcdefghijABCDEFGHIJ0123", "")}
	for i := range 5000 {
		word := func(length int) (text string) {
			for range length {
				letters := alphabets[i%len(alphabets)]
				text += letters[random.IntN(len(letters))]
			}
			return text
		}
		text := word(1 + random.IntN(6))
		middle := []string{"", text, strings.ToUpper(text)}[random.IntN(3)]
		checkSubstring(t, text, []byte(word(random.IntN(80))+middle+word(random.IntN(2)*random.IntN(50))))
	}
}

func FuzzSubstring(f *testing.F) {
	long := strings.Repeat("a", 40) + "b" + strings.Repeat("a", 40)
	f.Add(long, []byte(strings.Repeat("a", 300)+long)) // too many candidates
	f.Add("Straße", []byte("in der STRAẞE"))
	f.Fuzz(func(t *testing.T, text string, data []byte) {
		if text != "" {
			checkSubstring(t, text, data)
		}
	})
}
