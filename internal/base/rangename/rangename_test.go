package rangename

import (
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
)

func TestLookup_ReplacesOnlyIDsOfRanges(t *testing.T) {
	id := vtop.NewUUID().String()
	name := Lookup(func(r vtop.Range) string { return []string{"orders/0", "old/1 (deleted)"}[r.Index] })
	for _, c := range []struct{ text, prose, log string }{
		{"@/0", "orders/0", "orders/0"},
		{"range @/0: see [@/0 @/1].", "range orders/0: see [orders/0 old/1 (deleted)].", ""},
		{`{"message":"@/0 is full"}`, `{"message":"orders/0 is full"}`, ""},
		{`{"range":"@/0"}`, `{"range":"@/0"}`, `{"range":"orders/0"}`},
		{`"group \"@/0\" is empty"`, `"group \"@/0\" is empty"`, `"group \"orders/0\" is empty"`},
		{"range=@/1 n=1\n", "range=old/1 (deleted) n=1\n", "range=\"old/1 (deleted)\" n=1\n"},
		{"segments/@/0 @/0/12 app-@/0 @/0x @/ @/00 @/9999999999 /", "", ""},
	} {
		if c.prose == "" {
			c.prose = c.text
		}
		if c.log == "" {
			c.log = c.prose
		}
		with := strings.NewReplacer("@", id).Replace
		if got := string(name.InProse([]byte(with(c.text)))); got != with(c.prose) {
			t.Errorf("in prose, %q becomes %q, want %q", c.text, got, c.prose)
		}
		if got := string(name.InLog([]byte(with(c.text)))); got != with(c.log) {
			t.Errorf("in a log, %q becomes %q, want %q", c.text, got, c.log)
		}
	}
}

func FuzzUnknownRangesStay(f *testing.F) {
	f.Add("a/ " + vtop.Range{Topic: vtop.NewUUID(), Index: 12}.String() + "/")
	f.Add(vtop.Range{Topic: vtop.NewUUID()}.String())
	f.Fuzz(func(t *testing.T, text string) {
		if got := Lookup(vtop.Range.String).InLog([]byte(text)); string(got) != text {
			t.Errorf("%q becomes %q", text, got)
		}
	})
}
