// Package doctest lets tests compare the documentation with the code. It is only for tests.
package doctest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Root returns the directory of the module.
func Root(t *testing.T) string {
	t.Helper()
	dir, err := os.Getwd()
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
	}
	t.Fatalf("go.mod not found above the working directory: %v", err)
	return ""
}

// Read returns a file, given its path in the repository.
func Read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(Root(t), path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// Pages returns the paths of all Markdown files. It skips the test outside a Git repository.
func Pages(t *testing.T) []string {
	t.Helper()
	out, err := exec.Command("git", "-C", Root(t), "ls-files", "-co", "--exclude-standard", "*.md").Output()
	if err != nil {
		t.Skipf("no git repository here: %v", err)
	}
	return strings.Fields(string(out))
}
