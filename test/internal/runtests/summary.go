package main

import (
	"regexp"
	"slices"
	"strings"
)

// A message has the last entries of a test's log, because go test does not mark the ones that are errors.
const maxEntries, maxEntryLines = 10, 6

var (
	crash    = regexp.MustCompile(`(?m)^(panic: |fatal error: |WARNING: DATA RACE)`)
	logEntry = regexp.MustCompile(`^ {4}\w+\.go:\d+: `)
	verdict  = regexp.MustCompile(`^ *--- (FAIL|SKIP): |^FAIL\s`)
	bareWord = regexp.MustCompile(`^[\w=,./-]+$`)
)

// messageOf shortens a test's output to the start of its crash, or else to the starts of its last log entries.
func messageOf(output string) string {
	if at := crash.FindStringIndex(output); at != nil {
		lines := slices.Collect(strings.Lines(output[at[0]:]))
		return strings.Join(lines[:min(len(lines), 3*maxEntryLines)], "")
	}
	var entries [][]string
	for line := range strings.Lines(output) {
		switch last := len(entries) - 1; {
		case verdict.MatchString(line):
		case last < 0 || logEntry.MatchString(line):
			entries = append(entries, []string{line})
		case len(entries[last]) < maxEntryLines:
			entries[last] = append(entries[last], line)
		}
	}
	return strings.Join(slices.Concat(entries[max(len(entries)-maxEntries, 0):]...), "")
}

// repeatCommand returns a shell command that runs one test with the flags and the VTOP_ variables of this run. It runs
// all subtests, because one may need those before it. Without VTOP_BIN, the harness builds the binaries itself.
func repeatCommand(id testID, args, environ []string) string {
	var words []string
	for _, variable := range environ {
		if name, value, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "VTOP_") && name != "VTOP_BIN" {
			words = append(words, name+"="+quote(value))
		}
	}
	words = append(words, "go", "test", "-count=1")
	replaced := []string{"-count", "-failfast"}
	if test, _, _ := strings.Cut(id.Test, "/"); test != "" {
		words, replaced = append(words, "-run", quote("^"+test+"$")), append(replaced, "-run", "-skip")
	}
	for _, arg := range args {
		if flag, _, _ := strings.Cut(arg, "="); strings.HasPrefix(flag, "-") && !slices.Contains(replaced, flag) {
			words = append(words, quote(arg))
		}
	}
	return strings.Join(append(words, id.Package), " ")
}

func quote(word string) string {
	if bareWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
