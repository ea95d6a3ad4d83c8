package manifest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/pace"
	"github.com/vtop-log/vtop/storage/vfs"
)

// Suffixes of a segment's files; see Name.
const (
	LogSuffix      = ".log"
	ManifestSuffix = ".manifest"
)

// Status is the verdict on one segment file.
type Status string

const (
	// StatusHealthy means that all data matches the manifest, and the manifest matches its root.
	StatusHealthy Status = "healthy"
	// StatusChecked means that the segment has no manifest, but its batches have valid checksums, are contiguous, and
	// are followed only by zeros.
	StatusChecked Status = "checked"
	// StatusDamaged means that Report.Problems is not empty.
	StatusDamaged Status = "damaged"
)

// Report is the result of verifying one segment.
type Report struct {
	// Path is the segment file. The file may be missing.
	Path   string
	Status Status
	// Base comes from the file name. End is the offset after the last valid record, and Batches counts the valid
	// batches.
	Base, End vtop.Offset
	Batches   int64
	// Bytes is the file size. Slack counts the trailing zeros, which a power cut can leave after the records.
	Bytes, Slack int64
	// Runs are the epochs of the good batches.
	Runs []vtop.EpochRun
	// Root is the manifest's root, or zero if no manifest could be read.
	Root Hash
	// Problems says what is damaged and where, one line each.
	Problems []string
}

func (r *Report) problem(format string, args ...any) {
	r.Status = StatusDamaged
	r.Problems = append(r.Problems, fmt.Sprintf(format, args...))
}

// VerifyPath verifies the segments at path and calls fn with a Report for each, in order, on the caller's goroutine.
// path may be a segment file, a manifest, or a directory to search recursively. In a directory, gaps between segments
// are reported too. VerifyPath changes nothing. Use it on a stopped node, because a running node keeps changing its
// last segments.
//
// Damage appears only in the reports. An error means that verification could not run: the path is of another kind, a
// directory is unreadable, or ctx ended.
func VerifyPath(ctx context.Context, fsys vfs.FS, path string, fn func(Report)) error {
	info, err := fsys.Stat(path)
	if err != nil {
		return err
	}
	if info.IsDir {
		return verifyDir(ctx, fsys, path, fn)
	}
	found := segmentNames([]string{filepath.Base(path)})
	if len(found) == 0 {
		return fmt.Errorf("%s: not a segment: want a directory, or 20 digits and %s or %s", path, LogSuffix, ManifestSuffix)
	}
	report, err := verifySegment(ctx, fsys, filepath.Dir(path), found[0])
	if err == nil {
		fn(report)
	}
	return err
}

// verifyDir verifies the segments in a directory, then its subdirectories.
func verifyDir(ctx context.Context, fsys vfs.FS, dir string, fn func(Report)) error {
	names, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	var last *Report
	var generation uint32 // of last
	for _, name := range segmentNames(names) {
		base := name.Base
		if last != nil && base < last.End && name.Generation < generation {
			continue // compaction has replaced it, and the node stopped before deleting it
		}
		report, err := verifySegment(ctx, fsys, dir, name)
		if err != nil {
			return err
		}
		if last != nil && last.Status != StatusDamaged && last.End != base {
			report.problem("the previous segment ends at offset %d: offsets %d to %d are missing or duplicated", last.End,
				last.End, base)
		}
		fn(report)
		last, generation = &report, name.Generation
	}
	for _, name := range names {
		sub := filepath.Join(dir, name)
		info, err := fsys.Stat(sub)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err == nil && info.IsDir {
			if err := verifyDir(ctx, fsys, sub, fn); err != nil {
				return err
			}
		}
	}
	return nil
}

// segmentNames returns the distinct names of the segments and manifests among files, in order.
func segmentNames(files []string) (names []Name) {
	for _, file := range files {
		suffix := filepath.Ext(file)
		if name, ok := ParseName(file, suffix); ok && (suffix == LogSuffix || suffix == ManifestSuffix) {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, Name.Compare)
	return slices.Compact(names)
}

// verifySegment returns an error only if ctx ends. All file problems go into the report.
func verifySegment(ctx context.Context, fsys vfs.FS, dir string, name Name) (Report, error) {
	stem, base := filepath.Join(dir, name.File("")), name.Base
	report := Report{Path: stem + LogSuffix, Status: StatusChecked, Base: base, End: base}
	m, err := ReadFile(fsys, stem+ManifestSuffix)
	switch {
	case err == nil && m.Base != base:
		report.problem("the manifest belongs to the segment at %d", m.Base)
		m = nil
	case err == nil:
		report.Root, report.Status = m.Root, StatusHealthy
	case !errors.Is(err, fs.ErrNotExist):
		report.problem("%v", err)
	}
	f, size, err := vfs.OpenSized(fsys, report.Path)
	if err != nil {
		report.problem("%v", err)
		return report, ctx.Err()
	}
	defer f.Close()
	report.Bytes = size
	file := pace.New(0).Reader(ctx, f) // no rate limit, but it stops when ctx ends
	if m != nil {
		for _, bad := range m.Verify(file, size) {
			report.problem("%v", bad)
		}
	}
	report.batches(file, size, m)
	return report, ctx.Err()
}

// batches scans the file to find out which offsets are valid. Trailing zeros are allowed only without a manifest.
func (r *Report) batches(file io.ReaderAt, size int64, m *Manifest) {
	found, err := Walk(file, size, r.Base, nil)
	r.End, r.Batches, r.Runs = found.End, found.Batches, found.Runs
	if err != nil {
		zeros, zerr := OnlyZeros(file, found.Size, size)
		switch {
		case zerr != nil:
			r.problem("%v", zerr)
		case zeros && m == nil:
			r.Slack = size - found.Size
		case m == nil:
			r.problem("%v (%d bytes remain; in the last segment this can be a write torn by a power failure, "+
				"in any other it is damage)",
				err, size-found.Size)
		default:
			r.problem("%v", err)
		}
		return
	}
	if m != nil && found.End != m.End {
		r.problem("batches end at offset %d, but the manifest ends at %d", found.End, m.End)
	}
}

// OnlyZeros reports whether all bytes in [from, size) are zero.
func OnlyZeros(r io.ReaderAt, from, size int64) (bool, error) {
	buf := make([]byte, min(ChunkSize, size-from))
	for from < size {
		part := buf[:min(int64(len(buf)), size-from)]
		if err := readFull(r, part, from); err != nil {
			return false, fmt.Errorf("read %d bytes at %d: %w", len(part), from, err)
		}
		if bytes.Count(part, []byte{0}) < len(part) {
			return false, nil
		}
		from += int64(len(part))
	}
	return true, nil
}
