package doctest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Exchange is a block of commands on a page, with the output that the page shows for it.
type Exchange struct {
	Commands, Shown string
}

// Transcript returns the blocks marked "sh" of a page. A block marked "text" is the output of the one before it.
func Transcript(t *testing.T, page string) (all []Exchange) {
	t.Helper()
	for _, m := range fenced.FindAllStringSubmatch(Read(t, page), -1) {
		switch {
		case m[1] == "sh":
			all = append(all, Exchange{Commands: m[2]})
		case m[1] == "text" && len(all) > 0 && all[len(all)-1].Shown == "":
			all[len(all)-1].Shown = m[2]
		default:
			t.Fatalf("%s has a block that is neither commands nor their output:\n%s", page, m[0])
		}
	}
	return all
}

// varying matches what differs between two runs: a backup's name, a time, an id, a size, and a new leader.
var varying = regexp.MustCompile(
	`\d{8}T\S+|\d{4}-\d\d-\d\dT\S+Z|[0-9a-f]{8}-[0-9a-f-]{27}|\d+ B\b|by n\d under epoch \d+`)

// Check compares the shown output with a real one, line by line. The order of the lines, their blanks and the parts
// that vary don't count. The real output may have further lines only if the shown one has the line "...".
func (e Exchange) Check(output string) error {
	rest, shortened := plainLines(output), false
	for _, line := range plainLines(e.Shown) {
		if line == "..." {
			shortened = true
		} else if i := slices.Index(rest, line); i >= 0 {
			rest = slices.Delete(rest, i, i+1)
		} else {
			return fmt.Errorf("the page shows the line %q, which is not in the output:\n%s", line, output)
		}
	}
	if len(rest) > 0 && !shortened {
		return fmt.Errorf("the page does not show the line %q of the output:\n%s", rest[0], output)
	}
	return nil
}

func plainLines(text string) (lines []string) {
	for line := range strings.Lines(varying.ReplaceAllString(text, "*")) {
		if words := strings.Fields(line); len(words) > 0 {
			lines = append(lines, strings.Join(words, " "))
		}
	}
	return lines
}
