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

// replicaDir reads and writes the files of one replica's directory. It keeps no state and takes no lock: Log.opMu and
// the flusher see to it that nobody writes a name at the same time.
type replicaDir struct {
	fs  vfs.FS
	rng vtop.Range
	dir string
}

func (d *replicaDir) path(base vtop.Offset, suffix string) string {
	return filepath.Join(d.dir, layout.FileName(base, suffix))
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

// writeBase commits that nothing below base belongs to the log any more.
func (d *replicaDir) writeBase(base vtop.Offset) error {
	meta, err := d.readMeta()
	if err != nil {
		return err
	}
	meta.base = base
	return d.writeMeta(meta)
}

// readSnapshot returns the encoded producer state at an offset. vtop.ErrDamaged if there is no good one.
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

// readHole returns why a segment is a hole, as it was noted.
func (d *replicaDir) readHole(base vtop.Offset) string {
	data, err := vfs.ReadFile(d.fs, d.path(base, layout.Hole), codec.MaxFile)
	if err == nil {
		data, err = codec.Decode(magicHole, data)
	}
	if err != nil {
		return fmt.Sprintf("it was found damaged; the note of how cannot be read: %v", err)
	}
	return string(data)
}

// readIndex returns the index of a segment of size bytes.
func (d *replicaDir) readIndex(base vtop.Offset, size, every int64) (*index, error) {
	data, err := vfs.ReadFile(d.fs, d.path(base, layout.Index), codec.MaxFile)
	if err != nil {
		return nil, err
	}
	return decodeIndex(data, every, base, size)
}

// writeIndex stores an index, without a sync: it can be rebuilt.
func (d *replicaDir) writeIndex(base vtop.Offset, encoded []byte, log hclog.Logger) {
	name := d.path(base, layout.Index)
	f, err := d.fs.Create(name)
	if err == nil {
		_, err = f.WriteAt(encoded, 0)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		err = errors.Join(err, d.remove(name))
		log.Warn("index is not written and will be rebuilt when it is needed", "file", name, "error", err)
	}
}

// remove removes a file if it is there.
func (d *replicaDir) remove(path string) error {
	if err := d.fs.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// removeAbove removes the segments above keep, the highest first and each for good before the next: a crash must
// not leave a gap. What was derived from records at or above at goes with them.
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
		if isState && state > at || isIndex && base >= keep {
			if err := d.remove(filepath.Join(d.dir, name)); err != nil {
				return err
			}
		}
	}
	return d.fs.SyncDir(d.dir)
}

// shorten makes the file of a segment end at an offset, durably. rewrite puts a new file in its place, for one that may
// not be synced again.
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

// errInsideBatch says that an offset is not the base of a batch.
var errInsideBatch = errors.New("the offset is inside a batch")

// errFound ends a walk.
var errFound = errors.New("found")

// positionOf reads a segment up to the batch that begins at an offset, or to the end of its records if that is
// the offset, and returns where it is. The batches before it are verified.
func (d *replicaDir) positionOf(base, at vtop.Offset) (int64, error) {
	f, err := d.fs.Open(d.path(base, layout.Log))
	if err != nil {
		return 0, err
	}
	defer f.Close()
	if at == base {
		return 0, nil
	}
	size, err := f.Size()
	if err != nil {
		return 0, err
	}
	walked, err := manifest.Walk(f, size, base, func(_ int64, b batch.Batch) error {
		if b.BaseOffset() >= at {
			return errFound
		}
		return nil
	})
	if walked.End == at { // what follows may be anything
		return walked.Size, nil
	}
	if walked.End > at {
		return 0, fmt.Errorf("%w: %d", errInsideBatch, at)
	}
	return 0, fmt.Errorf("segment %d ends at %d, want %d: %w", base, walked.End, at, err)
}
