package aside

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
)

// recordless has the endings of the files in a replica's directory that have no records of their own.
var recordless = []string{layout.Index, layout.Manifest, layout.Producers, layout.Hole, layout.Part, layout.Want,
	vfs.TempSuffix}

// read finds out which records the directory of a range has. It reads only the manifest of a sealed segment, and all of
// any other. Damage is part of the result, and an error means that the disk has failed.
func (d disk) read(ctx context.Context, it *item) (*content, error) {
	c := &content{}
	for _, f := range it.files {
		if !it.isSegment(f.name) {
			continue
		}
		seg, err := d.readSegment(ctx, it.path, f)
		if err != nil {
			return nil, err
		}
		c.segments = append(c.segments, seg)
	}
	limitDamage(c.segments, it.cause != WriteJournal)
	if it.cause == WriteJournal {
		return c, nil
	}
	return c, d.identify(it, c)
}

// isSegment reports whether a file of a range's directory has records.
func (it *item) isSegment(name string) bool {
	_, inLog := manifest.ParseName(name, layout.Log)
	return inLog || it.cause == WriteJournal && filepath.Base(name) == name && filepath.Ext(name) == layout.Log
}

func isRecordless(name string) bool {
	return name == layout.ReplicaFile || name == layout.CheckpointFile || name == layout.StageFile ||
		filepath.Base(name) == name && slices.Contains(recordless, filepath.Ext(name))
}

// limitDamage bounds the offsets in the unreadable part of each segment. In a log, they end where the next one begins.
func limitDamage(segments []*segment, isLog bool) {
	for i, seg := range segments {
		seg.limit = math.MaxInt64
		if isLog && seg.generation == 0 && i+1 < len(segments) && segments[i+1].base > seg.base {
			seg.limit = segments[i+1].base
		}
	}
}

func (d disk) identify(it *item, c *content) error {
	r, id, err := d.replicaIn(it.path)
	switch {
	case isDiskError(err):
		return err
	case err != nil:
		c.unidentified = fmt.Sprintf("the file %q is missing or damaged", layout.ReplicaFile)
	case r != it.rng:
		c.unidentified = fmt.Sprintf("the file %q belongs to range %s", layout.ReplicaFile, r)
	default:
		c.replica = id
	}
	return nil
}

// isDiskError reports whether a file could not be read, as opposed to being missing or damaged.
func isDiskError(err error) bool {
	_, fromDisk := errors.AsType[*fs.PathError](err)
	return fromDisk && !errors.Is(err, fs.ErrNotExist)
}

func (d disk) readSegment(ctx context.Context, dir string, f file) (*segment, error) {
	name, inLog := manifest.ParseName(f.name, layout.Log)
	if !inLog {
		seg := &segment{file: f.name, base: -1}
		return seg, d.scan(ctx, dir, seg)
	}
	seg := &segment{file: f.name, base: name.Base, generation: name.Generation,
		companions: []string{name.File(layout.Manifest), name.File(layout.Index), name.File(layout.Hole)}}
	m, err := layout.ReadManifest(d.fs, filepath.Join(dir, name.File(layout.Manifest)), name.Base)
	if err == nil && m.Name() == name && m.Size >= f.bytes {
		seg.end, seg.runs, seg.size, seg.root = m.End, m.Runs, f.bytes, m.Root
		return seg, nil
	}
	return seg, d.scan(ctx, dir, seg)
}

// scan reads all batches of a segment. If its base is negative, the first batch gives it.
func (d disk) scan(ctx context.Context, dir string, seg *segment) error {
	f, size, err := vfs.OpenSized(d.fs, filepath.Join(dir, seg.file))
	if err != nil {
		return err
	}
	defer f.Close()
	if seg.base < 0 {
		head := make(batch.Batch, batch.LengthEnd)
		_, _ = f.ReadAt(head, 0) // the walk reports a failure
		seg.base = max(head.BaseOffset(), 0)
	}
	found, err := manifest.Walk(f, size, seg.base, func(int64, batch.Batch) error { return ctx.Err() })
	seg.end, seg.runs, seg.size = found.End, found.Runs, found.Size
	if !errors.Is(err, vtop.ErrDamaged) {
		return err
	}
	padded, failed := manifest.OnlyZeros(f, found.Size, size) // an unsealed segment allocates space in advance
	if !padded {
		seg.damage = err.Error()
	}
	return failed
}
