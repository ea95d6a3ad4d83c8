package repo

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/internal/base/doctest"
)

// go test accepts a pattern that matches nothing, so a renamed test would silently drop out of its target.
func TestMakefile_NamesTestsThatExist(t *testing.T) {
	tests := strings.Join(slices.Collect(maps.Keys(testsByName(t))), "\n")
	for _, prefix := range regexp.MustCompile(`\bTest[A-Z]\w+`).FindAllString(doctest.Read(t, "Makefile"), -1) {
		if !strings.Contains(tests, ": "+prefix) {
			t.Errorf("the Makefile names %s, but no test's name starts with that", prefix)
		}
	}
}
