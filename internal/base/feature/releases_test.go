package feature

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A cluster of a release already runs at that release's level. A feature that is added to the level would be used
// immediately, next to nodes that can't read it.
//
// Each file has a line "LEVEL NAME" for each feature of a release. test/upgrade makes and checks these files.
func TestTable_ReleasedLevelsAreFrozen(t *testing.T) {
	files, err := filepath.Glob("testdata/releases/*")
	if err != nil || len(files) == 0 {
		t.Fatalf("found no recordings of releases: %v", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			released := strings.Split(strings.TrimSpace(string(text)), "\n")
			var level uint32
			if _, err := fmt.Sscan(released[len(released)-1], &level); err != nil {
				t.Fatal(err)
			}
			for _, f := range All() {
				if i := slices.Index(released, fmt.Sprint(f.Level(), " ", f)); i >= 0 {
					released = slices.Delete(released, i, i+1)
				} else if Enabled(f, level) {
					t.Errorf("the release lacks %s at level %d: a new feature needs a level above %d", f, f.Level(), level)
				}
			}
			if len(released) > 0 {
				t.Errorf("this build lacks %q: a released feature keeps its level and its name", released)
			}
		})
	}
}
