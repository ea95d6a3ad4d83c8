package external

import (
	"regexp"
	"strings"
)

// TableCell shortens a program's message to one cell of a Markdown table. It replaces addresses, which differ between
// runs.
func TableCell(s string) string {
	s = strings.Join(strings.Fields(s), " ")
	s = regexp.MustCompile(`127\.0\.0\.1:\d+`).ReplaceAllString(s, "ADDRESS")
	if len(s) > 300 {
		s = strings.ToValidUTF8(s[:300], "") + "…"
	}
	return strings.ReplaceAll(s, "|", `\|`)
}
