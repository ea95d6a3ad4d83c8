package storage

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// Recovery would take a file of a newer build for damage, so the store looks for such files first. A newer build
// records its level in the identity before it writes one, so this finds only files that were moved by hand.

// newerPatience is how long a lazy start waits for the search, which must not delay a large node or wait for one slow
// replica. After that, recovery searches each replica by itself, and fails only that one.
const newerPatience = 500 * time.Millisecond

// searchNewer is findNewer at the start of the store.
func (u *startup) searchNewer() error {
	s := u.store
	ctx, cancel := context.WithCancel(s.stopped)
	defer cancel()
	var impatient <-chan time.Time
	if s.opt.OpenLazily {
		impatient = time.After(newerPatience)
	}
	if err := findNewerJournal(s.fs, s.dir, u.id); err != nil {
		return err
	}
	found := make(chan error, 1)
	s.background.Go(func() { found <- findNewerReplica(ctx, s.fs, s.dir) })
	select {
	case err := <-found:
		return err
	case <-impatient:
		s.unsearched = true
		return nil
	}
}

// findNewer returns ErrBadDirectory if a file is intact and needs a newer build. Recovery handles other errors.
func findNewer(fsys vfs.FS, dir string, id Identity) error {
	if err := findNewerJournal(fsys, dir, id); err != nil {
		return err
	}
	return findNewerReplica(context.Background(), fsys, dir)
}

func findNewerJournal(fsys vfs.FS, dir string, id Identity) error {
	if _, err := journal.Read(fsys, dir, id.Storage, hclog.NewNullLogger()); errors.Is(err, feature.ErrNewer) {
		return refuseNewer(filepath.Join(dir, journal.FileName), err)
	}
	if err := writejournal.CheckState(fsys, dir); errors.Is(err, feature.ErrNewer) {
		return refuseNewer(filepath.Join(dir, writejournal.StateFile), err)
	}
	return nil
}

func findNewerReplica(ctx context.Context, fsys vfs.FS, dir string) error {
	return eachReplicaDir(fsys, dir, func(dir string) error {
		if ctx.Err() != nil {
			return nil
		}
		return findNewerFile(fsys, dir)
	})
}

// findNewerFile searches the directory of one replica or staging area.
func findNewerFile(fsys vfs.FS, dir string) error {
	names, _ := fsys.ReadDir(dir)
	for _, name := range names {
		path := filepath.Join(dir, name)
		if kind, versioned := fileKinds[kindOf(path)]; versioned && !hasFirstVersion(fsys, path) {
			if err := kind.read(fsys, path); errors.Is(err, feature.ErrNewer) {
				return refuseNewer(path, err)
			}
		}
	}
	return nil
}

// hasFirstVersion reads only the header, which is enough for most files.
func hasFirstVersion(fsys vfs.FS, path string) bool {
	f, err := fsys.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	var version [4]byte
	_, err = f.ReadAt(version[:], 8)
	return err == nil && binary.BigEndian.Uint32(version[:]) == codec.Version
}

func refuseNewer(path string, err error) error {
	if newer, ok := errors.AsType[*feature.NewerError](err); ok {
		err = newer
	}
	return fmt.Errorf("%w: %s %w; %s", ErrBadDirectory, path, err, feature.NewerAdvice)
}
