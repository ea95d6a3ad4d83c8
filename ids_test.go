package vtop_test

import (
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
)

func TestNameRanges_ErrorsPrintTheName(t *testing.T) {
	const id = "01000000-0000-0000-0000-000000000000/3"
	r := vtop.Range{Topic: vtop.TopicID{1}, Index: 3}
	vtop.NameRanges(func(vtop.Range) string { return "orders/3" })
	if got := (&vtop.FencedError{Range: r}).Error(); !strings.HasPrefix(got, "fenced: range orders/3 ") {
		t.Errorf("the error does not name orders/3: %s", got)
	}
	if got := r.IDString(); got != id {
		t.Errorf("IDString returned %s, want %s", got, id)
	}
	vtop.NameRanges(nil)
	if got := r.String(); got != id {
		t.Errorf("without names, String returned %s, want %s", got, id)
	}
}
