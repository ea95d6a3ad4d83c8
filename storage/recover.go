package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/producers"
	"github.com/vtop-log/vtop/storage/vfs"
)

// recovery rebuilds a log's state from its directory. It is the only code that does so, and runs on open and after a
// truncation, reset or reopen. It requires exclusive access to the directory.
//
// It relies on four rules:
//   - A segment's file is created only after the previous one is durable, complete and trimmed to its size.
//   - Segments are sealed in order.
//   - Files below meta.base are not part of the log, except for a compacted segment that ends above it.
//   - A compacted segment replaces all older generations between its bounds.
type recovery struct {
	log  *Log
	meta replicaMeta
	// mark is the durable mark. Invalid bytes below it are damage; above it they are a torn write.
	mark       vtop.Offset
	trust      trust
	checkpoint checkpoint

	// logs and manifests list only generation 0.
	logs, manifests, snapshots map[vtop.Offset]bool
	holes                      map[manifest.Name]bool
	// bases lists all segments that have a data file or a manifest.
	bases []vtop.Offset
	// sealedEnd is the end of the last sealed segment, according to the manifests or the journal. All segments below
	// it are in the catalogue, so a missing one is a hole and can be fetched again.
	sealedEnd vtop.Offset
	sealed    map[vtop.Offset]*manifest.Manifest

	segs      segments
	runs      epochRuns
	producers *producers.Table
	// aborts belongs to producers: it has those of the segment that ends there.
	aborts  []producers.Abort
	end     vtop.Offset
	suspect vtop.Offset
	// lost is the reason why the replica must no longer vote, or empty.
	lost string
	// improvised is set only in the search for a prefix. A producer state that is gone then does not end the recovery:
	// it is rebuilt from the records that are left, and stored here by its offset.
	improvised map[vtop.Offset][]byte
}

// trust says which work a recovery may skip.
type trust uint8

const (
	// trustNothing reads all unsealed records.
	trustNothing trust = iota
	// trustCheckpoint skips the records that the checkpoint describes. Store.verifySkipped must read them later.
	trustCheckpoint
	// trustSyncs also skips the syncs, because the previous process stopped with everything synced.
	trustSyncs
)

// readFiles reads the directory. An error means that I/O failed, not that the data is damaged. Damage is reported in
// the recovery, as a hole or in the field lost.
func (r *recovery) readFiles() error {
	l := r.log
	known := l.store.journal.Get(l.key())
	r.mark, r.sealedEnd = max(r.mark, known.Raised), known.Sealed
	// A previous process may have created or removed files without syncing the directory. Sync it now, so that a
	// power failure cannot undo changes that recovery has seen.
	if r.trust != trustSyncs {
		if err := l.fs.SyncDir(l.dir); err != nil {
			return &syncError{err}
		}
	}
	if err := r.readSegments(); err != nil || r.lost != "" {
		return err
	}
	if r.end < r.sealedEnd && !r.segs.endsIn(SegmentTail) {
		r.unknownHole(r.end, r.sealedEnd, "its files are missing")
	}
	if !r.segs.endsIn(SegmentTail) {
		if err := r.keepClosed(); err != nil || r.lost != "" {
			return err
		}
		r.segs = append(r.segs, l.newSegment(r.end))
		if err := r.needProducers(); err != nil || r.lost != "" {
			return err
		}
	}
	if r.end < r.mark {
		r.lost = fmt.Sprintf("records %d to %d were synced and are missing", r.end, r.mark-1)
	} else {
		r.checkEpochs(known)
	}
	return nil
}

// newRecovery returns the state of an empty log at meta.base, until run has read the files.
func (l *Log) newRecovery(meta replicaMeta, mark vtop.Offset, trust trust) *recovery {
	return &recovery{log: l, meta: meta, mark: mark, trust: trust, end: meta.base, suspect: -1,
		sealed: map[vtop.Offset]*manifest.Manifest{}}
}

// readSegments recovers the segments in order, until one shows that the replica is lost.
func (r *recovery) readSegments() error {
	if err := r.list(); err != nil {
		return err
	}
	r.readManifests()
	for i, base := range r.bases {
		last := i == len(r.bases)-1 && base >= r.sealedEnd // a sealed segment is never the tail
		if err := r.segment(base, last); err != nil || r.lost != "" {
			return err
		}
	}
	return nil
}

// applyLocked installs the result of a recovery. It resets all state derived from the log, so that no stale
// state survives a truncation (B7).
func (r *recovery) applyLocked() {
	l := r.log
	l.segs.markGone()
	l.generation++
	if !r.segs.endsIn(SegmentTail) {
		r.segs = append(r.segs, l.newSegment(r.end)) // the replica is new or lost
	}
	if r.producers == nil {
		r.producers = producers.New(l.store.opt.producers())
	}
	l.segs, l.runs, l.producers = r.segs, r.runs, r.producers
	l.end, l.durable, l.suspect = r.end, r.end, r.suspect
	l.sealedEnd = max(l.sealedEnd, r.sealedEnd)
	l.start = max(min(l.start, l.end), l.segs.base())
	l.buffer.dropAll()
	l.flusher.undone, l.flusher.closing, l.flusher.tag = nil, nil, r.meta.tag
	l.flusher.rounds.synced = l.flusher.rounds.begun
	l.checkpoints.pending, l.checkpoints.size = nil, 0
	l.tailSince, l.hints, l.sealer.computed = time.Time{}, readHints{}, nil
	l.bytes = l.segs.bytes()
	l.recovered(l.segs, r.lost)
	l.store.table.changes.note(l.rng)
	l.progress.broadcast()
}

// list groups the directory's files by kind and removes files left over from a crash.
func (r *recovery) list() error {
	l := r.log
	names, err := l.fs.ReadDir(l.dir)
	if err != nil {
		return err
	}
	current, err := r.findGenerations(names)
	if err != nil {
		return err
	}
	r.logs, r.manifests, r.snapshots = map[vtop.Offset]bool{}, map[vtop.Offset]bool{}, map[vtop.Offset]bool{}
	r.holes = map[manifest.Name]bool{}
	kinds := map[string]map[vtop.Offset]bool{layout.Log: r.logs, layout.Manifest: r.manifests,
		layout.Producers: r.snapshots, layout.Hole: nil, layout.Index: nil, layout.Want: nil}
	for _, name := range names {
		suffix := filepath.Ext(name)
		kind, known := kinds[suffix]
		seg, named := manifest.ParseName(name, suffix)
		known = known && named
		root, prepared := layout.ParsePreparedName(name, suffix)
		switch {
		case suffix == vfs.TempSuffix, name == layout.StageFile, prepared && !preparedComplete(names, root),
			known && (suffix == layout.Want || seg.Base < r.end || current.obsolete(seg, suffix)):
			if err := l.remove(filepath.Join(l.dir, name)); err != nil {
				return err
			}
		case name == layout.CheckpointFile:
			if r.trust != trustNothing {
				r.readCheckpoint()
			}
		case known && suffix == layout.Hole:
			r.holes[seg] = true
		case known && kind != nil && seg.Generation == 0:
			kind[seg.Base] = true
		case !known && !prepared && name != layout.ReplicaFile:
			l.log.Warn("ignoring an unknown file in the replica's directory", "file", name)
		}
	}
	r.bases = slices.Collect(maps.Keys(r.sealed))
	r.bases = slices.AppendSeq(r.bases, maps.Keys(r.logs))
	r.bases = slices.AppendSeq(r.bases, maps.Keys(r.manifests))
	slices.Sort(r.bases)
	r.bases = slices.Compact(r.bases)
	return nil
}

// readManifests loads all valid manifests. A damaged one is treated as missing, so its segment is scanned and sealed
// again.
func (r *recovery) readManifests() {
	for base := range r.manifests {
		name := r.log.path(base, layout.Manifest)
		m, err := r.log.readManifest(manifest.Name{Base: base})
		if err != nil {
			r.log.log.Warn("manifest is damaged; scanning the segment instead", "file", name, "error", err)
			continue
		}
		r.sealed[base] = m
		r.sealedEnd = max(r.sealedEnd, m.End)
	}
}

// segment recovers the segment at base, which is expected to begin at r.end.
func (r *recovery) segment(base vtop.Offset, last bool) error {
	if base < r.end {
		r.lost = fmt.Sprintf("segment %d overlaps the previous segment, which ends at %d", base, r.end)
		return nil
	}
	if base > r.end { // Missing sealed segments become a hole. If unsealed ones are missing, the replica is lost.
		if base > r.sealedEnd {
			r.lost = fmt.Sprintf("the segments that held records %d to %d are missing", r.end, base-1)
			return nil
		}
		r.unknownHole(r.end, base, "its files are missing")
	}
	if err := r.keepClosed(); err != nil || r.lost != "" {
		return err
	}
	if m := r.sealed[base]; m != nil {
		return r.sealedSegment(m)
	}
	if !r.logs[base] { // only a damaged manifest is left, so the segment's end is unknown
		switch next := r.next(base); {
		case last && base >= r.mark: // it held no records below the durable mark, so it is ignored
		case next <= r.sealedEnd:
			r.unknownHole(base, next, "its file is missing")
		default:
			r.lost = fmt.Sprintf("segment %d: its file is missing", base)
		}
		return nil
	}
	if err := r.needProducers(); err != nil || r.lost != "" {
		return err
	}
	r.keepSnapshot()
	return r.openSegment(base, last)
}

// next returns the base of the following segment. If no segment follows, it returns the end of the sealed part of the
// log, but at least base+1.
func (r *recovery) next(base vtop.Offset) vtop.Offset {
	i, _ := slices.BinarySearch(r.bases, base)
	if i+1 < len(r.bases) {
		return r.bases[i+1]
	}
	return max(r.sealedEnd, base+1)
}

// unknownHole adds a hole whose epochs are unknown until it is filled; see installation.
func (r *recovery) unknownHole(base, end vtop.Offset, reason string) {
	r.runs.add(vtop.NoEpoch, base)
	r.hole(base, end, reason)
}

// hole adds a sealed segment that cannot be served.
func (r *recovery) hole(base, end vtop.Offset, reason string) {
	r.segs = append(r.segs, r.log.newHole(base, end, reason))
	r.producers, r.end = nil, end
}

// sealedSegment recovers a segment from its manifest. It checks only the file size. The contents are verified when
// they are read, so startup time does not depend on the amount of sealed data.
func (r *recovery) sealedSegment(m *manifest.Manifest) error {
	l := r.log
	s := l.newSealed(m)
	info, err := l.fs.Stat(s.path)
	switch s.exists = err == nil; {
	case errors.Is(err, fs.ErrNotExist):
		s.hole = "its file is missing"
	case err != nil:
		return err
	case info.Size != m.Size:
		s.hole = fmt.Sprintf("its file has %d bytes, want %d", info.Size, m.Size)
	case r.holes[s.name()]:
		s.hole = l.readHole(s.name())
	}
	r.segs = append(r.segs, s)
	r.runs.addAll(m.Runs)
	r.end = m.End
	r.producers = nil
	return nil
}

// openSegment reads a segment that is not sealed, batch by batch.
func (r *recovery) openSegment(base vtop.Offset, last bool) error {
	l := r.log
	s := l.newSegment(base)
	s.exists = true
	f, err := l.fs.OpenRW(s.path)
	if err != nil {
		return err
	}
	defer func() { f.Close() }()
	fileSize, err := f.Size()
	if err != nil {
		return err
	}
	known := vtop.Offset(math.MaxInt64) // a segment that has a successor was completely synced
	if last {
		known = r.mark
	}
	r.skipPrefix(s, f, fileSize, known)
	bad, err := r.walk(s, f, fileSize, known)
	if err != nil {
		return err
	}
	if last && s.end >= r.mark && (r.trust != trustSyncs || fileSize > s.size) {
		// Records above the durable mark may exist only in the page cache, so read them back from the disk. The sync
		// in ReadBack also makes an interrupted truncation durable.
		if f, err = vfs.ReadBack(l.fs, f, s.size); err != nil {
			return &syncError{err}
		}
		if fileSize, err = f.Size(); err != nil {
			return err
		}
		if bad, err = r.walk(s, f, fileSize, math.MaxInt64); err != nil {
			return err
		}
	}
	if r.holes[s.name()] { // a closed segment whose root differs from the catalogue's; see Log.Seal
		r.hole(base, s.end, l.readHole(s.name()))
		return nil
	}
	r.segs, r.end = append(r.segs, s), s.end
	if !last {
		return r.closeSegment(s, f, fileSize, bad)
	}
	return r.closeTail(s, f, fileSize, bad)
}

// walk scans the batches from s.end up to the offset limit, and adds them to the segment and the recovered state. It
// returns the first invalid batch, if any.
func (r *recovery) walk(s *segment, f vfs.File, fileSize int64, limit vtop.Offset) (bad *manifest.BadBatch, err error) {
	from := s.size
	rest := io.NewSectionReader(f, from, fileSize-from)
	walked, err := manifest.Walk(rest, fileSize-from, s.end, func(pos int64, b batch.Batch) error {
		pos += from
		if b.BaseOffset() >= limit {
			return errFound
		}
		if last := r.runs.last(); b.Epoch() < last {
			return &manifest.BadBatch{Pos: pos, Offset: b.BaseOffset(),
				Err: fmt.Errorf("epoch %d after epoch %d", b.Epoch(), last)}
		}
		s.index.add(b.BaseOffset(), pos, b.MaxTimestamp())
		r.runs.add(b.Epoch(), b.BaseOffset())
		s.track(r.producers, b)
		return nil
	})
	s.end, s.size = walked.End, from+walked.Size
	s.durable, s.synced = s.size, s.size
	s.firstOpen, r.aborts = r.producers.FirstOpen(), s.aborts.all()
	if errors.As(err, &bad) {
		bad.Pos = s.size
		return bad, nil
	}
	if errors.Is(err, errFound) {
		err = nil
	}
	return nil, err
}

// closeSegment checks a segment that has a successor. It was complete and synced before the successor was created.
func (r *recovery) closeSegment(s *segment, f vfs.File, fileSize int64, bad *manifest.BadBatch) error {
	s.state, s.finished = SegmentClosed, true
	switch next := r.next(s.base); {
	case s.end == next && fileSize == s.size:
		return nil
	case s.end == next:
		return errors.Join(f.Truncate(s.size), f.Sync())
	case next <= r.sealedEnd:
		r.segs = r.segs[:len(r.segs)-1]
		r.runs.add(vtop.NoEpoch, s.end) // the epochs after the invalid batch are unknown
		r.hole(s.base, next, fmt.Sprintf("its records end at %d: %v", s.end, whyEnded(bad)))
	default:
		r.lost = fmt.Sprintf("segment %d ends at %d, the next begins at %d: %v", s.base, s.end, next, whyEnded(bad))
	}
	return nil
}

// closeTail checks the last segment. Invalid bytes above the durable mark are a torn write, and the log is truncated
// there. Valid batches after them are dropped too, because unsynced pages reach the disk in any order. Below the mark,
// invalid bytes are damage, and the file is left unchanged.
func (r *recovery) closeTail(s *segment, f vfs.File, fileSize int64, bad *manifest.BadBatch) error {
	l := r.log
	if s.end < r.mark {
		r.lost = fmt.Sprintf("the records from offset %d up to %d were synced but cannot be read: %v", s.end, r.mark,
			whyEnded(bad))
		return nil
	}
	if bad == nil {
		return nil
	}
	if clean, err := manifest.OnlyZeros(f, s.size, fileSize); clean || err != nil {
		return err
	}
	l.log.Warn("truncating a torn write that was never synced", "offset", s.end, "bytes", fileSize-s.size,
		"valid_batches_after", countValidAfter(f, s.size, fileSize), "error", bad.Err)
	r.suspect = s.end
	if err := f.Truncate(s.size); err != nil {
		return err
	}
	if err := f.Sync(); err != nil { // otherwise an old valid batch could reappear after the next write
		return &syncError{err}
	}
	return nil
}

// whyEnded explains why the scan of a segment stopped.
func whyEnded(bad *manifest.BadBatch) string {
	if bad == nil {
		return "the file ends there"
	}
	return bad.Error()
}

// countValidAfter counts the valid batches after an invalid one, for the log message. It scans at most 1 MiB.
func countValidAfter(f io.ReaderAt, pos, end int64) (count int) {
	buf := make([]byte, min(end-pos, 1<<20))
	if _, err := f.ReadAt(buf, pos); err != nil {
		return 0
	}
	for i := 0; i+batch.HeaderSize <= len(buf); i++ {
		if buf[i+16] != batch.Magic {
			continue
		}
		if b, _, err := batch.Parse(buf[i:], 0); err == nil && checkAppended(b) == nil {
			count++
			i += len(b) - 1
		}
	}
	return count
}
