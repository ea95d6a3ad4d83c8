package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/vtop-log/vtop/cluster/internal/migrate"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// Rehearsal reads the data directory of any release as this build would. It writes nothing there, and the node may be
// running.
type Rehearsal struct {
	// Migrates is true for a directory of data format 1.
	Migrates bool
	// Renamed has the new names of the topics that the migration renames. Replay sets it.
	Renamed map[string]string
	dir     migrate.Dir
}

// NewRehearsal finds out the format of a data directory. The caller must call Close.
func NewRehearsal(dataDir string) (*Rehearsal, error) {
	if err := meta.FindNewer(filepath.Join(dataDir, "raft"), stateDir(dataDir)); err != nil {
		return nil, err
	}
	scratch, err := os.MkdirTemp("", "vtop-rehearsal-")
	if err != nil {
		return nil, err
	}
	r := &Rehearsal{dir: migrate.Dir{FS: vfs.OS(), Path: dataDir, Scratch: filepath.Join(scratch, "raft")}}
	if r.Migrates, err = r.dir.IsFormat1(); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// Close deletes the temporary files.
func (r *Rehearsal) Close() error { return os.RemoveAll(filepath.Dir(r.dir.Scratch)) }

// CheckFiles decodes the files of the store, except those that a migration writes.
func (r *Rehearsal) CheckFiles() ([]storage.FileCount, error) {
	var migrated []string
	if r.Migrates {
		migrated = []string{layout.ReplicaFile, writejournal.StateFile}
	}
	return storage.CheckFiles(r.dir.FS, filepath.Join(r.dir.Path, "store"), migrated...)
}

// Replay applies the Raft log up to an index. For format 1, it also converts the result.
func (r *Rehearsal) Replay(until uint64) (*meta.Replay, error) {
	raftDir := filepath.Join(r.dir.Path, "raft")
	if !r.Migrates {
		return meta.ReplayLog(raftDir, until)
	}
	old, err := r.dir.Replay(until)
	if err != nil {
		return nil, err
	}
	if old.ServerID == "" {
		return nil, fmt.Errorf("%s has no Raft log: the node has lost its metadata, or has never run", raftDir)
	}
	r.Renamed = old.Changes.Renamed
	return &meta.Replay{Node: meta.NodeOfServer(old.ServerID), State: old.State, Hash: old.Hash}, nil
}

// Running reports whether a vtopd has the directory open.
func (r *Rehearsal) Running() bool { return meta.InUse(filepath.Join(r.dir.Path, "raft")) }
