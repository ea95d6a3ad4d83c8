package raftdb

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// TimedLog is a log store that measures its writes: how long the present one has taken, and how many bytes were
// stored. Raft writes its log from one goroutine; the measurements can be read from any.
type TimedLog struct {
	raft.LogStore

	// started is the start of the present write in nanoseconds since base, plus one; 0 if no write is running.
	started atomic.Int64
	// ended is the end of the last write in nanoseconds since base.
	ended atomic.Int64
	base  time.Time
	// LastWrite is the duration of the last finished write in nanoseconds.
	LastWrite atomic.Int64
	Writes    atomic.Uint64
	Failed    atomic.Uint64
	// Bytes and Entries count everything that was stored since the store was opened.
	Bytes   atomic.Uint64
	Entries atomic.Uint64
}

func newTimedLog(inner raft.LogStore) *TimedLog {
	return &TimedLog{LogStore: inner, base: time.Now()}
}

// StoreLog implements raft.LogStore.
func (s *TimedLog) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore. It returns when the entries are durable.
func (s *TimedLog) StoreLogs(logs []*raft.Log) error {
	begin := time.Since(s.base)
	s.started.Store(int64(begin) + 1)
	err := s.LogStore.StoreLogs(logs)
	end := time.Since(s.base)
	s.LastWrite.Store(int64(end - begin))
	s.ended.Store(int64(end))
	s.started.Store(0)
	s.Writes.Add(1)
	if err != nil {
		s.Failed.Add(1)
		return err
	}
	var n uint64
	for _, l := range logs {
		n += uint64(len(l.Data)+len(l.Extensions)) + entryOverhead
	}
	s.Bytes.Add(n)
	s.Entries.Add(uint64(len(logs)))
	return nil
}

// entryOverhead is the approximate size of an entry on disk in addition to its data.
const entryOverhead = 64

// DeleteRange implements raft.LogStore. It is measured too, because a compaction can hang like any other write.
func (s *TimedLog) DeleteRange(first, last uint64) error {
	s.started.Store(int64(time.Since(s.base)) + 1)
	defer s.started.Store(0)
	return s.LogStore.DeleteRange(first, last)
}

// A write syncs its pages, and then the page that refers to them. It shows the speed of the disk for recentWrite.
const syncsPerWrite, recentWrite = 2, time.Second

// SyncTime returns how long a sync has taken in the present write or a recent one, or else 0.
func (s *TimedLog) SyncTime() time.Duration {
	write := s.Stall()
	if time.Since(s.base)-time.Duration(s.ended.Load()) < recentWrite {
		write = max(write, time.Duration(s.LastWrite.Load()))
	}
	return write / syncsPerWrite
}

// Stall returns how long the present write has taken; 0 if no write is running.
func (s *TimedLog) Stall() time.Duration {
	started := s.started.Load()
	if started == 0 {
		return 0
	}
	return time.Since(s.base) - time.Duration(started-1)
}
