package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/asidenote"
	"github.com/vtop-log/vtop/internal/base/remains"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
)

// KeepPrefix turns a lost or quarantined replica into a healthy one that has its valid prefix, under the same id. It is
// the exception in I10, so the metadata must show that the range needs no record from the offset need on. The files
// with other records are set aside first.
//
// The replica counts as lost until the last write, and each step leaves it the same prefix. So the call can be repeated
// after a disk error or a crash. The error is vtop.ErrReplicaLost if the prefix ends below need; no record was changed
// then.
func (s *Store) KeepPrefix(ctx context.Context, ask remains.Ask, need vtop.Offset) (*Log, error) {
	s.createMu.Lock()
	defer s.createMu.Unlock()
	if s.table.isClosed() {
		return nil, vtop.ErrClosed
	}
	m, err := s.newPrefixSearch(ctx, ask)
	if err == nil {
		err = m.measureOnDisk()
	}
	if err == nil && m.End < need {
		err = fmt.Errorf("%w: its valid records end at offset %d, below %d", vtop.ErrReplicaLost, m.End, need)
	}
	for _, step := range []func() error{m.stop, m.copyTail, m.setAsideRest, m.detach, m.removeRest, m.cutTail, m.commit} {
		if err == nil {
			err = step()
		}
	}
	if errors.Is(err, vtop.ErrReplicaLost) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("%w: keep the valid records of replica %d: %w", vtop.ErrStorage, ask.Replica, err)
	}
	l := s.newLog(ask.Range, ask.Replica)
	l.inherited = m.old == nil || m.old.inherited
	l.open(trustNothing)
	s.table.set(ask.Range, l)
	l.log.Warn("the lost replica continues with its valid records", "end", m.End, "had_up_to", m.Reached)
	return l, nil
}

// measureOnDisk is measure without trust in the page cache, because the prefix will count as synced (E10).
func (m *prefixSearch) measureOnDisk() error {
	if err := m.fs.SyncDir(m.dir); err != nil {
		return err
	}
	files, err := m.fs.ReadDir(m.dir)
	for _, file := range files {
		base, isLog := layout.ParseFileName(file, layout.Log)
		if err == nil && isLog && !slices.Contains(files, layout.FileName(base, layout.Manifest)) {
			err = m.readBack(base)
		}
	}
	if err != nil {
		return err
	}
	return m.measure()
}

func (d *replicaDir) readBack(base vtop.Offset) error {
	f, err := d.fs.OpenRW(d.path(base, layout.Log))
	if err != nil {
		return err
	}
	f, err = vfs.ReadBack(d.fs, f, 0)
	return errors.Join(err, f.Close())
}

func (m *prefixSearch) key() journal.Key { return journal.Key{Range: m.rng, ReplicaID: m.ask.Replica} }

// stop ends the old log, and makes sure that a start after a crash does not use the half-changed files.
func (m *prefixSearch) stop() error {
	if m.old != nil {
		m.old.mu.Lock()
		if m.old.state != StateLost {
			m.old.loseLocked("a recovery is cutting its log")
		}
		m.old.mu.Unlock()
		if err := m.old.shutDown(); err != nil {
			return err
		}
	}
	return m.store.journal.Write(m.key().Lost())
}

// rest lists the files of the segments from the tail on, and of stray ones, the newest first.
func (m *prefixSearch) rest() (files []string, err error) {
	names, err := m.fs.ReadDir(m.dir)
	for _, file := range slices.Backward(names) {
		name, ok := manifest.ParseName(file, filepath.Ext(file))
		isWhole := len(m.whole) > 0 && m.whole.at(name.Base).base == name.Base
		if ok && name.Base >= m.meta.base && !isWhole && file != layout.FileName(m.tail, layout.Producers) {
			files = append(files, file)
		}
	}
	return files, err
}

// setAsideRest links the files with bytes beyond the prefix into a new directory in aside/.
func (m *prefixSearch) setAsideRest() error {
	files, err := m.rest()
	files = slices.DeleteFunc(files, func(file string) bool {
		return filepath.Ext(file) != layout.Log && filepath.Ext(file) != layout.Manifest ||
			file == layout.FileName(m.tail, layout.Log) && !m.surplus
	})
	if err != nil || !slices.ContainsFunc(files, func(file string) bool { return filepath.Ext(file) == layout.Log }) {
		return err
	}
	to := m.store.newDir(m.rng)
	if err := errors.Join(m.fs.RemoveAll(to.dir), m.fs.MkdirAll(to.dir)); err != nil {
		return err
	}
	for _, file := range files {
		if err := linkOrCopy(m.fs, filepath.Join(m.dir, file), filepath.Join(to.dir, file)); err != nil {
			return err
		}
	}
	if err := to.writeMeta(m.meta); err != nil { // this also syncs the directory
		return err
	}
	cause := fmt.Sprintf("replica %d was replaced by its valid records, which end at offset %d", m.ask.Replica, m.End)
	return m.store.moveAside(filepath.Base(to.dir), asidenote.Note{Cause: cause, Automatic: true, Inherited: true})
}

func linkOrCopy(fsys vfs.FS, from, to string) error {
	if fsys.Link(from, to) == nil {
		return nil
	}
	f, size, err := vfs.OpenSized(fsys, from)
	if err != nil {
		return err
	}
	defer f.Close()
	return vfs.CopyAtomic(fsys, to, f, size)
}

// detach gives the replica a new tag, so that replay brings back no record beyond the prefix (I2). It also writes what
// recovery needs and the directory may lack.
func (m *prefixSearch) detach() error {
	for at, state := range m.snapshots {
		if err := m.writeSnapshot(at, state); err != nil {
			return err
		}
	}
	m.meta.tag = newTag()
	return errors.Join(m.remove(filepath.Join(m.dir, layout.CheckpointFile)), m.writeMeta(m.meta))
}

// removeRest removes the segments after the tail. It syncs each removal, so that a crash cannot leave a gap.
func (m *prefixSearch) removeRest() error {
	return m.removeFiles(func(name manifest.Name) bool { return name != manifest.Name{Base: m.tail} })
}

func (m *prefixSearch) removeFiles(match func(manifest.Name) bool) error {
	files, err := m.rest()
	for _, file := range files {
		name, _ := manifest.ParseName(file, filepath.Ext(file))
		if err == nil && match(name) && file != layout.FileName(m.tail, layout.Log) {
			err = errors.Join(m.remove(filepath.Join(m.dir, file)), m.fs.SyncDir(m.dir))
		}
	}
	return err
}

// tailCopy is the name of the tail's replacement. Recovery removes it after a crash.
func (m *prefixSearch) tailCopy() string { return m.path(m.tail, layout.Log) + vfs.TempSuffix }

// copyTail prepares a tail that ends with the prefix. The file itself must not change, because it has other links if it
// was sealed or set aside. This is the step that needs space, so it runs before a retry would set anything aside again.
func (m *prefixSearch) copyTail() error {
	if err := m.remove(m.tailCopy()); err != nil {
		return err
	}
	_, err := m.fs.Stat(m.path(m.tail, layout.Manifest))
	if sealed := !errors.Is(err, fs.ErrNotExist); !sealed && !m.surplus && len(m.patches) == 0 {
		return nil
	}
	f, err := m.fs.Open(m.path(m.tail, layout.Log))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	return vfs.CopyAtomic(m.fs, m.tailCopy(), patchedFile{f, m.patches, m.size}, m.size)
}

// cutTail replaces the tail with its copy, if it needed one, and unseals it.
func (m *prefixSearch) cutTail() error {
	err := m.fs.Rename(m.tailCopy(), m.path(m.tail, layout.Log))
	if err == nil {
		err = m.fs.SyncDir(m.dir)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return m.removeFiles(func(manifest.Name) bool { return true })
}

// commit replaces the replica's entries in the promise journal with one write. Only the promise stays (I6).
func (m *prefixSearch) commit() error {
	s, key := m.store, m.key()
	entries := []journal.Entry{key.Forget(), key.Mark(m.End)}
	if promised, _ := s.promisesOf(m.rng, key.ReplicaID); promised != vtop.NoEpoch {
		entries = append(entries, key.Promise(promised))
	}
	if sealed := len(m.whole) - len(m.whole.unsealed()); sealed > 0 {
		entries = append(entries, key.Sealed(m.whole[sealed-1].end))
	}
	if err := s.journal.Write(entries...); err != nil {
		return err
	}
	s.table.dropMissing(func(k journal.Key) bool { return k == key })
	return nil
}
