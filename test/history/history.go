// Package history checks that the operations of clients on one range are linearizable against an append-only log.
// There must be one order of all operations, each between its call and its response, in which every append got the
// acknowledged offset, every read saw a committed prefix, and every query for the end offset returned the current
// end. The porcupine library searches for that order.
//
// Transactions is a second checker, for the guarantees of transactions across ranges.
package history

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

// ErrUndecided is wrapped by the error of a check that ran out of time.
var ErrUndecided = errors.New("not decided in time")

// forever is the response time of an operation that got no response.
const forever = math.MaxInt64

// History records the operations on one range, and checks them in windows. Each Check ends a window at a moment when
// no append is in flight. The next window starts from the log at that moment. The methods are safe for concurrent
// use.
type History struct {
	mu     sync.Mutex
	began  time.Time
	window time.Time // start of the current window
	log    []uint64  // the log at that time, from offset 0
	ops    []porcupine.Operation
	open   []attempt
	copies bool
}

// attempt is an append whose outcome the client doesn't know.
type attempt struct {
	id   uint64
	call int64
}

// New returns the history of an empty range. copies allows duplicate records, for a producer that isn't idempotent.
func New(copies bool) *History {
	now := time.Now()
	return &History{began: now, window: now, copies: copies}
}

func (h *History) at(t time.Time) int64 { return int64(t.Sub(h.began)) }

// Appended notes a record that was acknowledged at an offset.
func (h *History) Appended(id uint64, offset int64, call, answered time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.add(input{kind: appends, id: id, offset: offset}, h.at(call), h.at(answered))
	if h.copies {
		h.open = append(h.open, attempt{id, h.at(call)})
	}
}

// Unanswered notes a record that was sent, and may be in the log or not.
func (h *History) Unanswered(id uint64, call time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.open = append(h.open, attempt{id, h.at(call)})
}

// Read notes that a reader received consecutive records, starting at offset. The time of the request doesn't matter,
// because committed records stay committed.
func (h *History) Read(offset int64, ids []uint64, at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.add(input{kind: reads, offset: offset, ids: ids}, h.at(at)-1, h.at(at))
}

// End notes the response to a query for the end offset. It ignores a query that was sent before the current window.
func (h *History) End(offset int64, call, answered time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if call.After(h.window) {
		h.add(input{kind: ends, offset: offset}, h.at(call), h.at(answered))
	}
}

func (h *History) add(in input, call, answered int64) {
	h.ops = append(h.ops, porcupine.Operation{Input: in, Call: call, Return: answered})
}

// Len returns the number of operations in the current window.
func (h *History) Len() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.ops)
}

// Check ends the window. final is the log from offset 0, and no append may be in flight. Check returns an error if
// the history is not linearizable, or ErrUndecided after limit.
func (h *History) Check(final []uint64, limit time.Duration) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	base := len(h.log)
	if len(final) < base {
		return fmt.Errorf("the log ends at %d, and ended at %d before", len(final), base)
	}
	for i, id := range h.log {
		if final[i] != id {
			return fmt.Errorf("offset %d has record %d, and had record %d before", i, final[i], id)
		}
	}
	h.settle(final)
	now := h.end()
	h.add(input{kind: reads, offset: int64(base), ids: final[base:]}, h.at(now)-1, h.at(now))
	h.add(input{kind: ends, offset: int64(len(final))}, h.at(now)-1, h.at(now))
	var err error
	switch porcupine.CheckOperationsTimeout(model(h.log), h.ops, limit) {
	case porcupine.Illegal:
		err = fmt.Errorf("%d operations are not linearizable: %w", len(h.ops), h.explain(final))
	case porcupine.Unknown:
		err = fmt.Errorf("%d operations after %s: %w", len(h.ops), limit, ErrUndecided)
	}
	h.log, h.ops, h.open, h.window = append([]uint64(nil), final...), nil, nil, now
	return err
}

// end returns a time after all responses.
func (h *History) end() time.Time {
	last := h.at(time.Now())
	for _, op := range h.ops {
		if op.Return != forever {
			last = max(last, op.Return+2)
		}
	}
	return h.began.Add(time.Duration(last))
}

// settle turns each unacknowledged attempt that is in the log into an append that may have happened at any time after
// its call. An attempt that is not in the log never happened, so any read of it is an error.
func (h *History) settle(final []uint64) {
	acknowledged := map[int64]uint64{}
	for _, op := range h.ops {
		if in := op.Input.(input); in.kind == appends {
			acknowledged[in.offset] = in.id
		}
	}
	calls := map[uint64]int64{}
	for _, a := range h.open {
		if call, ok := calls[a.id]; !ok || a.call < call {
			calls[a.id] = a.call
		}
	}
	for i := len(h.log); i < len(final); i++ {
		id := final[i]
		if call, ok := calls[id]; ok && acknowledged[int64(i)] != id {
			h.add(input{kind: appends, id: id, offset: int64(i)}, call, forever)
			if !h.copies {
				delete(calls, id)
			}
		}
	}
	h.open = nil
}

// explain returns the first operation that is wrong in any order.
func (h *History) explain(final []uint64) error {
	written := map[int64]uint64{}
	for _, op := range h.ops {
		in := op.Input.(input)
		if in.kind != appends {
			continue
		}
		if in.offset >= int64(len(final)) {
			return fmt.Errorf("lost: record %d was acknowledged at offset %d, the log ends at %d", in.id, in.offset, len(final))
		}
		if got := final[in.offset]; got != in.id {
			return fmt.Errorf("lost: record %d was acknowledged at offset %d, which now has record %d", in.id, in.offset, got)
		}
		written[in.offset] = in.id
	}
	for i := len(h.log); i < len(final); i++ {
		if _, ok := written[int64(i)]; !ok {
			return fmt.Errorf("not written: offset %d has record %d, but no client wrote it there", i, final[i])
		}
	}
	for _, op := range h.ops {
		in := op.Input.(input)
		for k, id := range in.ids {
			if at := in.offset + int64(k); at >= int64(len(final)) {
				return fmt.Errorf("gone: record %d was read at offset %d, the log ends at %d", id, at, len(final))
			} else if final[at] != id {
				return fmt.Errorf("rewritten: offset %d was read as record %d, and now has record %d", at, id, final[at])
			}
		}
	}
	return errors.New("only the order is wrong: a record was shown before it was committed, or not shown " +
		"after it was acknowledged")
}
