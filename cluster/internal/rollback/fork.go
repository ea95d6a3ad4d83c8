package rollback

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// A majority that runs on old copies counts terms and epochs up again from an old value. So its history can have the
// terms and epochs of the lost one. Raft and the epoch tables compare only those numbers, and see no conflict. This
// file finds such a fork by the checksums of the Raft entries.

const (
	// firstExcerpt is the number of entries that are compared first. It is enough unless the logs differ.
	firstExcerpt = 16
	// maxExcerpt limits the entries of an Excerpt, and its grants.
	maxExcerpt = 1 << 14
)

// Excerpt describes consecutive entries of a Raft log.
type Excerpt struct {
	First uint64
	// Terms and Sums have the term and the checksum of each entry.
	Terms []uint64
	Sums  []uint32
	// Grants are those from First to the end of the log. An excerpt of the first round has none.
	Grants []Grant
}

// Grant is the grant of an epoch that a later entry of the same term starts. It was committed, because a holder starts
// an epoch only after it has applied the grant.
type Grant struct {
	Range vtop.Range
	Epoch vtop.Epoch
	// Index and Sum identify the entry.
	Index uint64
	Sum   uint32
}

// ReadExcerpt describes up to count entries. They end at index last, or at the end of the log if that comes first.
func ReadExcerpt(log raft.LogStore, last, count uint64) (Excerpt, error) {
	oldest, oldestErr := log.FirstIndex()
	end, err := log.LastIndex()
	if err := errors.Join(oldestErr, err); err != nil || end == 0 || last < oldest {
		return Excerpt{}, err
	}
	last = min(last, end)
	e := Excerpt{First: last + 1 - min(count, maxExcerpt, last+1-oldest)}
	for index := e.First; index <= last; index++ {
		var l raft.Log
		if err := log.GetLog(index, &l); errors.Is(err, raft.ErrLogNotFound) { // a snapshot leaves a gap
			e.First, e.Terms, e.Sums = index+1, nil, nil
			continue
		} else if err != nil {
			return Excerpt{}, err
		}
		e.Terms, e.Sums = append(e.Terms, l.Term), append(e.Sums, sumOf(&l))
	}
	if count > firstExcerpt {
		e.Grants = startedGrants(log, e.First, min(end, last+maxExcerpt))
	}
	return e, nil
}

// sumOf returns the checksum that the leader gave an entry.
func sumOf(l *raft.Log) uint32 {
	var sum [4]byte
	copy(sum[:], l.Extensions)
	return binary.BigEndian.Uint32(sum[:])
}

func startedGrants(log raft.LogStore, first, last uint64) (started []Grant) {
	var term uint64
	granted := map[vtop.Range]Grant{} // in that term
	for index := first; index <= last; index++ {
		var l raft.Log
		if log.GetLog(index, &l) != nil || l.Type != raft.LogCommand {
			continue
		} else if l.Term != term {
			term = l.Term
			clear(granted)
		}
		switch cmd, _ := fsm.Decode(l.Data); cmd := cmd.(type) { // other entries prove nothing
		case *fsm.GrantLeases:
			for _, g := range cmd.Items {
				if epoch := max(g.Expected+1, g.Minimum); epoch > granted[g.Range].Epoch { // a repeat is refused
					granted[g.Range] = Grant{g.Range, epoch, index, sumOf(&l)}
				}
			}
		case *fsm.StartEpochs:
			for _, s := range cmd.Items {
				if g := granted[s.Range]; g.Epoch == s.Epoch && len(started) < maxExcerpt {
					started = append(started, g)
				}
			}
		}
	}
	return started
}

// Fork returns the first index at which two logs differ, or 0 if their common entries are equal. Such a difference is
// normal at the end of a log, and below a snapshot that a leader sent. proven reports that Raft cannot have caused it:
//
//  1. Two entries with the same index and term differ. So that term had two leaders.
//  2. From that index on, two different entries grant the same epoch. So that epoch had two holders (I5).
func Fork(a, b Excerpt) (at uint64, proven bool) {
	for index := max(a.First, b.First); a.has(index) && b.has(index); index++ {
		if i, j := index-a.First, index-b.First; a.Sums[i] != b.Sums[j] {
			at, proven = cmp.Or(at, index), proven || a.Terms[i] == b.Terms[j]
		}
	}
	if at == 0 || proven {
		return at, proven
	}
	sums := map[Grant]uint32{}
	for _, g := range a.Grants {
		if g.Index >= at {
			sums[Grant{Range: g.Range, Epoch: g.Epoch}] = g.Sum
		}
	}
	return at, slices.ContainsFunc(b.Grants, func(g Grant) bool {
		sum, both := sums[Grant{Range: g.Range, Epoch: g.Epoch}]
		return both && g.Index >= at && g.Sum != sum
	})
}

func (e Excerpt) has(index uint64) bool {
	return index >= e.First && index-e.First < uint64(min(len(e.Terms), len(e.Sums)))
}

// FindFork returns the first index at which the log has a proven fork from that of another node, or 0. ask calls
// ReadExcerpt on the other node. A fork is not found if the logs have no index in common any more.
func FindFork(log raft.LogStore, ask func(last, count uint64) (Excerpt, error)) (uint64, error) {
	last, err := log.LastIndex()
	if err != nil {
		return 0, err
	}
	for count := uint64(firstExcerpt); ; count = min(8*count, maxExcerpt) {
		theirs, err := ask(last, count)
		if err != nil || len(theirs.Sums) == 0 {
			return 0, err
		}
		own, err := ReadExcerpt(log, theirs.First+uint64(len(theirs.Sums))-1, count)
		if err != nil {
			return 0, err
		}
		at, proven := Fork(own, theirs)
		// Both histories can have an equal entry by chance, so only a run of them shows that the fork is not earlier.
		mayBeEarlier := at < max(own.First, theirs.First)+firstExcerpt && count < maxExcerpt &&
			uint64(min(len(own.Sums), len(theirs.Sums))) == count
		switch {
		case at > 0 && (count == firstExcerpt || mayBeEarlier):
		case proven:
			return at, nil
		default:
			return 0, nil
		}
	}
}
