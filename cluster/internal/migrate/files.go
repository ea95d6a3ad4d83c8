package migrate

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// The names and layouts of both formats are repeated in this package, because a migration must write what feature
// level 1 reads, whatever later levels change.
const (
	storeDir, raftDir, metaDir = "store", "raft", "meta"

	writesStateFile, writesStateMagic = "writes.state", "vtopwjrn"
	writeJournalBytes                 = 16 << 20

	replicaMagic = "vtoprepl"
	// replicaBytes is the payload of the file replica in format 1. Format 2 appends a tag.
	replicaBytes, tagBytes = 52, 8

	peersFile, clusterFile = "peers.json", "cluster.json"
	// setAsideFile in raftDir and restoredFile in metaDir both mean that the disk is an old copy.
	setAsideFile, restoredFile = "set-aside", "disk-restored"
)

// IsFormat1 reports whether the directory has format 1, or a migration that is not finished. It only reads, and the
// node may be running.
//
// A missing writes.state is not proof, because a directory of format 2 that has lost this file may have lost records
// (I10). The files of the replicas decide, or raft.db if there is no replica.
func (d Dir) IsFormat1() (bool, error) {
	if d.committed() {
		return true, nil
	}
	if _, err := d.FS.Stat(d.path(storeDir, writesStateFile)); !errors.Is(err, fs.ErrNotExist) {
		return false, nil // the store reports any other error
	}
	if _, err := d.FS.Stat(d.path(storeDir, layout.IdentityFile)); err != nil {
		return false, nil
	}
	files, err := d.replicaFiles()
	if err != nil {
		return false, err
	}
	found := false
	for _, name := range files {
		payload, _ := d.readReplica(name) // a file that can't be read proves nothing
		if len(payload) > replicaBytes {
			return false, nil
		}
		found = found || len(payload) == replicaBytes
	}
	if found {
		return true, nil
	}
	metadata, err := d.readRaft()
	if errors.Is(err, errBadRaft) {
		return false, nil
	}
	return err == nil && metadata.exists, err
}

// files lists every file that may need a new version. The list is the same until the migration is finished.
func (d Dir) files() ([]string, error) {
	files, err := d.replicaFiles()
	if err != nil {
		return nil, err
	}
	snapshots, err := d.subdirs(raftDir, snapshotsDir)
	for _, dir := range snapshots {
		files = append(files, filepath.Join(dir, snapshotMetaFile), filepath.Join(dir, snapshotStateFile))
	}
	return append(files, d.path(raftDir, raftDBFile), d.path(metaDir, peersFile), d.path(metaDir, restoredFile),
		d.path(storeDir, writesStateFile)), err
}

// replicaFiles includes the staging directories, where the file commits an adoption.
func (d Dir) replicaFiles() (files []string, err error) {
	for _, parent := range []string{layout.RangesDir, layout.StagingDir} {
		dirs, err := d.subdirs(storeDir, parent)
		if err != nil {
			return nil, err
		}
		for _, dir := range dirs {
			files = append(files, filepath.Join(dir, layout.ReplicaFile))
		}
	}
	return files, nil
}

// subdirs lists the directories in a directory, if that exists. It omits temporary ones.
func (d Dir) subdirs(elem ...string) (dirs []string, err error) {
	parent := d.path(elem...)
	names, err := d.FS.ReadDir(parent)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, name := range names {
		info, err := d.FS.Stat(filepath.Join(parent, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if info.IsDir && !strings.HasSuffix(name, vfs.TempSuffix) {
			dirs = append(dirs, filepath.Join(parent, name))
		}
	}
	return dirs, nil
}

// read returns nil for a file that does not exist. It reads nothing of a file that is longer than limit.
func (d Dir) read(name string, limit int64) ([]byte, error) {
	info, err := d.FS.Stat(name)
	if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size > limit {
		return nil, nil
	}
	return vfs.ReadFile(d.FS, name, limit)
}

// readReplica returns the payload of a file replica, or nil if the file is missing or damaged. The store decides what
// happens to such a replica.
func (d Dir) readReplica(name string) ([]byte, error) {
	data, err := d.read(name, codec.MaxFile)
	payload, _ := codec.Decode(replicaMagic, data)
	return payload, err
}

// convert returns the new version of one of the files, or nil if it stays as it is.
func (d Dir) convert(name string, metadata *raftState) ([]byte, error) {
	switch filepath.Base(name) {
	case layout.ReplicaFile:
		payload, err := d.readReplica(name)
		if err != nil || len(payload) != replicaBytes {
			return nil, err
		}
		// Any tag will do, because the write journal is empty.
		return codec.Encode(replicaMagic, append(payload, make([]byte, tagBytes)...)), nil
	case writesStateFile: // two salts of zeros: neither file of the write journal is in use
		return codec.Encode(writesStateMagic, binary.BigEndian.AppendUint64(make([]byte, 16), writeJournalBytes)), nil
	case peersFile:
		return d.convertPeers()
	case restoredFile:
		return d.read(d.path(raftDir, setAsideFile), codec.MaxFile)
	case raftDBFile:
		return d.encodeRaftDB(metadata)
	case snapshotMetaFile, snapshotStateFile:
		return metadata.convertSnapshot(name)
	}
	return nil, fmt.Errorf("no rule for a file named %q", filepath.Base(name))
}

// convertPeers raises the version: version 2 has only added fields. A file that can't be parsed has only lost hints.
func (d Dir) convertPeers() ([]byte, error) {
	data, err := d.read(d.path(metaDir, peersFile), codec.MaxFile)
	var book struct {
		Version int             `json:"version"`
		Peers   json.RawMessage `json:"peers"`
	}
	if err != nil || json.Unmarshal(data, &book) != nil || book.Version != 1 {
		return nil, err
	}
	book.Version = 2
	data, err = json.MarshalIndent(book, "", "  ")
	return append(data, '\n'), err
}
