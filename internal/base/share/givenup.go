package share

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
)

// MaxLosses limits the entries of one Losses (I13). Beyond it, the lowest ones are summed up in one.
const MaxLosses = 100

// Loss says that a group has given up records from First to before End, and has written no dead letter about them.
type Loss struct {
	First vtop.Offset `cbor:"1,keyasint,omitempty"`
	End   vtop.Offset `cbor:"2,keyasint,omitempty"`
	// Cause is 0 in a sum of entries with different causes.
	Cause Cause `cbor:"3,keyasint,omitempty"`
	// Others counts the offsets among them that were not given up. Only a sum has any.
	Others int64 `cbor:"4,keyasint,omitempty"`
}

// Records returns the number of records that were given up.
func (l Loss) Records() int64 { return int64(l.End-l.First) - l.Others }

// join returns the sum of two entries that count different records. next does not begin below l.
func (l Loss) join(next Loss) Loss {
	sum := Loss{First: l.First, End: max(l.End, next.End)}
	if l.Cause == next.Cause {
		sum.Cause = l.Cause
	}
	sum.Others = max(int64(sum.End-sum.First)-l.Records()-next.Records(), 0)
	return sum
}

// Losses are in order, and don't overlap. The slice is immutable.
type Losses []Loss

// With adds the records of a leader's report that are unfinished in before. So a repeated report changes nothing.
func (all Losses) With(report Losses, before Progress) Losses {
	if len(report) == 0 {
		return all
	}
	entries, runs := slices.Clone(all), before.Runs
	for _, l := range report {
		for at := max(l.First, before.Start); at < l.End; {
			runs = above(runs, at)
			run := runAt(runs, at)
			end := min(run.End, l.End)
			if !run.Done {
				entries = append(entries, Loss{First: at, End: end, Cause: l.Cause})
			}
			at = end
		}
	}
	slices.SortStableFunc(entries, func(a, b Loss) int { return cmp.Compare(a.First, b.First) })
	var out Losses
	for _, l := range entries {
		out = out.add(l)
	}
	for ; len(out) > MaxLosses; out = out[1:] {
		out[1] = out[0].join(out[1])
	}
	return slices.Clone(out) // without the memory of the summed entries
}

// add appends an entry in the shortest form. It changes the slice.
func (all Losses) add(l Loss) Losses {
	last := len(all) - 1
	if last < 0 || l.First > all[last].End ||
		l.First == all[last].End && (l.Cause != all[last].Cause || all[last].Others+l.Others > 0) {
		return append(all, l)
	}
	all[last] = all[last].join(l)
	return all
}

// Within forgets the offsets below first and from end on. A sum that is cut keeps as many records as fit, but stays a
// sum: nothing says which of its offsets were given up.
func (all Losses) Within(first, end vtop.Offset) (out Losses) {
	for _, l := range all {
		cut := Loss{First: max(l.First, first), End: min(l.End, end), Cause: l.Cause}
		if cut.First < cut.End {
			offsets := int64(cut.End - cut.First)
			cut.Others = max(offsets-l.Records(), min(l.Others, offsets-1, 1))
			out = append(out, cut)
		}
	}
	return out
}

// Records returns the number of records that were given up.
func (all Losses) Records() (count int64) {
	for _, l := range all {
		count += l.Records()
	}
	return count
}

// Runs returns the changes for Progress.With that finish the records of a report.
func (all Losses) Runs() (runs []Run) {
	for _, l := range all {
		runs = append(runs, Run{First: l.First, End: l.End, Done: true})
	}
	return runs
}

// Check returns an error unless the entries are in order, and there are at most limit.
func (all Losses) Check(limit int) error {
	if len(all) > limit {
		return fmt.Errorf("%d entries for records that were given up, at most %d", len(all), limit)
	}
	var end vtop.Offset
	for _, l := range all {
		if l.First < end || l.End <= l.First || l.Others < 0 || l.Records() <= 0 || l.Cause > AtLimit {
			return fmt.Errorf("entry %+v for records that were given up is invalid, or does not follow offset %d", l, end)
		}
		end = l.End
	}
	return nil
}

// UnsavedLosses returns the report about those records of Unsaved that were given up without a letter.
func (q *Queue) UnsavedLosses() (report Losses) {
	for _, s := range q.spans {
		if s.lost != 0 {
			report = report.add(Loss{First: s.First, End: s.End, Cause: s.lost})
		}
	}
	return report
}
