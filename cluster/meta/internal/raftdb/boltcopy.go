package raftdb

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// copyAttempts limits the attempts to copy the Raft files of a running node.
const copyAttempts = 20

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
// Appending to the log replaces only the last page on each level of the tree, so those are read first. If the writer
// is faster, a page fails its check, and the caller must try again.
func copyLiveBolt(from, to string) (err error) {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, target.Close()) }()
	b := &boltFile{file: teeAt{source, target}, pageSize: os.Getpagesize(), seen: map[uint64]bool{}}
	return Guard(func() error {
		root, err := b.metas()
		if err != nil {
			return err
		}
		return errors.Join(b.bucket(root), target.Truncate(int64(b.pages)*int64(b.pageSize)))
	})
}

// teeAt writes everything that is read from one file to the same position of another.
type teeAt struct{ from, to *os.File }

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
