// Package doctest lets tests compare the documentation with the code. It is only for tests.
package doctest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Reference is the page whose tables are generated.
const Reference = "docs/reference.md"

// root returns the directory of the module.
func root(t *testing.T) string {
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
	text, err := os.ReadFile(filepath.Join(root(t), path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// Pages returns the paths of all Markdown files. It skips the test outside a Git repository.
func Pages(t *testing.T) []string {
	t.Helper()
	out, err := exec.Command("git", "-C", root(t), "ls-files", "-co", "--exclude-standard", "*.md").Output()
	if err != nil {
		t.Skipf("no git repository here: %v", err)
	}
	return strings.Fields(string(out))
}

// Table compares rows, the first of which is the header, with the table between "<!-- name -->" and "<!-- end -->" in
// a page. If VTOP_UPDATE_DOCS is set, it writes the table instead.
func Table(t *testing.T, page, name string, rows [][]string) {
	t.Helper()
	begin, end := "<!-- "+name+" -->\n", "<!-- end -->"
	before, rest, _ := strings.Cut(Read(t, page), begin)
	have, after, found := strings.Cut(rest, end)
	if !found {
		t.Fatalf("%s lacks the lines %q and %q", page, begin, end)
	}
	var want strings.Builder
	for i, row := range rows {
		want.WriteString("| " + strings.Join(row, " | ") + " |\n")
		if i == 0 {
			want.WriteString("|" + strings.Repeat(" --- |", len(row)) + "\n")
		}
	}
	switch {
	case have == want.String():
	case os.Getenv("VTOP_UPDATE_DOCS") == "":
		t.Errorf("the table %q in %s is out of date. If the change is intended, run: make docs\n%s", name, page, &want)
	default:
		text := before + begin + want.String() + end + after
		if err := os.WriteFile(filepath.Join(root(t), page), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
