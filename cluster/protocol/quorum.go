package protocol

import (
	"cmp"
	"slices"

	"github.com/vtop-log/vtop"
)

// NoOffset means that no majority has acknowledged anything. It is below every offset.
const NoOffset vtop.Offset = -1

// Set is a sorted set of replica ids. It is never modified in place. The empty set has no majority.
type Set []vtop.ReplicaID

// NewSet returns the set of the given ids, which may be unsorted and repeated.
func NewSet(ids ...vtop.ReplicaID) Set {
	s := slices.Clone(ids)
	slices.Sort(s)
	return slices.Compact(s)
}

// Has reports whether id is a member.
func (s Set) Has(id vtop.ReplicaID) bool {
	_, ok := slices.BinarySearch(s, id)
	return ok
}

// With returns the set with id added.
func (s Set) With(id vtop.ReplicaID) Set {
	return NewSet(append(slices.Clone(s), id)...)
}

// Without returns the set with id removed.
func (s Set) Without(id vtop.ReplicaID) Set {
	return slices.DeleteFunc(slices.Clone(s), func(have vtop.ReplicaID) bool { return have == id })
}

// Majority returns the number of members that form a quorum: more than half.
func (s Set) Majority() int { return len(s)/2 + 1 }

// Committed returns the offset below which a majority of the set has acknowledged everything, or NoOffset. Marks
// of replicas outside the set don't count (I10).
func (s Set) Committed(marks Marks) vtop.Offset {
	n, need := len(s), s.Majority()
	if n < need {
		return NoOffset
	}
	var buf [8]vtop.Offset
	ends := buf[:0]
	for _, id := range s {
		ends = append(ends, marks.Of(id))
	}
	slices.Sort(ends)
	return ends[n-need]
}

// Mark says that a replica has acknowledged all records below End in the present epoch.
type Mark struct {
	Replica vtop.ReplicaID
	End     vtop.Offset
}

// Marks has at most one mark per replica, sorted by replica id. The zero value is empty.
type Marks []Mark

// Of returns the replica's mark, or NoOffset if it has acknowledged nothing in this epoch.
func (m Marks) Of(id vtop.ReplicaID) vtop.Offset {
	if i, ok := m.find(id); ok {
		return m[i].End
	}
	return NoOffset
}

// raise records that the replica has acknowledged all records below end, and reports whether the mark moved. A
// lower end comes from an old message and is ignored, because a replica's durable end only grows within an epoch.
func (m *Marks) raise(id vtop.ReplicaID, end vtop.Offset) bool {
	i, ok := m.find(id)
	if !ok {
		*m = slices.Insert(*m, i, Mark{id, end})
		return true
	}
	if (*m)[i].End >= end {
		return false
	}
	(*m)[i].End = end
	return true
}

func (m Marks) lower(id vtop.ReplicaID, end vtop.Offset) {
	if i, ok := m.find(id); ok {
		m[i].End = min(m[i].End, end)
	}
}

func (m Marks) find(id vtop.ReplicaID) (int, bool) {
	return slices.BinarySearchFunc(m, id, func(a Mark, id vtop.ReplicaID) int { return cmp.Compare(a.Replica, id) })
}

// Voters are the replicas that count for a range's quorum. While a change of voters is in flight there are two
// sets, and majorities of both must acknowledge: it is not known yet which set the next leader will ask.
type Voters struct {
	// Present are the voters in the applied state.
	Present Set
	// Next are the voters after the proposed change; nil if no change is in flight.
	Next Set
}

// Joint reports whether a change is in flight.
func (v Voters) Joint() bool { return v.Next != nil }

// Has reports whether the replica is in either set.
func (v Voters) Has(id vtop.ReplicaID) bool { return v.Present.Has(id) || v.Next.Has(id) }

// Committed returns the offset below which majorities of all sets have acknowledged everything.
func (v Voters) Committed(marks Marks) vtop.Offset {
	end := v.Present.Committed(marks)
	if v.Joint() {
		end = min(end, v.Next.Committed(marks))
	}
	return end
}
