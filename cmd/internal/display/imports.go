package display

import (
	"fmt"
	"time"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// SumOfImported adds up the ranges of topics. It has their first error, and the highest age.
func SumOfImported(topics ...adminapi.ImportedTopic) (sum adminapi.ImportedRange) {
	for _, t := range topics {
		for _, r := range t.Ranges {
			sum.Lag, sum.AgeMS = IfKnown(sum.Lag, r.Lag, sum.Lag+r.Lag), IfKnown(sum.AgeMS, r.AgeMS, max(sum.AgeMS, r.AgeMS))
			sum.Undecided, sum.Missed = sum.Undecided+r.Undecided, sum.Missed+r.Missed
			if sum.Error == "" && r.Error != "" {
				sum.Error = fmt.Sprintf("%s/%d: %s", t.Name, r.Range, r.Error)
			}
		}
	}
	return sum
}

// IfKnown returns result, or Unknown if one of its parts is.
func IfKnown(a, b, result int64) int64 {
	if a == adminapi.Unknown || b == adminapi.Unknown {
		return adminapi.Unknown
	}
	return result
}

// StagedOffsets says which offsets of its source an import has stored.
func StagedOffsets(at time.Time, except string) string {
	if at.IsZero() {
		return "it is not known when the offsets of groups were last read"
	}
	text := "the offsets of groups are those of " + at.UTC().Format(time.RFC3339)
	if except != "" {
		text += ", but may be older or missing for " + except
	}
	return text
}
