package storage

import (
	"cmp"
	"path/filepath"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/producers"
	"github.com/vtop-log/vtop/storage/vfs"
)

// fileKind is one kind of versioned file in the directory of a replica or a staging area.
type fileKind struct {
	// decode parses the file without comparing it with other files.
	decode func(data []byte) error
	// disposable files are written without a sync, and rebuilt if they are damaged.
	disposable bool
}

// fileKinds lists the versioned files by their suffix, or by their name if they have none.
var fileKinds = map[string]fileKind{
	layout.ReplicaFile:    {decode: errorOf(decodeReplicaMeta)},
	layout.Manifest:       {decode: errorOf(manifest.Decode)},
	layout.Want:           {decode: errorOf(manifest.Decode), disposable: true},
	layout.Producers:      {decode: decodeAnyProducers},
	layout.Hole:           {decode: framed(magicHole)},
	layout.StageFile:      {decode: framed(layout.StageMagic), disposable: true},
	layout.Index:          {decode: decodeAnyIndex, disposable: true},
	layout.CheckpointFile: {decode: decodeAnyCheckpoint, disposable: true},
}

func kindOf(path string) string { return cmp.Or(filepath.Ext(path), filepath.Base(path)) }

func errorOf[T any](decode func([]byte) (T, error)) func([]byte) error {
	return func(data []byte) error {
		_, err := decode(data)
		return err
	}
}

func framed(magic string) func([]byte) error {
	return errorOf(func(data []byte) ([]byte, error) { return codec.Decode(magic, data) })
}

// firstFields reads the payload of a small file without checking the frame.
func firstFields(data []byte) *codec.Reader { return &codec.Reader{Rest: data[min(len(data), 16):]} }

func decodeAnyIndex(data []byte) error {
	r := firstFields(data)
	_, err := decodeIndex(data, 1, vtop.Offset(r.U64()), int64(r.U64()))
	return err
}

func decodeAnyProducers(data []byte) error {
	r := firstFields(data)
	_, err := producers.DecodeSnapshot(data, r.Range(), vtop.Offset(r.U64()))
	return err
}

func decodeAnyCheckpoint(data []byte) error {
	_, err := decodeCheckpoint(data, 1)
	return err
}

func (k fileKind) read(fsys vfs.FS, path string) error {
	data, err := vfs.ReadFile(fsys, path, max(codec.MaxFile, manifest.MaxEncodedSize))
	if err != nil {
		return err
	}
	return k.decode(data)
}

// eachReplicaDir calls visit, from several goroutines, for the directories of all replicas and staging areas. It
// returns the first error in the order of their paths.
func eachReplicaDir(fsys vfs.FS, dir string, visit func(dir string) error) error {
	var dirs []string
	for _, parent := range []string{layout.RangesDir, layout.StagingDir} {
		names, _ := fsys.ReadDir(filepath.Join(dir, parent)) // a new data directory lacks it
		for _, name := range names {
			if _, ok := layout.ParseDirName(name); ok {
				dirs = append(dirs, filepath.Join(dir, parent, name))
			}
		}
	}
	errs := make([]error, len(dirs))
	parallel.For(len(dirs), openParallel, func(i int) { errs[i] = visit(dirs[i]) })
	return cmp.Or(errs...)
}
