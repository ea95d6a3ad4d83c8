package share

import (
	"slices"
	"time"

	"github.com/vtop-log/vtop"
)

// Demand is what one response can still take, from all its ranges.
type Demand struct {
	Holder   Holder
	Settings Settings
	Now      time.Time
	// Records is the number of records. Unless Strict is set, the batch that reaches it is taken to its end.
	Records int64
	Strict  bool
	// NoNew leaves the records alone that were never delivered, because their progress would need more memory.
	NoNew bool
	// Kinds passes over the other records. Taken is the kind of those that were locked, or 0.
	Kinds, Taken Kinds
}

// Batch is what a read has proved about consecutive offsets: those outside Records have nothing for a member.
type Batch struct {
	Offsets
	// Records are in order.
	Records []Offsets
}

// Lock describes records that a response delivers.
type Lock struct {
	Offsets
	// Deliveries includes this one.
	Deliveries int16
}

// Next returns the lowest offset, at or above from, that the demand could lock if it has a record.
func (q *Queue) Next(d *Demand, from vtop.Offset) (_ vtop.Offset, ok bool) {
	s := q.firstAvailable(d, from)
	return s.First, d.Records > 0 && s.First >= from && q.room(d, s) > 0
}

// firstAvailable returns the available span with the lowest offsets at or above from. That of the new offsets is empty.
func (q *Queue) firstAvailable(d *Demand, from vtop.Offset) span {
	for _, s := range q.spans[q.find(from):] {
		if s.available() && d.Kinds&s.kind(d.Settings)&^New != 0 {
			s.First = max(s.First, from)
			return s
		}
	}
	return span{Offsets: Offsets{q.end(), q.end()}}
}

// room returns how many records the demand may take from the beginning of an available span.
func (q *Queue) room(d *Demand, s span) (n int64) {
	switch {
	case s.Len() > 0:
		n = s.portion(d.Settings)
	case !d.NoNew && d.Kinds&New != 0:
		n = d.Settings.Locks - q.open
	}
	if d.Strict {
		n = min(n, d.Records)
	}
	return n
}

// Lock locks available records of a batch, and finishes its empty offsets. It works from the lowest offset up, and
// appends to locks. more is false if it had to stop before the end of the batch.
//
// The response must contain the batch if Lock adds a lock. A client acknowledges any other locked offset as a gap, and
// its application never learns of it.
func (q *Queue) Lock(d *Demand, b Batch, locks []Lock) (_ []Lock, more bool) {
	if b.First > q.end() { // nothing is known about the offsets before it
		return locks, false
	}
	defer q.tidy()
	at := b.First
	for _, records := range b.Records {
		q.finishEmpty(Offsets{at, records.First})
		for s := q.firstAvailable(d, records.First); s.First < records.End; s = q.firstAvailable(d, s.End) {
			n := min(q.room(d, s), int64(records.End-s.First))
			if n <= 0 {
				return locks, false
			}
			s.End = s.First + vtop.Offset(n)
			if locks = q.take(d, s, locks); d.Taken == Suspect || d.Taken == Last {
				d.Records = 0
				return locks, false
			}
		}
		at = records.End
	}
	q.finishEmpty(Offsets{at, b.End})
	return locks, true
}

func (q *Queue) take(d *Demand, s span, locks []Lock) []Lock {
	locked := state{deliveries: s.deliveries + 1, failure: s.failure, holder: d.Holder,
		expires: d.Now.Add(d.Settings.LockTime)}
	q.grow(s.End)
	q.edit(s.Offsets, func(s *span) { s.state = locked })
	d.Records, d.Taken = d.Records-s.Len(), s.kind(d.Settings)
	d.Kinds &= d.Taken
	if last := len(locks) - 1; last >= 0 && locks[last].End == s.First && locks[last].Deliveries == locked.deliveries {
		locks[last].End = s.End
		return locks
	}
	return append(locks, Lock{s.Offsets, locked.deliveries})
}

// finishEmpty leaves a record to its holder, even if compaction has removed it since.
func (q *Queue) finishEmpty(o Offsets) {
	q.grow(o.End)
	q.edit(o, func(s *span) {
		if s.available() {
			s.state = state{done: true, empty: true, change: q.nextChange()}
		}
	})
}

// Holds reports whether a holder has a lock.
func (q *Queue) Holds(h Holder) bool {
	return slices.ContainsFunc(q.spans, func(s span) bool { return s.holder == h })
}

// Blocks reports whether the window is full, and the holder of a demand has a part of it.
func (q *Queue) Blocks(d *Demand) bool { return q.open >= d.Settings.Locks && q.Holds(d.Holder) }

// Sent says that the holder's response was written completely. Only then does a delivery count, and its time begin.
func (q *Queue) Sent(h Holder, expires time.Time) {
	q.editAll(func(s *span) {
		if s.holder == h && !s.sent {
			s.sent, s.expires = true, expires
		}
	})
}

// Recall undoes the locks of a response that was not sent.
func (q *Queue) Recall(h Holder) {
	q.editAll(func(s *span) {
		if s.holder == h && !s.sent {
			undo(s)
		}
	})
}

// Release ends all locks of a holder. The deliveries count only if the cause lies with the member.
func (q *Queue) Release(h Holder, counts bool, settings Settings) {
	q.editAll(func(s *span) {
		if s.holder == h {
			q.unlock(s, counts, settings)
		}
	})
	q.Doubt()
}

// Expire ends the locks whose time is over. It returns when the next one ends, or the zero time if none is left.
func (q *Queue) Expire(now time.Time, settings Settings) (next time.Time) {
	q.editAll(func(s *span) {
		switch {
		case s.holder == 0:
		case !s.expires.After(now):
			q.unlock(s, true, settings)
		case next.IsZero() || s.expires.Before(next):
			next = s.expires
		}
	})
	return next
}

// unlock ends a lock that got no verdict. If that is new for a record in its last delivery, another one is the likely
// cause: clients fetch from all nodes in advance. It gets that delivery again, alone.
func (q *Queue) unlock(s *span, counts bool, settings Settings) {
	switch {
	case !counts || !s.sent:
		undo(s)
	case s.failure != unanswered && s.deliveries >= settings.Deliveries:
		s.failure = unanswered
		undo(s)
	default:
		q.fail(s, unanswered, settings)
	}
}

// undo ends a lock as if it had never existed.
func undo(s *span) { s.state = state{deliveries: s.deliveries - 1, failure: s.failure} }

// fail ends a lock, and counts its delivery.
func (q *Queue) fail(s *span, how failure, settings Settings) {
	switch {
	case s.deliveries < settings.Deliveries:
		s.state = state{deliveries: s.deliveries, failure: how, change: q.nextChange()}
	case settings.LetterTopic != "":
		s.state = state{deliveries: s.deliveries, letter: AtLimit, change: q.nextChange()}
	default:
		q.giveUp(s, AtLimit)
	}
}

// giveUp finishes a record without a letter.
func (q *Queue) giveUp(s *span, cause Cause) {
	s.state, q.givenUp = state{done: true, lost: cause, change: q.nextChange()}, append(q.givenUp, s.Offsets)
}
