package records

import (
	"errors"
	"fmt"
	"syscall"
	"time"
)

// This file decides which of a member's records have reached the reader of the sink, so that they may be committed.

const (
	// quickFlush is how long the records of one flush should keep a slow reader busy.
	quickFlush = 100 * time.Millisecond
	// lingerTime is how long a reader must stay after the last record. One that fails, that Ctrl-C has ended too, or
	// whose own reader has left, is usually gone by then.
	lingerTime = 250 * time.Millisecond
	// unreadAfter is how long the first record may stay unread before a note says so.
	unreadAfter = 5 * time.Second
)

// position is where a cursor was, with the number of records that it had written.
type position struct{ next, matched int64 }

// errYield ends the visit of a response early. The scan fetches the rest again after its next step.
var errYield = errors.New("a step is due")

// writePaced is the visit of a member whose Flush waits for a reader. It gives a slow reader few records at a time, so
// that the member can commit them, and take part in a rebalance.
func (m *member) writePaced(r *Record) error {
	if m.matched-m.flushed >= m.window {
		if err := m.flush(); err != nil {
			return err
		} else if time.Since(m.steppedAt) > commitEvery {
			m.yielding = true
		}
	}
	if m.yielding {
		return errYield
	} else if m.matched == m.flushed {
		m.writingSince = time.Now()
	}
	return m.write(r)
}

// flush flushes the sink, and notes the positions that this has confirmed.
func (m *member) flush() error {
	written := m.matched - m.flushed
	if m.flushed == 0 && written > 0 && m.query.Piped {
		defer time.AfterFunc(unreadAfter, func() {
			m.note(fmt.Sprintf("waiting for the output to be read, because group %q commits only that", m.query.Group))
		}).Stop()
	}
	if err := m.sink.Flush(); err != nil {
		return err
	}
	if took := time.Since(m.writingSince); written > 0 && took > quickFlush {
		m.window = max(1, written*int64(quickFlush)/int64(took))
	} else {
		m.window = max(m.window, 2*written)
	}
	m.flushed = m.matched
	for _, c := range m.cursors {
		c.flushed = position{c.next, c.matched}
	}
	return nil
}

// mayCommitRest ends the output of a read that has ended with err. It reports false if the reader has left early. It
// may then have dropped records that it had taken.
func (m *member) mayCommitRest(err error) bool {
	switch {
	case errors.Is(err, errEnough): // a reader may leave once it has what was asked for
		return m.flushed == m.matched || !errors.Is(m.flush(), syscall.EPIPE)
	case m.query.Piped && m.matched > 0 && !errors.Is(err, syscall.EPIPE):
		time.Sleep(lingerTime)
	}
	return !errors.Is(m.flush(), syscall.EPIPE)
}
