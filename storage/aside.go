package storage

import (
	"path/filepath"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/asidenote"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/internal/notebook"
	"github.com/vtop-log/vtop/storage/internal/salvage"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// The store only adds to aside/. It cannot know when the files may go, because that depends on the other nodes.

// Aside returns the file system and the directory of the store, and the notes about what it has set aside.
func (in storeInside) Aside() (fsys vfs.FS, dir string, notes *notebook.Book) {
	return in.store.fs, in.store.dir, in.store.notes
}

// ReplicaIn returns the range and the id of the replica whose files are in a directory. The directory may have
// data format 1, because the migration leaves aside/ as it is.
func (in storeInside) ReplicaIn(dir string) (vtop.Range, vtop.ReplicaID, error) {
	const format1Bytes, tagBytes = 52, 8
	data, err := vfs.ReadFile(in.store.fs, filepath.Join(dir, layout.ReplicaFile), codec.MaxFile)
	if err != nil {
		return vtop.Range{}, 0, err
	}
	if payload, err := codec.Decode(magicReplica, data); err == nil && len(payload) == format1Bytes {
		data = codec.Encode(magicReplica, append(payload, make([]byte, tagBytes)...))
	}
	meta, err := decodeReplicaMeta(data)
	return meta.rng, meta.replicaID, err
}

// moveReplicaAside moves the directory of a range to aside/.
func (s *Store) moveReplicaAside(r vtop.Range, cause string) error {
	note := asidenote.Note{Cause: cause, Automatic: true, Inherited: true}
	if l := s.Get(r); l != nil {
		note.Inherited = l.inherited
		if info := l.Info(); info.State == StateQuarantined {
			note.Kept = "the replica was quarantined: " + info.Reason
		}
	}
	return s.moveAside(layout.DirName(r), note)
}

// moveAside moves a directory from ranges/ to aside/, and writes its note first.
func (s *Store) moveAside(name string, note asidenote.Note) error {
	to, err := vfs.FreeName(s.fs, filepath.Join(s.dir, layout.AsideDir), strings.TrimPrefix(name, newPrefix))
	if err != nil {
		return err
	}
	s.log.Info("setting a replica directory aside", "directory", name, "to", to, "reason", note.Cause)
	if err := s.notes.Write(filepath.Base(to), note); err != nil {
		s.log.Warn("failed to record why the directory was set aside", "error", err)
	}
	return s.move(filepath.Join(s.dir, layout.RangesDir, name), to)
}

// noteSalvaged writes the note for the blocks of the write journal that a range's segments cannot take.
func (s *Store) noteSalvaged(r vtop.Range) {
	note := asidenote.Note{Cause: "the latest records of a lost replica", Automatic: true, Inherited: true}
	if err := s.notes.Write(salvage.Name(r), note); err != nil {
		s.log.Warn("failed to record why the records were set aside", "error", err)
	}
}
