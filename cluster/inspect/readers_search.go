package inspect

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
)

// searchTime is how long one look at the readers may read logs. The next look continues the search.
const searchTime = 500 * time.Millisecond

// recordSearch finds the first record that a group has not read. The status waits for it, so it reads in a goroutine
// that it can leave behind if the disk hangs.
type recordSearch struct {
	// nextRecord is replica.Engine.NextRecord.
	nextRecord func(context.Context, vtop.Range, vtop.Offset) (vtop.Offset, bool)
	// left is the rest of searchTime.
	left    time.Duration
	reading atomic.Bool
}

// advance moves a position past empty offsets, as far as the time allows.
func (s *recordSearch) advance(r vtop.Range, from position) position {
	if from.atRecord || s.left <= 0 || s.reading.Swap(true) {
		return from
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.left)
	defer cancel()
	defer func(began time.Time) { s.left -= time.Since(began) }(time.Now())
	result, nextRecord := make(chan position, 1), s.nextRecord
	go func() {
		next, found := nextRecord(ctx, r, from.next)
		s.reading.Store(false)
		result <- position{next, found}
	}()
	select {
	case to := <-result:
		return to
	case <-time.After(s.left + searchTime): // the last read may begin just before ctx ends
		return from
	}
}
