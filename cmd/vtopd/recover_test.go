package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/cluster"
)

func TestDrawTransactions_NamesEachOutcome(t *testing.T) {
	var out strings.Builder
	drawTransactions(&out, &cluster.Recovery{Committed: []string{"odd\x1b"},
		Aborted: slices.Repeat([]string{"a"}, listedRanges+2)}, 7)
	for _, want := range []string{"103 open: 1 commit", `commit  "odd\x1b"`,
		"abort   a\n  abort   2 more", "after entry 7"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing in:\n%s", want, &out)
		}
	}
}
