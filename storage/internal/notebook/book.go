// Package notebook keeps the notes about the directories in store/aside.
package notebook

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync"

	"github.com/vtop-log/vtop/internal/base/asidenote"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/wait"
)

// maxBytes limits the file of a note.
const maxBytes = 64 << 10

// Book has the notes of one store. It remembers those that this process has written, because a full disk or a low
// feature level can keep them from the disk. Names are relative to store/aside. It is safe for concurrent use, but one
// name must have one writer at a time.
type Book struct {
	fs      vfs.FS
	dir     string
	level   func() uint32
	written wait.Signal

	mu    sync.Mutex
	notes map[string]remembered
}

type remembered struct {
	asidenote.Note
	// saved is true if the file has all of the note.
	saved bool
}

// New does no I/O. level returns the feature level that the store has recorded.
func New(fsys vfs.FS, dir string, level func() uint32) *Book {
	return &Book{fs: fsys, dir: dir, level: level, written: wait.NewSignal(), notes: map[string]remembered{}}
}

func (b *Book) path(name string) string { return filepath.Join(b.dir, name+layout.Why) }

// Write durably replaces a note. After an error, the note holds until the process ends, or until Save succeeds.
func (b *Book) Write(name string, n asidenote.Note) (err error) {
	complete := feature.Enabled(feature.AsideNotes, b.level())
	if complete {
		err = vfs.WriteFileAtomic(b.fs, b.path(name), n.Encode())
	} else if filepath.Base(name) == name { // earlier releases have no notes in folders
		err = vfs.WriteFileAtomic(b.fs, b.path(name), asidenote.Note{Cause: n.Cause}.Encode())
	}
	b.mu.Lock()
	b.notes[name] = remembered{n, complete && err == nil}
	b.mu.Unlock()
	b.written.Send()
	return err
}

// Written is sent after each Write.
func (b *Book) Written() wait.Signal { return b.written }

// Save writes a note that only this process knows, if the feature level allows it by now.
func (b *Book) Save(name string) error {
	n, ok := b.remembered(name)
	if !ok || n.saved || !feature.Enabled(feature.AsideNotes, b.level()) {
		return nil
	}
	if err := vfs.WriteFileAtomic(b.fs, b.path(name), n.Encode()); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.notes[name] = remembered{n.Note, true}
	return nil
}

func (b *Book) remembered(name string) (remembered, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	n, ok := b.notes[name]
	return n, ok
}

// Read returns a note. It is empty if the directory has none.
func (b *Book) Read(name string) (asidenote.Note, error) {
	if n, ok := b.remembered(name); ok {
		return n.Note, nil
	}
	data, err := vfs.ReadFile(b.fs, b.path(name), maxBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return asidenote.Note{}, nil
	}
	return asidenote.Decode(data), err
}

// Remove removes a note, if it exists.
func (b *Book) Remove(name string) error {
	b.mu.Lock()
	delete(b.notes, name)
	b.mu.Unlock()
	return vfs.RemoveIfExists(b.fs, b.path(name))
}
