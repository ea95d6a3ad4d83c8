package doctest

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Reference is the page with the generated tables of settings and exit codes.
const Reference = "docs/reference.md"

// Section compares text with the part of a page between "<!-- name -->" and "<!-- end -->". If VTOP_UPDATE_DOCS is set,
// it writes that part instead.
func Section(t *testing.T, page, name, text string) {
	t.Helper()
	begin, end := "<!-- "+name+" -->\n", "<!-- end -->"
	before, rest, _ := strings.Cut(Read(t, page), begin)
	have, after, found := strings.Cut(rest, end)
	switch {
	case !found:
		t.Fatalf("%s lacks the lines %q and %q", page, begin, end)
	case have == text:
	case os.Getenv("VTOP_UPDATE_DOCS") == "":
		got, want := strings.Split(have+end, "\n"), strings.Split(text+end, "\n")
		i := 0
		for got[i] == want[i] { // they differ, and only their last lines are the marker
			i++
		}
		t.Errorf("the part %q of %s is out of date. If the change is intended, run: make docs\nthe page has: %s\n"+
			"the code has: %s", name, page, got[i], want[i])
	default:
		if err := os.WriteFile(filepath.Join(Root(t), page), []byte(before+begin+text+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// Table is Section for a table. The first row is the header.
func Table(t *testing.T, page, name string, rows [][]string) {
	t.Helper()
	Section(t, page, name, FormatTable(rows))
}

// FormatTable returns rows, the first of which is the header, in Markdown.
func FormatTable(rows [][]string) string {
	var text strings.Builder
	for _, row := range slices.Insert(slices.Clone(rows), 1, slices.Repeat([]string{"---"}, len(rows[0]))) {
		text.WriteString("| " + strings.Join(row, " | ") + " |\n")
	}
	return text.String()
}

// special matches a flag, a word with a character that Markdown would interpret, or such a character alone.
var special = regexp.MustCompile(`\B--[a-z][a-z-]*[a-z*]|[\\*<\[|~]|\b_|_\b`)

// Prose returns plain text as one line of Markdown that shows the same text, with flags as code.
func Prose(text string) string {
	return special.ReplaceAllStringFunc(strings.Join(strings.Fields(text), " "), func(match string) string {
		switch match {
		case "<":
			return "&lt;"
		case "~":
			return "&#126;"
		}
		if len(match) > 1 {
			return "`" + match + "`"
		}
		return `\` + match
	})
}
