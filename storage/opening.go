package storage

import (
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/storage/iolock"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
)

// unopened is a replica whose directory was found at the start, and is not recovered yet. It has no Log, so no caller
// can see a partly recovered state. Store.Get recovers it on demand, so no caller can take it for missing (I10).
type unopened struct {
	// keys are the range's replicas in the promise journal. Set once.
	keys []journal.Key

	// mu is held during the recovery, and guards its result.
	mu  iolock.Mutex
	log *Log
}

func (s *Store) noteMissing(key journal.Key) {
	reason := fmt.Sprintf("the directory %s of replica %d is missing",
		layout.RangePath(s.dir, key.Range), key.ReplicaID)
	s.log.Error("the replica is lost", "range", key.Range.String(), "reason", reason)
	s.table.addMissing(key, reason)
}

// openAll recovers the replicas that are not open yet, unless the store is closed first.
func (s *Store) openAll() {
	ranges, began := s.table.unopenedRanges(), time.Now()
	parallel.For(len(ranges), openParallel, func(i int) { s.Get(ranges[i]) })
	if len(ranges) > 0 && !s.table.isClosed() {
		s.log.Info("opened all replicas", "replicas", len(ranges), "took", time.Since(began),
			"after_orderly_stop", s.stopMark.previous == trustSyncs)
	}
}

// openReplica recovers a replica, or waits for the goroutine that does. After Close, it returns a closed log.
func (s *Store) openReplica(r vtop.Range, u *unopened) *Log {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.log != nil {
		return u.log
	}
	l := s.newLog(r, 0)
	u.log, l.inherited = l, true
	for _, key := range u.keys {
		l.replicaID = max(l.replicaID, key.ReplicaID)
	}
	if !s.table.ifOpen(func() { s.background.Add(1) }) { // Close waits for the recovery
		l.newRecovery(replicaMeta{}, 0, trustNothing).applyLocked()
		l.shut = true
		return l
	}
	defer s.background.Done()
	l.open(s.stopMark.previous)
	s.compareWithJournal(l, u.keys)
	s.table.set(r, l)
	return l
}

// compareWithJournal records that recovery has found a replica lost, and handles the other replicas of its range that
// the promise journal lists.
func (s *Store) compareWithJournal(l *Log, keys []journal.Key) {
	var entries []journal.Entry
	if l.state == StateLost && l.replicaID != 0 && !s.journal.Get(l.key()).Lost {
		entries = append(entries, l.key().Lost())
	}
	for _, key := range keys {
		if key.ReplicaID < l.replicaID { // replaced by this replica
			entries = append(entries, key.Forget())
		} else if key.ReplicaID > l.replicaID {
			s.noteMissing(key)
		}
	}
	if err := s.journal.Write(entries...); err != nil {
		l.log.Error("failed to record the result of recovery; the next journal write includes it", "error", err)
	}
}
