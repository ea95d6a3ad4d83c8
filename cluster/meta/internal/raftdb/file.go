package raftdb

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"sync"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/vtop-log/vtop/internal/base/diskreserve"
)

// ErrWriteFailed means that the disk has failed a write or a sync of Raft's files for another reason than its space.
var ErrWriteFailed = errors.New("the disk failed to store Raft's state")

// File is the open raft.db. It implements raft.LogStore, and is safe for concurrent use.
//
// After a failed sync, the kernel treats the unwritten pages as clean. bbolt would keep using them, and a power cut
// could lose later writes to those pages although their syncs succeed. So File never writes to such pages again:
//
//   - After an error of the disk, it refuses all writes and stops the node. The next Open reads the file from the disk.
//   - If a sync has failed because the disk is full, it opens the file again in that way before the next write.
//   - If only a write has found the disk full, no page is affected, and the next write can simply succeed.
type File struct {
	path string

	// writing is held during a write, and guards the fields up to handle.
	writing sync.Mutex
	// failure is the error that has ended all writes. stop receives it once.
	failure error
	stop    func(error)
	// stale is true while the page cache may differ from the disk.
	stale bool
	// unconfirmed is the first index of a failed append that the disk may have stored nevertheless, or 0.
	unconfirmed uint64

	// handle is held for reading while bolt is read. Replacing bolt needs both locks.
	handle sync.RWMutex
	bolt   *raftboltdb.BoltStore
}

// StopOnFailure sets the function that receives the first error that matches ErrWriteFailed. It must not block.
func (f *File) StopOnFailure(stop func(error)) {
	f.writing.Lock()
	defer f.writing.Unlock()
	f.stop = stop
}

// write runs one transaction. appends is the first index that it adds to the log, or 0.
func (f *File) write(appends uint64, commit func(*raftboltdb.BoltStore) error) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	if f.failure != nil {
		return f.failure
	}
	if err := f.refresh(); err != nil {
		return f.judge(err)
	}
	err := f.judge(commit(f.bolt))
	if f.stale {
		f.unconfirmed = appends
	}
	return err
}

// judge records what an error means for later writes. It requires f.writing.
func (f *File) judge(err error) error {
	if err == nil {
		return nil
	}
	if !diskreserve.MentionsFull(err) {
		return f.failLocked(writeError(f.path, err))
	}
	if op, ok := errors.AsType[*fs.PathError](err); !ok || op.Op != "write" {
		f.stale = true
	}
	return err
}

func writeError(path string, cause error) error {
	return fmt.Errorf("%s: %w: %w: check the disk, and start the node again", path, ErrWriteFailed, cause)
}

// fail ends all writes because another file of Raft has failed.
func (f *File) fail(err error) {
	f.writing.Lock()
	defer f.writing.Unlock()
	_ = f.failLocked(err)
}

func (f *File) failLocked(err error) error {
	if f.failure == nil {
		if f.failure = err; f.stop != nil {
			f.stop(err)
		}
	}
	return f.failure
}

// refresh replaces stale pages by those on the disk. It also removes the entries of the failed append, which would
// otherwise follow a shorter append of another leader. It requires f.writing.
func (f *File) refresh() error {
	if !f.stale {
		return nil
	}
	err := f.reopen()
	if err == nil && f.unconfirmed > 0 {
		err = f.bolt.DeleteRange(f.unconfirmed, math.MaxUint64)
	}
	if err == nil {
		f.stale, f.unconfirmed = false, 0
	}
	return err
}

// reopen closes the file first, because the kernel evicts no page that is mapped. Opening it needs a write, so it stays
// open for reading while the disk is full.
func (f *File) reopen() error {
	f.handle.Lock()
	defer f.handle.Unlock()
	if err := f.bolt.Close(); err != nil {
		return err
	}
	bolt, err := openBolt(f.path)
	if err != nil {
		var unreadable error
		bolt, unreadable = raftboltdb.New(raftboltdb.Options{Path: f.path,
			BoltOptions: &bbolt.Options{Timeout: boltTimeout, ReadOnly: true}})
		if unreadable != nil {
			return unreadable
		}
	}
	f.bolt = bolt
	return err
}

// StoreLog implements raft.LogStore.
func (f *File) StoreLog(l *raft.Log) error { return f.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (f *File) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	return f.write(logs[0].Index, func(b *raftboltdb.BoltStore) error { return b.StoreLogs(logs) })
}

// DeleteRange implements raft.LogStore.
func (f *File) DeleteRange(first, last uint64) error {
	return f.write(0, func(b *raftboltdb.BoltStore) error { return b.DeleteRange(first, last) })
}

// Set durably stores a value next to the log.
func (f *File) Set(key, value []byte) error {
	return f.write(0, func(b *raftboltdb.BoltStore) error { return b.Set(key, value) })
}

// Get returns a value of Set.
func (f *File) Get(key []byte) ([]byte, error) {
	f.handle.RLock()
	defer f.handle.RUnlock()
	return f.bolt.Get(key)
}

// FirstIndex implements raft.LogStore.
func (f *File) FirstIndex() (uint64, error) {
	f.handle.RLock()
	defer f.handle.RUnlock()
	return f.bolt.FirstIndex()
}

// LastIndex implements raft.LogStore.
func (f *File) LastIndex() (uint64, error) {
	f.handle.RLock()
	defer f.handle.RUnlock()
	return f.bolt.LastIndex()
}

// GetLog implements raft.LogStore.
func (f *File) GetLog(index uint64, l *raft.Log) error {
	f.handle.RLock()
	defer f.handle.RUnlock()
	return f.bolt.GetLog(index, l)
}

// Stats returns the statistics of bbolt.
func (f *File) Stats() bbolt.Stats {
	f.handle.RLock()
	defer f.handle.RUnlock()
	return f.bolt.Stats()
}

// Close waits for a running write. All later ones fail without stopping the node.
func (f *File) Close() error {
	f.writing.Lock()
	defer f.writing.Unlock()
	f.stop = nil
	_ = f.failLocked(fmt.Errorf("%s: %w", f.path, fs.ErrClosed))
	return f.bolt.Close()
}
