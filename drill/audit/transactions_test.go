package audit

import "testing"

func TestCheckTransactions_FindsAbortedReadsAndTornTransactions(t *testing.T) {
	// For 0, 1 and 2 visible records of two, x marks a breach.
	for _, tc := range []struct {
		outcome       Outcome
		want, trimmed string
	}{{Committed, "xx-", "---"}, {Aborted, "-xx", "-xx"}, {Unknown, "-x-", "---"}} {
		for trimmed, want := range map[bool]string{false: tc.want, true: tc.trimmed} {
			read := []Read{{ID: 4}, {ID: 7}, {ID: 5}, {ID: 6}}
			for visible := range 3 {
				got := CheckTransactions([]Transaction{{5, 7, tc.outcome}}, read[:2+visible], trimmed)
				if (len(got) > 0) != (want[visible] == 'x') {
					t.Errorf("outcome %d with %d visible records, trimmed %t: %v", tc.outcome, visible, trimmed, got)
				}
			}
		}
	}
}
