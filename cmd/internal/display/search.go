package display

import (
	"fmt"

	"github.com/vtop-log/vtop/cmd/internal/records"
)

// NothingFound describes a read without a match.
func NothingFound(p records.Progress) string {
	if p.Read == 0 {
		return "no records"
	}
	return "no match in " + Counted(p.Read-p.Unchecked, "record")
}

// SearchText describes the progress of a search. It is empty when nothing remains.
func SearchText(p records.Progress) string {
	if p.Remaining == 0 {
		return ""
	}
	return fmt.Sprintf("%d%%: %s read, %d found", 100*p.Passed/(p.Passed+p.Remaining), Counted(p.Read, "record"),
		p.Matched)
}
