// Package journal keeps promises and durable marks of all replicas of a node in one file.
package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/iolock"
	"github.com/vtop-log/vtop/storage/vfs"
)

// FileName is the name of the journal in the data directory.
const FileName = "journal"

// slack is how far the journal may grow beyond twice its compacted size before it is rewritten.
const slack = 4 << 20

// ahead is how much space the journal preallocates by writing zeros. It allows promises to be recorded, and therefore
// leases to move, when the disk is full.
const ahead = 64 << 10

// Journal stores promises, which must never be lost, and durable marks, which may lag a little. All replicas of a
// node share one file, so that a batch of promises costs one sync (I6). It is safe for concurrent use.
type Journal struct {
	fs   vfs.FS
	path string
	id   vtop.StorageID
	log  hclog.Logger

	// mu is held across the sync. Promises and marks wait for each other, but record appends never wait for it.
	mu   iolock.Mutex
	file vfs.File
	// size is the position of the next frame, synced the end of the durable part, and live the size after the last
	// rewrite.
	size, synced, live int64
	// ahead is the end of the preallocated zeros.
	ahead int64
	// failed, if set, is the error that made the file unusable. The next write creates a new file.
	failed error
	shut   bool
	state  map[Key]State
	// inMemory is true between an Open that found damage and Recreate. There is no file meanwhile.
	inMemory bool
}

// State is the journal's record of one replica.
type State struct {
	// Promise is the highest epoch promised.
	Promise vtop.Epoch
	// Mark is the durable mark; Marked is false if none was ever written.
	Mark   vtop.Offset
	Marked bool
	// Epochs belongs to Mark. It is zero if the mark has no checksum.
	Epochs Epochs
	// Raised is the highest offset of Key.Raise since Mark was written, or 0.
	Raised vtop.Offset
	// Lost is true if the replica may have lost data.
	Lost bool
	// Sealed is the end of the last segment that was sealed; 0 if none was.
	Sealed vtop.Offset
}

// Open reads the journal in dir and rewrites it, so that all entries are in its base section. damage is not nil if
// entries may have been lost. The damaged file is then moved to the directory aside, and writes change only the state
// in memory until Recreate is called. After a crash before that, the missing file still shows the damage (I10).
// Set mayBeMissing for a directory that has never had a journal.
func Open(fsys vfs.FS, dir, aside string, id vtop.StorageID, mayBeMissing bool,
	log hclog.Logger) (j *Journal, damage, err error) {
	j, torn, err := read(fsys, dir, id, log)
	switch {
	case err == nil && torn > 0:
		log.Warn("journal: discarding a torn write that was never synced", "bytes", torn)
	case errors.Is(err, fs.ErrNotExist):
		if !mayBeMissing {
			damage = &damageError{0, "the file is missing"}
		}
	case errors.Is(err, vtop.ErrDamaged):
		damage = err
		to, err := vfs.FreeName(fsys, aside, FileName)
		if err == nil {
			err = fsys.Rename(j.path, to)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("set the damaged journal aside: %w: %w", vtop.ErrStorage, err)
		}
	case err != nil:
		return nil, nil, fmt.Errorf("read the journal: %w: %w", vtop.ErrStorage, err)
	}
	if damage != nil {
		j.inMemory = true
		return j, damage, nil
	}
	return j, nil, j.Recreate()
}

// Recreate writes the state to a new file. After damage, call it once every replica has been marked as lost.
func (j *Journal) Recreate() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.inMemory = false
	return diskError(j.rewrite())
}

// diskError marks an error as a failure of the disk. It returns nil for nil.
func diskError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("journal: %w: %w", vtop.ErrStorage, err)
}

// Read opens the journal in dir read-only. Writes change only the state in memory.
func Read(fsys vfs.FS, dir string, id vtop.StorageID, log hclog.Logger) (*Journal, error) {
	j, _, err := read(fsys, dir, id, log)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", j.path, err)
	}
	j.inMemory = true
	return j, nil
}

func read(fsys vfs.FS, dir string, id vtop.StorageID, log hclog.Logger) (j *Journal, torn int, err error) {
	j = &Journal{fs: fsys, path: filepath.Join(dir, FileName), id: id, log: log, state: map[Key]State{}}
	data, err := vfs.ReadFile(fsys, j.path, maxSize)
	if err != nil {
		return j, 0, err
	}
	entries, torn, err := parse(data, id)
	for _, e := range entries {
		j.apply(e)
	}
	return j, torn, err
}

func (j *Journal) apply(e Entry) {
	if e.kind == kindForget {
		delete(j.state, e.Key)
		return
	}
	st := j.state[e.Key]
	switch e.kind {
	case kindPromise:
		st.Promise = max(st.Promise, vtop.Epoch(e.value))
	case kindMark:
		st.Mark, st.Marked, st.Epochs, st.Raised = vtop.Offset(e.value), true, Epochs{}, 0
	case kindRaise:
		st.Raised = max(st.Raised, vtop.Offset(e.value))
	case kindEpochs:
		st.Epochs = Epochs{Records: uint32(e.value >> 32), Sum: uint32(e.value)}
	case kindLost:
		st.Lost = true
	case kindSealed:
		st.Sealed = vtop.Offset(e.value)
	}
	j.state[e.Key] = st
}

// Get returns a replica's state, or the zero value if it has no entry.
func (j *Journal) Get(key Key) State {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.state[key]
}

// Keys returns the replicas that the journal knows.
func (j *Journal) Keys() []Key {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Collect(maps.Keys(j.state))
}

// Write appends entries with one sync. After an error, the entries may or may not be durable. The file is then
// abandoned, and the next write creates a new one from the state in memory, which includes these entries.
func (j *Journal) Write(entries ...Entry) error {
	return j.WriteCollected(func() []Entry { return entries })
}

// Promise is like Write, but skips promises that are already durable.
func (j *Journal) Promise(entries []Entry) error {
	return j.WriteCollected(func() (fresh []Entry) {
		for _, e := range entries {
			if st, known := j.state[e.Key]; !known || uint64(st.Promise) < e.value || j.failed != nil {
				fresh = append(fresh, e)
			}
		}
		return fresh
	})
}

// WriteCollected is like Write, but calls collect under the journal's lock to get the entries.
func (j *Journal) WriteCollected(collect func() []Entry) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.shut {
		return fmt.Errorf("journal: %w", vtop.ErrClosed)
	}
	entries := collect()
	if len(entries) == 0 {
		return nil
	}
	for _, e := range entries {
		j.apply(e)
	}
	if j.inMemory {
		return nil
	}
	if j.failed != nil || j.size > 2*j.live+slack {
		return diskError(j.rewrite())
	}
	err := j.appendSynced(entries)
	if err != nil {
		j.giveUp(err)
	}
	return diskError(err)
}

func (j *Journal) appendSynced(entries []Entry) error {
	frames := appendFrames(nil, uint64(j.synced), entries)
	j.zeroAhead(int64(len(frames)))
	if _, err := j.file.WriteAt(frames, j.size); err != nil {
		return err
	}
	j.size += int64(len(frames))
	if err := j.file.SyncData(); err != nil {
		return err
	}
	j.synced = j.size
	// This empty frame records that the previous frame was synced, so that later corruption of it is not mistaken for
	// a torn write. It needs no sync of its own.
	note := appendFrames(nil, uint64(j.synced), nil)
	if _, err := j.file.WriteAt(note, j.size); err != nil {
		j.giveUp(err)
		return nil
	}
	j.size += int64(len(note))
	return nil
}

// zeroAhead preallocates more space when half of it is about to be used. It ignores errors such as a full disk,
// because frames still fit for a while.
func (j *Journal) zeroAhead(next int64) {
	if j.size+next <= j.ahead-ahead/2 {
		return
	}
	from := max(j.ahead, j.size)
	if _, err := j.file.WriteAt(make([]byte, ahead), from); err == nil {
		j.ahead = from + ahead
	}
}

// giveUp abandons the file, because a file must not be synced again after a failure.
func (j *Journal) giveUp(err error) {
	j.log.Error("journal write failed; the next write will create a new file", "error", err)
	j.failed = err
	_ = j.closeFile()
}

// rewrite atomically replaces the journal with a new file that holds the current state.
func (j *Journal) rewrite() error {
	entries := make([]Entry, 0, 3*len(j.state))
	for key, st := range j.state {
		if st.Promise != vtop.NoEpoch {
			entries = append(entries, key.Promise(st.Promise))
		}
		if st.Marked {
			entries = append(entries, key.Mark(st.Mark))
		}
		if st.Epochs.Records > 0 {
			entries = append(entries, key.Epochs(st.Epochs))
		}
		if st.Raised > 0 {
			entries = append(entries, key.Raise(st.Raised))
		}
		if st.Lost {
			entries = append(entries, key.Lost())
		}
		if st.Sealed > 0 {
			entries = append(entries, key.Sealed(st.Sealed))
		}
	}
	frames := appendFrames(nil, 0, entries)
	size := int64(headerSize + len(frames))
	data := append(encodeHeader(j.id, uint64(size)), frames...)
	_ = j.closeFile()
	j.failed = vfs.WriteFileAtomic(j.fs, j.path, append(data, make([]byte, ahead)...))
	if j.failed == nil {
		j.file, j.failed = j.fs.OpenRW(j.path)
	}
	if j.failed != nil {
		return j.failed
	}
	j.size, j.synced, j.live, j.ahead = size, size, size, size+ahead
	return nil
}

// Close rewrites the journal if anything was appended, so that all of it is in the base section.
func (j *Journal) Close() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	var err error
	if j.failed != nil || j.size > j.live {
		err = j.rewrite()
	}
	j.shut = true
	return errors.Join(err, j.closeFile())
}

func (j *Journal) closeFile() (err error) {
	if j.file != nil {
		err, j.file = j.file.Close(), nil
	}
	return err
}
