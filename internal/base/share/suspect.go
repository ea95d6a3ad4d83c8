package share

import "slices"

// A record that crashes its consumer must not use up the deliveries of its neighbours. So one that has failed often is
// a suspect, and is delivered with ever fewer others. That is slow, and unnecessary if its member has singled it out.

// Kinds is a set of the kinds of records.
type Kinds uint8

// The kinds. A response has only one, or only Ordinary records.
const (
	// New records were never delivered, and Retried ones have failed only a few times.
	New Kinds = 1 << iota
	Retried
	// Suspect records have failed in half of their deliveries.
	Suspect
	// Last records are suspects that have only their last delivery left.
	Last
	// Failing records would be suspects, but were singled out. They come together, and without others: a member may
	// release all records of a poll because of one.
	Failing

	// Ordinary records need no care.
	Ordinary = New | Retried
)

// kindAfter returns the kind of a record that was not singled out.
func kindAfter(failures int16, settings Settings) Kinds {
	switch {
	case failures >= settings.Deliveries-1:
		return Last
	case 2*failures >= settings.Deliveries:
		return Suspect
	}
	return Ordinary
}

// failure is what a leader remembers about the failed deliveries of a record. It is not stored.
type failure uint8

const (
	// unexplained says that the record may have failed because of another one.
	unexplained failure = iota
	// unanswered says that its last lock ended without a verdict, as after a crash.
	unanswered
	// singledOut says that a member has released it, and finished the records around it. So it fails by itself, and
	// crashes nobody.
	singledOut
)

// kind is the same before and during a delivery.
func (s *state) kind(settings Settings) Kinds {
	failures := s.deliveries
	if s.holder != 0 {
		failures--
	}
	kind := kindAfter(failures, settings)
	if kind != Ordinary && s.failure == singledOut {
		return Failing
	}
	return kind
}

// portion returns how many records of an available span one response may have.
//
// After a crash, the last delivery but one has a single record already. So few records reach their last one, during
// which a new member gets nothing else.
func (s *span) portion(settings Settings) int64 {
	switch kind := s.kind(settings); {
	case kind == Ordinary, kind == Failing:
		return s.Len()
	case kind == Last, s.failure == unanswered && kindAfter(s.deliveries+1, settings) == Last:
		return 1
	}
	return max(s.Len()/2, 1)
}

// HoldsLast reports whether a holder has a record of the kind Last.
func (q *Queue) HoldsLast(h Holder, settings Settings) bool {
	return slices.ContainsFunc(q.spans, func(s span) bool { return s.holder == h && s.kind(settings) == Last })
}

// OffersLast reports whether a record of the kind Last is available.
func (q *Queue) OffersLast(settings Settings) bool {
	return slices.ContainsFunc(q.spans, func(s span) bool { return s.available() && s.kind(settings) == Last })
}

// HoldsUnrenewed reports whether a holder has a lock that ends soon. A last delivery waits only for those.
func (q *Queue) HoldsUnrenewed(h Holder) bool {
	return slices.ContainsFunc(q.spans, func(s span) bool { return s.holder == h && !s.renewed })
}

// Doubt forgets which of the records without a lock were singled out, because their member may have crashed.
func (q *Queue) Doubt() {
	q.editAll(func(s *span) {
		if s.holder == 0 && s.failure == singledOut {
			s.failure = unexplained
		}
	})
}

// Suspects counts the records that have failed in half of their deliveries, and those of them that have only their
// last one left or are in it.
func (p Progress) Suspects(settings Settings) (all, last int64) {
	for _, r := range p.Runs {
		kind := kindAfter(r.Deliveries, settings)
		if r.Letter != 0 || kind == Ordinary {
			continue
		}
		if all += int64(r.End - r.First); kind == Last {
			last += int64(r.End - r.First)
		}
	}
	return all, last
}
