package mutants

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Overlay writes edited copies of the module's files to dir, and returns the file for the -overlay flag of go build.
// root is the directory of the module.
func Overlay(root, dir string, edits []Edit) (string, error) {
	return extendOverlay(map[string]string{}, root, dir, edits)
}

// extendOverlay is Overlay for a build that already replaces some files. It adds to replace.
func extendOverlay(replace map[string]string, root, dir string, edits []Edit) (string, error) {
	for _, e := range edits {
		original, err := filepath.Abs(filepath.Join(root, e.File))
		if err != nil {
			return "", err
		}
		from, edited := replace[original]
		if !edited {
			from = original
		}
		text, err := os.ReadFile(from)
		if err != nil {
			return "", err
		}
		if n := strings.Count(string(text), e.Old); n != 1 {
			return "", fmt.Errorf("%s has %d occurrences of %q, want 1: update the mutant", e.File, n, e.Old)
		}
		replace[original] = filepath.Join(dir, strings.ReplaceAll(e.File, "/", "_"))
		if err := os.WriteFile(replace[original], []byte(strings.Replace(string(text), e.Old, e.New, 1)), 0o600); err != nil {
			return "", err
		}
	}
	list, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, list, 0o600)
}
