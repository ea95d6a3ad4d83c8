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
	if CheckedNothing(p) {
		return "the filter could check none of " + Counted(p.Read, "record")
	}
	return "no match in " + Counted(p.Read-p.Unchecked, "record")
}

// CheckedNothing reports whether a search has failed, because its filter made no sense for any record.
func CheckedNothing(p records.Progress) bool { return p.Unchecked > 0 && p.Unchecked >= p.Read }

// Caveats names the records of a read that were not checked or not decoded.
func Caveats(p records.Progress, undecoded int64, searched bool) (notes []string) {
	if p.Unchecked > 0 && !CheckedNothing(p) {
		notes = append(notes, "left out, because the filter could not check them: "+Counted(p.Unchecked, "record"))
	}
	if undecoded > 0 && searched {
		notes = append(notes, "not decoded, and so shown whether they match or not: "+Counted(undecoded, "record"))
	} else if undecoded > 0 {
		notes = append(notes, "not decoded, and so shown raw: "+Counted(undecoded, "record"))
	}
	return notes
}

// SearchText describes the progress of a search. It is empty when nothing remains.
func SearchText(p records.Progress) string {
	if p.Remaining == 0 {
		return ""
	}
	return fmt.Sprintf("%d%%: %s read, %d found", 100*p.Passed/(p.Passed+p.Remaining), Counted(p.Read, "record"),
		p.Matched)
}
