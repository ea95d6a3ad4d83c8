package meta

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// timedStore is a log store that measures its writes: how long the present one has taken, and how many bytes were
// stored. Raft writes its log from one goroutine; the measurements can be read from any.
type timedStore struct {
	raft.LogStore

	// started is the start of the present write in nanoseconds since base, plus one; 0 if no write is running.
	started atomic.Int64
	base    time.Time
	// last is the duration of the last finished write in nanoseconds.
	last   atomic.Int64
	writes atomic.Uint64
	failed atomic.Uint64
	// bytes and entries count everything that was stored since the store was opened.
	bytes   atomic.Uint64
	entries atomic.Uint64
}

func newTimedStore(inner raft.LogStore) *timedStore {
	return &timedStore{LogStore: inner, base: time.Now()}
}

// StoreLog implements raft.LogStore.
func (s *timedStore) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore. It returns when the entries are durable.
func (s *timedStore) StoreLogs(logs []*raft.Log) error {
	begin := time.Since(s.base)
	s.started.Store(int64(begin) + 1)
	err := s.LogStore.StoreLogs(logs)
	s.started.Store(0)
	s.last.Store(int64(time.Since(s.base) - begin))
	s.writes.Add(1)
	if err != nil {
		s.failed.Add(1)
		return err
	}
	var n uint64
	for _, l := range logs {
		n += uint64(len(l.Data)+len(l.Extensions)) + entryOverhead
	}
	s.bytes.Add(n)
	s.entries.Add(uint64(len(logs)))
	return nil
}

// entryOverhead is the approximate size of an entry on disk in addition to its data.
const entryOverhead = 64

// DeleteRange implements raft.LogStore. It is measured too, because a compaction can hang like any other write.
func (s *timedStore) DeleteRange(first, last uint64) error {
	s.started.Store(int64(time.Since(s.base)) + 1)
	defer s.started.Store(0)
	return s.LogStore.DeleteRange(first, last)
}

// stall returns how long the present write has taken; 0 if no write is running.
func (s *timedStore) stall() time.Duration {
	started := s.started.Load()
	if started == 0 {
		return 0
	}
	return time.Since(s.base) - time.Duration(started-1)
}
