package raftdb

import (
	"sync"

	"github.com/hashicorp/raft"
)

// syncsPerCommit is how often bbolt syncs in a transaction: once for its pages, and once for the meta page.
const syncsPerCommit = 2

// DelaySyncs makes each write of the log or of a vote call beforeSync once for each of its syncs. The wait is part of
// what Log measures. Call it before the DB is used.
func (s *DB) DelaySyncs(beforeSync func()) {
	var writer sync.Mutex // bbolt runs one write at a time, so a vote also waits for a write of the log
	beforeCommit := func() {
		writer.Lock()
		defer writer.Unlock()
		for range syncsPerCommit {
			beforeSync()
		}
	}
	s.Log.LogStore, s.Votes.beforeCommit = delayedLog{s.Log.LogStore, beforeCommit}, beforeCommit
}

// delayedLog is below TimedLog, which never calls StoreLog.
type delayedLog struct {
	raft.LogStore
	beforeCommit func()
}

func (l delayedLog) StoreLogs(logs []*raft.Log) error {
	l.beforeCommit()
	return l.LogStore.StoreLogs(logs)
}

func (l delayedLog) DeleteRange(first, last uint64) error {
	l.beforeCommit()
	return l.LogStore.DeleteRange(first, last)
}
