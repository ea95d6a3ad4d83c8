package repo

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

var keyedMethod = regexp.MustCompile(`(?m)^func \(\w+ \*?(\w+)\) (\w+)\([^(){]*\binside\.Key[,)]`)

// See package inside.
func TestTypes_HaveAtMostOneDoor(t *testing.T) {
	doors := map[string]string{}
	for _, path := range grep(t, "-lF", "inside.Key", "--", "*.go", ":!*_test.go") {
		source, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range keyedMethod.FindAllStringSubmatch(string(source), -1) {
			owner := filepath.Dir(path) + "." + m[1]
			if other, has := doors[owner]; has {
				t.Errorf("%s has %s and %s with an inside.Key: put both behind a method Inside", owner, other, m[2])
			}
			doors[owner] = m[2]
		}
	}
	if doors["fsm.State"] != "Inside" {
		t.Errorf("found no door of fsm.State in %v", doors)
	}
}
