//go:build cluster

package compat

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// removals lists what the latest release offers and this build does not. A new release empties the list. step is a text
// of the upgrade step in the changelog.
var removals = []struct{ comparison, pattern, step string }{
	{"flags", `^vtopctl kube permit`, "Upgrade the chart"},
	{"go", `^\./transport/adminapi\.\(\*Client\)\.\w+: removed`, "a method of `Client` for one call"},
	{"go", `^\./transport/adminapi\.(\w*Handler|NewHandlerServer|Hooks|Listen): removed`, "`NewHandlerServer`, `Hooks`"},
	{"go", `^\./transport/adminapi\.(OutcomeWhole|HealPause|Transfer|CheckExposure): removed`, "`OutcomeWhole`"},
	{"go", `^\./transport/adminapi\.(ListPins|Pin|Local\.Pins): removed`, "`GET /v1/pins`"},
	{"go", `: changed from func\(\S+/internal/`, "In Go, only"}, // no other module could call these
	{"routes", `^GET /v1/pins$`, "`GET /v1/pins`"},
	{"responses", `^GET /v1/pins `, "`GET /v1/pins`"},
	{"fields", `^transport/adminapi(\.Pin .*|(\.Local)? pins| files| job| limit_ms)$`, "`GET /v1/pins`"},
	{"fields", `^transport/adminapi\.(HealPause|Transfer) `, "`HealPause` and `Transfer`"},
	{"fields", `^drill\S* (blows|whole_ms)$`, "`blows` and `whole_ms`"},
	{"fields", `^drill\.(Blow|Breach|Span) `, "In Go, only"}, // aliases of types that still have the fields
}

// checkRemovals fails for each difference without an upgrade step, and for each listed removal that has not happened.
func checkRemovals(t *testing.T, comparison string, missing []string) {
	t.Helper()
	changelog, err := os.ReadFile(filepath.Join(root(t), "CHANGELOG.md"))
	must(t, err)
	for _, r := range removals {
		if r.comparison != comparison {
			continue
		}
		before := len(missing)
		if missing = slices.DeleteFunc(missing, regexp.MustCompile(r.pattern).MatchString); len(missing) == before {
			t.Errorf("the removal %q matches nothing: delete its row", r.pattern)
		}
		if !strings.Contains(string(changelog), r.step) {
			t.Errorf("the changelog lacks %q, the upgrade step for %q", r.step, r.pattern)
		}
	}
	if len(missing) > 0 {
		t.Errorf("the latest release offers these, and this build does not. Restore them, unless users gain: then add "+
			"an upgrade step to the changelog, and a row to removals:\n%s", strings.Join(missing, "\n"))
	}
}
