package storage

import (
	"path/filepath"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/internal/notebook"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// The store only adds to aside/. It cannot know when the files may go, because that depends on the other nodes.

// Aside returns the file system and the directory of the store, and the notes about what it has set aside.
func (s *Store) Aside() (fsys vfs.FS, dir string, notes *notebook.Book) {
	return s.fs, s.dir, s.notes
}

// ReplicaIn returns the range and the id of the replica whose files are in a directory. The directory may have
// data format 1, because the migration leaves aside/ as it is.
func (s *Store) ReplicaIn(dir string) (vtop.Range, vtop.ReplicaID, error) {
	const format1Bytes, tagBytes = 52, 8
	data, err := vfs.ReadFile(s.fs, filepath.Join(dir, layout.ReplicaFile), codec.MaxFile)
	if err != nil {
		return vtop.Range{}, 0, err
	}
	if payload, err := codec.Decode(magicReplica, data); err == nil && len(payload) == format1Bytes {
		data = codec.Encode(magicReplica, append(payload, make([]byte, tagBytes)...))
	}
	meta, err := decodeReplicaMeta(data)
	return meta.rng, meta.replicaID, err
}
