package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/internal/base/doctest"
)

// The inputs are the forms of https://go.dev/ref/mod#pseudo-versions. N stands for the number of this release.
func TestVersion_HasTheNumberOfTheRelease(t *testing.T) {
	expand := strings.NewReplacer("N", fmt.Sprint(major, ".", minor), "COMMIT", "20260102150405-0123456789ab").Replace
	for fromGo, want := range map[string]string{
		"":                         "vN.0-devel+print",
		"(devel)":                  "vN.0-devel+print",
		"v0.0.0-COMMIT":            "vN.0-COMMIT",
		"v0.0.0-COMMIT+dirty":      "vN.0-COMMIT+dirty.print",
		"v0.3.1-0.COMMIT":          "vN.0-COMMIT",
		"v0.3.0-rc.1.0.COMMIT":     "vN.0-COMMIT",
		"vN.0":                     "vN.0",
		"vN.0+dirty":               "vN.0+dirty.print",
		"vN.1-0.COMMIT":            "vN.1-0.COMMIT",
		"vN.0-rc.1.0.COMMIT+dirty": "vN.0-rc.1.0.COMMIT+dirty.print",
		"v0.100.1-0.COMMIT":        "v0.100.1-0.COMMIT",
		"v1.0.1-0.COMMIT":          "v1.0.1-0.COMMIT",
	} {
		if got := numbered(expand(fromGo), func() string { return "print" }); got != expand(want) {
			t.Errorf("%q becomes %q, want %q", expand(fromGo), got, expand(want))
		}
	}
}

func TestVersion_IsThatOfTheChart(t *testing.T) {
	want := fmt.Sprintf("\nversion: %d.%d.0\nappVersion: %[1]d.%[2]d.0\n", major, minor)
	if !strings.Contains(doctest.Read(t, "packaging/chart/Chart.yaml"), want) {
		t.Errorf("packaging/chart/Chart.yaml lacks%s", want)
	}
}
