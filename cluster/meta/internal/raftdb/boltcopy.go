package raftdb

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// copyAttempts limits the attempts to copy the Raft files of a running node.
	copyAttempts = 20
	// pinAttempts limits the attempts to read a few pages between two commits.
	pinAttempts = 200
)

// CopyLive copies the files of a Raft server that may be running.
func CopyLive(from, to string) error {
	for attempt := 1; ; attempt++ {
		if err := copyRaftFiles(from, to); err == nil || attempt == copyAttempts {
			return err
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// copyRaftFiles copies the log first. Raft trims the log only after a snapshot, so the two leave no gap.
func copyRaftFiles(from, to string) error {
	if err := copyLiveBolt(filepath.Join(from, FileName), filepath.Join(to, FileName)); err != nil {
		return fmt.Errorf("%s: %w", FileName, err)
	}
	from, to = filepath.Join(from, SnapshotsName), filepath.Join(to, SnapshotsName)
	if err := os.RemoveAll(to); err != nil {
		return err
	}
	return os.CopyFS(to, os.DirFS(from))
}

// copyLiveBolt copies the pages in use of a bbolt file that another process may be writing. That process holds the
// file's lock, so bbolt cannot open it.
//
// A transaction never changes a page that the previous one uses, but later ones reuse the pages that it has replaced.
// Appending to the log replaces only the last page on each level of the tree. A later version of such a page passes
// every check, so those are read first, between two commits. Another page is replaced when the log is trimmed. If it
// is reused before it is read, its keys are above what its parent allows, and the caller must try again.
func copyLiveBolt(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	return copyPages(source, to)
}

func copyPages(source io.ReaderAt, to string) (err error) {
	pinned, err := pinLastPages(source)
	for attempt := 1; err != nil && attempt < pinAttempts; attempt++ {
		pinned, err = pinLastPages(source)
	}
	if err != nil {
		return err
	}
	target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, target.Close()) }()
	b := newBoltFile(teeAt{pinned, target})
	if err := Guard(b.check); err != nil {
		return err
	}
	return target.Truncate(int64(b.pages) * int64(b.pageSize))
}

// pinLastPages reads the meta pages and the last page on each level. It fails if the writer has committed meanwhile.
func pinLastPages(source io.ReaderAt) (*pinnedAt, error) {
	pinned := &pinnedAt{file: source, reads: map[extent][]byte{}, adding: true}
	before, after := newBoltFile(pinned), newBoltFile(source)
	before.onlyLast = true
	if err := Guard(before.check); err != nil {
		return nil, err
	}
	if _, err := after.metas(); err != nil {
		return nil, err
	}
	if after.transaction != before.transaction {
		return nil, errors.New("the node writes faster than its log can be read; try again, or stop it")
	}
	pinned.adding = false
	return pinned, nil
}

// pinnedAt repeats what it has read while adding was set, whatever the file has there now.
type pinnedAt struct {
	file   io.ReaderAt
	reads  map[extent][]byte
	adding bool
}

type extent struct {
	offset int64
	length int
}

// ReadAt implements io.ReaderAt.
func (p *pinnedAt) ReadAt(b []byte, off int64) (int, error) {
	if read, ok := p.reads[extent{off, len(b)}]; ok {
		return copy(b, read), nil
	}
	n, err := p.file.ReadAt(b, off)
	if err == nil && p.adding {
		p.reads[extent{off, len(b)}] = slices.Clone(b)
	}
	return n, err
}

// teeAt writes everything that is read from one file to the same position of another.
type teeAt struct {
	from io.ReaderAt
	to   io.WriterAt
}

// ReadAt implements io.ReaderAt.
func (t teeAt) ReadAt(b []byte, off int64) (int, error) {
	n, err := t.from.ReadAt(b, off)
	if err != nil {
		return n, err
	}
	return t.to.WriteAt(b, off)
}

// InUse reports whether a process has the Raft log in raftDir open. A node that starts meanwhile waits for the lock.
func InUse(raftDir string) bool {
	f, err := os.Open(filepath.Join(raftDir, FileName))
	if err != nil {
		return false
	}
	defer f.Close()
	return errors.Is(unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB), unix.EWOULDBLOCK)
}
