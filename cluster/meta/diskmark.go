package meta

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/vtop-log/vtop/storage/vfs"
)

// Marks are small files in the state directory. With them a node remembers over restarts what it found out about
// its disk.
const (
	// copiedFile: this data directory is a copy. The text is the address of the original, which was in use.
	// Without the mark, the copy would take over when the original restarts.
	copiedFile = "disk-copied"
	// restoredFile: this disk is an old copy. The text is the reason. The mark is removed after the cluster has
	// registered that the replicas are lost.
	restoredFile = "disk-restored"

	maxMark = 4096
)

func (m *Meta) markPath(name string) string { return filepath.Join(m.cfg.StateDir, name) }

func (m *Meta) readMark(name string) (text string, exists bool, err error) {
	raw, err := vfs.ReadFile(m.cfg.FS, m.markPath(name), maxMark)
	if errors.Is(err, fs.ErrNotExist) {
		return "", false, nil
	}
	return strings.TrimSpace(string(raw)), true, err
}

func writeMark(fsys vfs.FS, stateDir, name, text string) error {
	if err := vfs.MkdirAllSync(fsys, stateDir); err != nil {
		return err
	}
	return vfs.WriteFileAtomic(fsys, filepath.Join(stateDir, name), []byte(text+"\n"))
}

// MarkRestored makes the next start of the node treat its disk as an old copy.
func MarkRestored(fsys vfs.FS, stateDir, reason string) error {
	return writeMark(fsys, stateDir, restoredFile, reason)
}

// noteRestored marks the disk as an old copy.
func (m *Meta) noteRestored(reason string) error {
	if m.isRestored() {
		return nil
	}
	m.log.Error("this disk is an old copy: the node will join as a new Raft server, and its replicas will be rebuilt",
		"reason", reason)
	m.restored.Store(&reason)
	return MarkRestored(m.cfg.FS, m.cfg.StateDir, reason)
}

// readRestored checks whether an earlier start or an operator has marked the disk as an old copy.
func (m *Meta) readRestored() error {
	reason, marked, err := m.readMark(restoredFile)
	if marked {
		m.restored.Store(&reason)
	}
	return err
}

func (m *Meta) isRestored() bool { return m.restored.Load() != nil }

// settleRestored removes the mark, because the cluster now knows that the replicas are lost.
func (m *Meta) settleRestored() {
	if !m.isRestored() {
		return
	}
	path := m.markPath(restoredFile)
	if err := errors.Join(m.cfg.FS.Remove(path), m.cfg.FS.SyncDir(m.cfg.StateDir)); err != nil {
		m.log.Warn("failed to remove a mark: the next start will rebuild all replicas again", "file", path, "error", err)
	}
}
