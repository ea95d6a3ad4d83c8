package records

import (
	"slices"
	"testing"
)

func (l Lines) has(n int64) bool {
	return slices.ContainsFunc(l, func(sp LineSpan) bool { return sp.First <= n && n <= sp.Last })
}

func TestLines_Forms(t *testing.T) {
	for text, want := range map[string]string{"3": "3", "12-, 5-9 ,3,4\r\n": "3-9,12-", "-4,2-6": "1-6", "2-,7": "2-",
		"": "", "0": "", "-": "", "5-3": "", "1,001-": "", "x": "", "1--2": ""} {
		if got, err := ParseLines(text); got.String() != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %s, %v, want %q", text, got, err, want)
		}
	}
}

func FuzzLines(f *testing.F) {
	f.Add("1-", "1-10,12,15-17")
	f.Add("3,5-9,12-", "2-6,9-13,40-")
	f.Fuzz(func(t *testing.T, first, second string) {
		a, _ := ParseLines(first)
		b, _ := ParseLines(second)
		rest := a.Without(b)
		for n := range int64(100) {
			if rest.has(n) != (a.has(n) && !b.has(n)) {
				t.Fatalf("%s without %s is %s", a, b, rest)
			}
		}
		if back, err := ParseLines(a.String()); !slices.Equal(back, a) {
			t.Fatalf("%s is read back as %s, %v", a, back, err)
		}
	})
}
