package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mitchellh/go-wordwrap"

	"github.com/vtop-log/vtop/internal/base/plain"
)

// screenWidth is the width that tables and the status fit into. Only a single word, such as a very long topic name, can
// exceed it: words are never split, so that they can be copied and searched for.
const screenWidth = 120

// seeBelow replaces a cell that is printed below its row.
const seeBelow = "..."

// table writes a row for each item under a header. If the table is too wide, its longest cells are printed below their
// rows, so that nothing is cut off.
func table[T any](out io.Writer, header string, items []T, cells func(T) row) {
	rows := [][]string{strings.Fields(header)}
	for _, item := range items {
		var texts []string
		for _, cell := range cells(item) {
			texts = append(texts, cellText(cell))
		}
		rows = append(rows, texts)
	}
	widths, gap := fitColumns(rows)
	for _, texts := range rows {
		var line, below strings.Builder
		for i, text := range texts {
			if utf8.RuneCountInString(text) > widths[i] {
				if !strings.Contains(text, " ") {
					text = strings.ReplaceAll(text, ",", ", ") // a list may wrap between its items
				}
				below.WriteString(wrapped("  "+strings.ToLower(rows[0][i])+": ", text))
				text = seeBelow
			}
			fmt.Fprintf(&line, "%-*s", widths[i]+gap, text)
		}
		fmt.Fprint(out, strings.TrimRight(line.String(), " "), "\n", below.String())
	}
}

// fitColumns returns the widths of the columns and the gap between them. rows[0] is the header, which always fits.
func fitColumns(rows [][]string) (widths []int, gap int) {
	for i := range rows[0] {
		widths = append(widths, widestCell(rows, i, screenWidth))
	}
	total := func(gap int) int {
		sum := gap * (len(widths) - 1)
		for _, w := range widths {
			sum += w
		}
		return sum
	}
	if total(3) <= screenWidth {
		return widths, 3
	}
	for total(2) > screenWidth {
		spare := make([]int, len(widths))
		for i, w := range widths {
			spare[i] = w - max(len(rows[0][i]), len(seeBelow))
		}
		spare[0] /= 3 // the first column names the row, so prefer to move other cells
		if i := slices.Index(rows[0], "STATE"); i > 0 {
			spare[i] /= 3 // so that a search for a state finds the row
		}
		i := slices.Index(spare, slices.Max(spare))
		if spare[i] <= 0 {
			break
		}
		widths[i] = widestCell(rows, i, widths[i]-1)
	}
	for i := range slices.Backward(widths) { // the last step may have freed more room than necessary
		widths[i] = widestCell(rows, i, widths[i]+max(0, screenWidth-total(2)))
	}
	return widths, 2
}

// widestCell returns the width of a column if cells wider than limit are printed below their rows.
func widestCell(rows [][]string, column, limit int) (width int) {
	for _, texts := range rows {
		n := utf8.RuneCountInString(texts[column])
		if n > limit {
			n = len(seeBelow)
		}
		width = max(width, n)
	}
	return width
}

// wrapped returns the label and the text as lines that fit the screen. Further lines are indented like the text.
func wrapped(label, text string) string {
	text = wordwrap.WrapString(plain.Line(text), uint(screenWidth-len(label)))
	return label + strings.ReplaceAll(text, "\n", "\n"+strings.Repeat(" ", len(label))) + "\n"
}
