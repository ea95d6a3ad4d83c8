package share

import "github.com/vtop-log/vtop"

// A record that waits for its dead letter is never delivered again, and keeps its room in the window. It is finished
// only after the letter is written. So a failover can repeat a letter, but cannot lose one.

// Letters returns the first records that wait for their letter, at most limit. That state is saved, so no leader will
// deliver them again.
func (q *Queue) Letters(limit int64) (runs []Run) {
	for _, s := range q.spans {
		if s.letter == 0 || s.change != 0 {
			continue
		}
		if s.Len() > limit {
			s.End = s.First + vtop.Offset(limit)
		}
		runs = append(runs, Run{First: s.First, End: s.End, Deliveries: s.deliveries, Letter: s.letter})
		if limit -= s.Len(); limit == 0 {
			break
		}
	}
	return runs
}

// FinishLetters finishes records that Letters has returned. Unless their letters are written, they are given up.
func (q *Queue) FinishLetters(runs []Run, written bool) {
	defer q.tidy()
	for _, r := range runs {
		q.edit(Offsets{r.First, r.End}, func(s *span) {
			if written {
				s.state = state{done: true, change: q.nextChange()}
			} else {
				q.giveUp(s)
			}
		})
	}
}
