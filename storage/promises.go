package storage

import (
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/journal"
)

// Promise makes all given promises durable with one sync (I6). Repeating a durable promise succeeds without I/O.
//
// It returns one result per promise: nil if it is durable, a *PromiseError if a higher epoch was promised,
// vtop.ErrUnknownRange, vtop.ErrReplicaLost (also if the replica id differs), or vtop.ErrStorage if the journal write
// failed.
//
// Appends from lower epochs are rejected as soon as Promise is called, whatever it returns. To fence a replica, call
// Promise, then Flush, then Position.
func (s *Store) Promise(promises []Promise) []error {
	errs := make([]error, len(promises))
	var entries []journal.Entry
	var asked []int
	for i, p := range promises {
		if errs[i] = s.raisePromise(p); errs[i] == nil {
			asked = append(asked, i)
			entries = append(entries, journal.Key{Range: p.Range, ReplicaID: p.ReplicaID}.Promise(p.Epoch))
		}
	}
	if err := s.journal.Promise(entries); err != nil {
		for _, i := range asked {
			errs[i] = err
		}
	}
	return errs
}

// raisePromise applies a promise in memory before it is durable. Rejecting appends too early is safe.
func (s *Store) raisePromise(p Promise) error {
	l := s.Get(p.Range)
	if l == nil {
		return fmt.Errorf("promise of epoch %d: %w: this node has no replica of range %s", p.Epoch, vtop.ErrUnknownRange,
			p.Range)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.replicaID != p.ReplicaID {
		return fmt.Errorf("promise of epoch %d: %w: the request is for replica %d of range %s, but this node has replica %d",
			p.Epoch, vtop.ErrReplicaLost, p.ReplicaID, p.Range, l.replicaID)
	}
	if l.state == StateLost || l.state == StateQuarantined || l.shut {
		return l.usableLocked()
	}
	if p.Epoch < l.promised {
		return &PromiseError{Range: p.Range, Asked: p.Epoch, Promised: l.promised}
	}
	l.promised = p.Epoch
	return nil
}
