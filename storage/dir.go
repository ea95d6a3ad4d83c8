package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/producers"
	"github.com/vtop-log/vtop/storage/vfs"
)

// replicaDir reads and writes the files in one replica's directory. It has no mutable state and takes no lock.
// Log.opMu and the single flusher ensure that a file has one writer at a time.
type replicaDir struct {
	fs  vfs.FS
	rng vtop.Range
	dir string
}

// path returns a file that has no generation.
func (d *replicaDir) path(base vtop.Offset, suffix string) string {
	return filepath.Join(d.dir, layout.FileName(base, suffix))
}

// file returns a file of a segment of any generation.
func (d *replicaDir) file(name manifest.Name, suffix string) string {
	return filepath.Join(d.dir, name.File(suffix))
}

// readManifest reads the manifest of a sealed segment.
func (d *replicaDir) readManifest(name manifest.Name) (*manifest.Manifest, error) {
	m, err := layout.ReadManifest(d.fs, d.file(name, layout.Manifest), name.Base)
	if err == nil && m.Name() != name {
		return nil, fmt.Errorf("%w: the manifest belongs to generation %d", vtop.ErrDamaged, m.Generation)
	}
	return m, err
}

// readMeta reads the file `replica`.
func (d *replicaDir) readMeta() (replicaMeta, error) {
	data, err := vfs.ReadFile(d.fs, filepath.Join(d.dir, layout.ReplicaFile), codec.MaxFile)
	if err != nil {
		return replicaMeta{}, err
	}
	return decodeReplicaMeta(data)
}

// writeMeta writes the file `replica`, durably.
func (d *replicaDir) writeMeta(meta replicaMeta) error {
	return vfs.WriteFileAtomic(d.fs, filepath.Join(d.dir, layout.ReplicaFile), meta.encode())
}

// writeBase durably records that segments below base no longer belong to the log.
func (d *replicaDir) writeBase(base vtop.Offset) error {
	meta, err := d.readMeta()
	if err != nil {
		return err
	}
	meta.base = base
	return d.writeMeta(meta)
}

// readSnapshot returns the encoded producer state at an offset, or vtop.ErrDamaged if it is missing or corrupt.
func (d *replicaDir) readSnapshot(at vtop.Offset) ([]byte, error) {
	data, err := vfs.ReadFile(d.fs, d.path(at, layout.Producers), codec.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: no producer snapshot at %d", vtop.ErrDamaged, at)
	}
	if err != nil {
		return nil, err
	}
	return producers.DecodeSnapshot(data, d.rng, at)
}

// writeSnapshot writes the encoded producer state at an offset, durably.
func (d *replicaDir) writeSnapshot(at vtop.Offset, state []byte) error {
	return vfs.WriteFileAtomic(d.fs, d.path(at, layout.Producers), producers.EncodeSnapshot(d.rng, at, state))
}

// hasSnapshot reports whether a snapshot of the producer state at an offset exists.
func (d *replicaDir) hasSnapshot(at vtop.Offset) bool {
	_, err := d.fs.Stat(d.path(at, layout.Producers))
	return err == nil
}

// keepSnapshot saves the producer state at a segment's end as a snapshot, before its manifest is deleted.
func (d *replicaDir) keepSnapshot(seg manifest.Name, end vtop.Offset) error {
	if _, err := d.readSnapshot(end); !errors.Is(err, vtop.ErrDamaged) {
		return err
	}
	m, err := d.readManifest(seg)
	if err != nil {
		return err
	}
	return d.writeSnapshot(end, m.Producers)
}

// readHole returns the recorded reason why a segment is a hole.
func (d *replicaDir) readHole(seg manifest.Name) string {
	data, err := vfs.ReadFile(d.fs, d.file(seg, layout.Hole), codec.MaxFile)
	if err == nil {
		data, err = codec.Decode(magicHole, data)
	}
	if err != nil {
		return fmt.Sprintf("it was marked as damaged, and the recorded reason cannot be read: %v", err)
	}
	return string(data)
}

// readIndex returns the index of a segment of size bytes.
func (d *replicaDir) readIndex(seg manifest.Name, size, every int64) (*index, error) {
	data, err := vfs.ReadFile(d.fs, d.file(seg, layout.Index), codec.MaxFile)
	if err != nil {
		return nil, err
	}
	return decodeIndex(data, every, seg.Base, size)
}

// writeIndex writes an index. It does not sync, because an index can be rebuilt.
func (d *replicaDir) writeIndex(seg manifest.Name, encoded []byte, log hclog.Logger) {
	name := d.file(seg, layout.Index)
	if err := d.writeUnsynced(name, encoded); err != nil {
		log.Warn("failed to write an index; it will be rebuilt when needed", "file", name, "error", err)
	}
}

// writeUnsynced writes a file without making it durable. It removes the file if the write fails.
func (d *replicaDir) writeUnsynced(name string, data []byte) error {
	f, err := d.fs.Create(name)
	if err == nil {
		_, err = f.WriteAt(data, 0)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return errors.Join(err, d.remove(name))
	}
	return nil
}

// remove removes a file if it exists.
func (d *replicaDir) remove(path string) error { return vfs.RemoveIfExists(d.fs, path) }

// removeAbove removes the segments whose base offset is greater than keep, newest first. It syncs after each one so
// that a crash cannot leave a gap. It also removes the checkpoint, indexes and producer snapshots that become invalid
// when the log is truncated to `at`.
func (d *replicaDir) removeAbove(keep, at vtop.Offset) error {
	names, err := d.fs.ReadDir(d.dir)
	if err != nil {
		return err
	}
	for _, name := range slices.Backward(names) {
		base, ok := layout.ParseFileName(name, layout.Log)
		if !ok || base <= keep {
			continue
		}
		if err := d.fs.Remove(filepath.Join(d.dir, name)); err != nil {
			return err
		}
		if err := d.fs.SyncDir(d.dir); err != nil {
			return err
		}
	}
	for _, name := range names {
		state, isState := layout.ParseFileName(name, layout.Producers)
		base, isIndex := layout.ParseFileName(name, layout.Index)
		if isState && state > at || isIndex && base >= keep || name == layout.CheckpointFile {
			if err := d.remove(filepath.Join(d.dir, name)); err != nil {
				return err
			}
		}
	}
	return d.fs.SyncDir(d.dir)
}

// shorten durably truncates a segment's file at an offset. With rewrite, it replaces the file with a shortened copy;
// use that after a failed sync, because a second sync of the same file can report success although data was lost.
func (d *replicaDir) shorten(base, at vtop.Offset, rewrite bool) error {
	pos, err := d.positionOf(base, at)
	if errors.Is(err, fs.ErrNotExist) && at == base {
		return nil // never created
	}
	if err != nil {
		return err
	}
	name, open := d.path(base, layout.Log), d.fs.OpenRW
	if rewrite {
		open = d.fs.Open
	}
	f, err := open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	if rewrite {
		return vfs.CopyAtomic(d.fs, name, f, pos)
	}
	if err := f.Truncate(pos); err != nil {
		return err
	}
	return f.Sync()
}

// errInsideBatch means that an offset is not the base offset of a batch.
var errInsideBatch = errors.New("the offset is inside a batch")

// errFound ends a walk over batches.
var errFound = errors.New("found")

// positionOf returns the file position of an offset, which must be the base of a batch or the end of the segment's
// records. It verifies all batches before that position.
func (d *replicaDir) positionOf(base, at vtop.Offset) (int64, error) {
	f, size, err := vfs.OpenSized(d.fs, d.path(base, layout.Log))
	if err != nil {
		return 0, err
	}
	defer f.Close()
	if at == base {
		return 0, nil
	}
	walked, err := manifest.Walk(f, size, base, func(_ int64, b batch.Batch) error {
		if b.BaseOffset() >= at {
			return errFound
		}
		return nil
	})
	if walked.End == at { // errors beyond this offset don't matter
		return walked.Size, nil
	}
	if walked.End > at {
		return 0, fmt.Errorf("%w: %d", errInsideBatch, at)
	}
	return 0, fmt.Errorf("segment %d ends at %d, want %d: %w", base, walked.End, at, err)
}
