package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/internal/base/input"
)

// This file has both halves of resuming topic produce: the advice after a failure, and the flag that it names.

// maxListText is the length above which a list of lines goes into a file instead of a message.
const maxListText = 400

// linesArg reads the value of --lines: a list, or @ and a file with one.
func linesArg(text string) (records.Lines, error) {
	if path, inFile := strings.CutPrefix(input.Clean(text), "@"); inFile {
		data, err := input.ReadText(input.Path(path))
		if err != nil {
			return nil, usagef("--lines: %w", err)
		}
		text = string(data)
	}
	lines, err := records.ParseLines(text)
	if err != nil {
		return nil, usagef("--lines: %w", err)
	}
	return lines, nil
}

// resumeAdvice says which lines are stored, and how to write the others. unit is "line" or "record".
func resumeAdvice(r *records.LineReport, unit string) string {
	if len(r.Stored)+len(r.Unconfirmed) == 0 {
		return "no " + unit + " is stored"
	}
	text := fmt.Sprintf("stored %ss: %s", unit, listText(r.Stored, "stored", "listed in "))
	if len(r.Unconfirmed) > 0 {
		text += fmt.Sprintf("\npossibly stored %ss: %s; going on writes them again, so look for them first with vtopctl "+
			"topic consume --last", unit, listText(r.Unconfirmed, "unconfirmed", "listed in "))
	}
	if len(r.Remaining) > 0 {
		text += fmt.Sprintf("\nto go on, keep the %s numbers of the input and repeat the command with --lines %s", unit,
			listText(r.Remaining, "remaining", "@"))
	}
	return text
}

// listText returns a list. If it is long, listText saves it in a temporary file, and returns a prefix and its path.
func listText(lines records.Lines, name, prefix string) string {
	text := cmp.Or(lines.String(), "none")
	if len(text) <= maxListText {
		return text
	}
	file, err := os.CreateTemp("", "vtopctl-"+name+"-*.txt")
	if err != nil {
		return text
	}
	if _, err := fmt.Fprintln(file, text); errors.Join(err, file.Close()) != nil {
		return text
	}
	return prefix + file.Name()
}
