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

func (ad *admission) markPath(name string) string { return filepath.Join(ad.cfg.StateDir, name) }

func (ad *admission) readMark(name string) (text string, exists bool, err error) {
	raw, err := vfs.ReadFile(ad.cfg.FS, ad.markPath(name), maxMark)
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
func (ad *admission) noteRestored(reason string) error {
	if ad.isRestored() {
		return nil
	}
	ad.log.Error("this disk is an old copy: the node will join as a new Raft server, and its replicas will be rebuilt",
		"reason", reason)
	ad.restored.Store(&reason)
	return MarkRestored(ad.cfg.FS, ad.cfg.StateDir, reason)
}

// readRestored checks whether an earlier start or an operator has marked the disk as an old copy.
func (ad *admission) readRestored() error {
	reason, marked, err := ad.readMark(restoredFile)
	if marked {
		ad.restored.Store(&reason)
	}
	return err
}

func (ad *admission) isRestored() bool { return ad.restored.Load() != nil }

// replicasLost returns why this node's replicas may have lost records, or "".
func (ad *admission) replicasLost() string {
	if reason := ad.restored.Load(); reason != nil {
		return "the disk is an old copy: " + *reason
	}
	return ""
}

// clearRestored removes the mark, because the cluster now knows that the replicas are lost.
func (ad *admission) clearRestored() {
	if !ad.isRestored() {
		return
	}
	path := ad.markPath(restoredFile)
	if err := errors.Join(ad.cfg.FS.Remove(path), ad.cfg.FS.SyncDir(ad.cfg.StateDir)); err != nil {
		ad.log.Warn("failed to remove a mark: the next start will rebuild all replicas again", "file", path, "error", err)
	}
}
