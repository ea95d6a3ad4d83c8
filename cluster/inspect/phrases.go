package inspect

import (
	"fmt"
	"strings"

	"github.com/dustin/go-humanize/english"
)

func allOf(names []string) string { return english.WordSeries(names, "and") }

func anyOf(names []string) string { return english.WordSeries(names, "or") }

// someOf lists the first names and counts the rest.
func someOf(names []string) string {
	const shown = 3
	if len(names) <= shown {
		return allOf(names)
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}

func plural(n int, one, many string) string { return english.PluralWord(n, one, many) }

// counted returns "1 range" or "2 ranges".
func counted(n int, noun string) string { return english.Plural(n, noun, "") }

// withAction appends an action, which starts with a verb, as a sentence of its own.
func withAction(text, action string) string {
	return text + ". " + strings.ToUpper(action[:1]) + action[1:]
}
