package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/parallel"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// Replay copies the blocks of the write journal into the segment files before any log is recovered. A replica changes
// its tag before it truncates bytes that a block covers, and replay ignores blocks with another tag. The remaining
// blocks can therefore be replayed repeatedly and in any order.
//
// A block that cannot be read leaves a gap in one file. Recovery treats a gap below the durable mark as damage (I10),
// and a gap above it as a torn write. Replay first raises the mark as far as the intact blocks allow.

// newTag returns the tag for a replica that is new or whose files are about to be truncated.
func newTag() uint64 { return rand.Uint64() }

// retag durably makes all blocks of the replica stale. Their data must be synced in the segment files.
func (d *replicaDir) retag() (replicaMeta, error) {
	meta, err := d.readMeta()
	if err != nil {
		return meta, err
	}
	meta.tag = newTag()
	return meta, d.writeMeta(meta)
}

// discardBlocks ensures that replay cannot bring back the records from an offset on (I2). It changes the tag only if
// the write journal may have such records, because writing the tag fails on a full disk (E9). It requires exclusive
// access.
func (f *flusher) discardBlocks(from vtop.Offset) error {
	l := f.log
	l.mu.Lock()
	needed := from < f.blocksEnd
	l.mu.Unlock()
	if !needed {
		return nil
	}
	if _, err := l.retag(); err != nil {
		return err
	}
	l.mu.Lock()
	f.blocksEnd = 0
	l.mu.Unlock()
	return nil
}

// openWrites opens the write journal and loads its blocks. An incomplete journal is an error, because the usual cause
// is a disk that is not mounted. If the operator has accepted the loss, all replicas are lost instead (I10).
func (s *Store) openWrites(id Identity) (lost string, err error) {
	s.writes, err = writejournal.Open(writejournal.Config{FS: s.fs, DataDir: s.dir, Storage: id.Storage,
		Dir: s.opt.JournalDir, FileBytes: s.opt.JournalBytes, CheckSpace: s.checkSpace, OnSync: s.opt.OnSync, Log: s.log,
		WriteLarge: s.lane.Write})
	if err != nil {
		return "", err
	}
	if id.Incarnation == 0 {
		return "", s.writes.Clear()
	}
	blocks, err := s.writes.Load()
	s.unreplayed = byRange(blocks)
	if err == nil {
		return "", nil
	}
	accept := filepath.Join(s.dir, layout.AcceptLossFile)
	if _, statErr := s.fs.Stat(accept); statErr == nil {
		return "the write journal was lost: " + err.Error(), nil
	}
	kind := ErrBadDirectory
	if isIOError(err) {
		kind = vtop.ErrStorage
	}
	return "", fmt.Errorf("%w: the write journal may hold acknowledged records: %w. Check --journal-dir and that its "+
		"disk is mounted. If the journal is permanently lost, create the file %s and start again: this node's "+
		"replicas are then rebuilt from other nodes, and a range without another replica loses its latest records",
		kind, err, accept)
}

// replayAll replays the blocks of all replicas. The blocks of a replica that hits a disk error stay in s.unreplayed
// (E7). It returns the others.
func (s *Store) replayAll() (replayed map[vtop.Range][]writejournal.Block) {
	blocks := s.unreplayed
	ranges := slices.Collect(maps.Keys(blocks))
	plans, errs := make([]replayPlan, len(ranges)), make([]error, len(ranges))
	parallel.For(len(ranges), openParallel, func(i int) {
		plans[i], errs[i] = s.rangeDir(ranges[i]).replay(blocks[ranges[i]])
		for name := range plans[i].files {
			plans[i].files[name] = nil // frees a copy of the blocks
		}
	})
	if err := s.raiseMarks(plans...); err != nil {
		for i, plan := range plans {
			if len(plan.files) > 0 {
				errs[i] = err
			}
		}
	}
	s.unreplayed = map[vtop.Range][]writejournal.Block{}
	for i, r := range ranges {
		if errs[i] != nil {
			s.log.Error("failed to replay the write journal", "range", r.String(), "error", errs[i])
			s.unreplayed[r] = blocks[r]
			delete(blocks, r)
		}
	}
	return blocks
}

// raiseMarks records how far the blocks show their replicas to be durable. It must succeed before the blocks are
// released or made stale, because a replica may be recovered only after another crash (I10).
func (s *Store) raiseMarks(plans ...replayPlan) error {
	var entries []journal.Entry
	for _, p := range plans {
		if len(p.files) > 0 {
			entries = append(entries, p.key.Raise(p.durable))
		}
	}
	return s.journal.Write(entries...)
}

// releaseReplayed empties the write journal at the end of Open, unless it has the only copy of some records. That
// keeps no other replica from starting (E7).
func (s *Store) releaseReplayed(replayed map[vtop.Range][]writejournal.Block) error {
	left := s.leftOver(replayed)
	s.salvageLeft(left)
	if len(s.unreplayed) > 0 || s.salvage.Flush() != nil {
		ranges := slices.Collect(maps.Keys(replayed))
		parallel.For(len(ranges), openParallel, func(i int) { s.expectReplay(ranges[i], left[ranges[i]]) })
		return nil
	}
	if s.writes.InUse() {
		return s.writes.Clear()
	}
	return nil
}

// releaseLost is releaseReplayed for a store whose replicas were all marked as lost.
func (s *Store) releaseLost() error {
	if err := s.journal.Recreate(); err != nil {
		return err
	}
	if err := s.salvageAll(); err != nil {
		return err
	}
	clear(s.unreplayed)
	return s.writes.Clear()
}

// endAcceptedLoss ensures that an operator's consent counts for only one start.
func (s *Store) endAcceptedLoss() error {
	accept := filepath.Join(s.dir, layout.AcceptLossFile)
	if _, err := s.fs.Stat(accept); err != nil {
		return nil
	}
	return errors.Join(s.fs.Remove(accept), s.fs.SyncDir(s.dir))
}

// expectReplay prepares a replica for a journal that the next start may replay again (I2). A truncation must then change
// the tag. Blocks beyond the log's end would overwrite its next records, so with any of those, the tag changes now.
func (s *Store) expectReplay(r vtop.Range, beyond []writejournal.Block) {
	l := s.Get(r)
	if l == nil {
		return
	}
	l.mu.Lock()
	if l.flusher.blocksEnd = l.end; l.unrecovered {
		l.flusher.blocksEnd = math.MaxInt64
	}
	retag := len(beyond) > 0 && l.state != StateLost
	if retag {
		l.failLocked(errors.New("the write journal has the rest of a torn write"))
		l.unrecovered = true
	}
	l.mu.Unlock()
	if retag {
		s.mu.Lock()
		s.unreplayed[r] = beyond // see retryReplay
		s.mu.Unlock()
		_ = l.Reopen() // after an error, the log stays failed
	}
}

// retryReplay repeats a replay that failed when the store was opened, and returns the current file `replica`.
func (l *Log) retryReplay(meta replicaMeta) (replicaMeta, error) {
	s := l.store
	s.mu.Lock()
	blocks := s.unreplayed[l.rng]
	s.mu.Unlock()
	if blocks == nil {
		return meta, nil
	}
	plan, err := l.replay(blocks)
	if err == nil {
		err = s.raiseMarks(plan)
	}
	if err != nil {
		return meta, fmt.Errorf("replay the write journal: %w", err)
	}
	meta, err = l.retag()
	if err == nil {
		s.mu.Lock()
		delete(s.unreplayed, l.rng)
		s.mu.Unlock()
	}
	return meta, err
}

func (s *Store) rangeDir(r vtop.Range) *replicaDir {
	return &replicaDir{s.fs, r, layout.RangePath(s.dir, r)}
}

// isGone reports whether an error means that a file was deleted or is damaged. Replay skips such a file, and
// recovery then decides whether the replica is lost.
func isGone(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, vtop.ErrDamaged) }

// replay durably applies the replica's blocks to its files.
func (d *replicaDir) replay(blocks []writejournal.Block) (replayPlan, error) {
	plan, err := d.planReplay(blocks)
	if err != nil || len(plan.files) == 0 {
		return plan, err
	}
	for name, patches := range plan.files {
		if err := replayFile(d.fs, name, patches); err != nil && !isGone(err) {
			return plan, err
		}
	}
	// The previous process may have replaced a file without syncing the directory; see completeTail. Recovery syncs
	// it too, but possibly only after the journal was emptied (I1).
	return plan, d.fs.SyncDir(d.dir)
}

// replayPlan is what the write journal has for one replica.
type replayPlan struct {
	key journal.Key
	// files has the patches for each segment file.
	files map[string][]patch
	// durable is the highest durable end that the patches report.
	durable vtop.Offset
}

// planReplay omits stale blocks, and the blocks of sealed segments, which never change (I9). It also omits the blocks
// of missing segments, because a truncation removes segments before it changes the tag.
func (d *replicaDir) planReplay(blocks []writejournal.Block) (replayPlan, error) {
	meta, err := d.readMeta()
	if isGone(err) {
		return replayPlan{}, nil
	} else if err != nil {
		return replayPlan{}, err
	}
	plan := replayPlan{key: journal.Key{Range: d.rng, ReplicaID: meta.replicaID}, files: map[string][]patch{}}
	for base, patches := range patchesOf(blocks, meta.tag) {
		_, err := d.fs.Stat(d.path(base, layout.Manifest))
		if errors.Is(err, fs.ErrNotExist) {
			name := d.path(base, layout.Log)
			if _, err = d.fs.Stat(name); err == nil {
				plan.files[name] = patches
				for _, p := range patches {
					plan.durable = max(plan.durable, p.durable)
				}
			}
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return replayPlan{}, err
		}
	}
	return plan, nil
}

func replayFile(fsys vfs.FS, name string, patches []patch) error {
	f, err := fsys.OpenRW(name)
	if err != nil {
		return err
	}
	defer func() { f.Close() }()
	// After a failed write-back, writes to the cached pages may never reach the disk (E10).
	if f, err = vfs.ReadBack(fsys, f, patches[0].pos); err != nil {
		return err
	}
	patched, err := withPatches(f, patches)
	if err != nil {
		return err
	}
	return patched.apply()
}

func byRange(blocks []writejournal.Block) map[vtop.Range][]writejournal.Block {
	out := map[vtop.Range][]writejournal.Block{}
	for _, b := range blocks {
		out[b.Range] = append(out[b.Range], b)
	}
	return out
}

// patch is the data of adjacent blocks.
type patch struct {
	pos  int64
	data []byte
	// durable is the highest Block.Durable.
	durable vtop.Offset
}

func (p patch) end() int64 { return p.pos + int64(len(p.data)) }

// patchesOf returns the ordered patches for each segment of one replica.
func patchesOf(blocks []writejournal.Block, tag uint64) map[vtop.Offset][]patch {
	slices.SortFunc(blocks, func(a, b writejournal.Block) int { return cmp.Compare(a.Pos, b.Pos) })
	out := map[vtop.Offset][]patch{}
	for _, b := range blocks {
		if b.Tag != tag {
			continue
		}
		patches := out[b.Segment]
		if n := len(patches); n > 0 && patches[n-1].end() == b.Pos {
			last := &patches[n-1]
			last.data, last.durable = append(last.data, b.Data...), max(last.durable, b.Durable)
		} else {
			out[b.Segment] = append(patches, patch{b.Pos, slices.Clip(b.Data), b.Durable})
		}
	}
	return out
}

// patchedFile reads a file as it will be after replay.
type patchedFile struct {
	vfs.File
	patches []patch
	size    int64
}

// withPatches returns a view of f with the patches applied. It stops at a patch that begins beyond the end of the data
// so far, because applying that patch would hide that the file is too short.
func withPatches(f vfs.File, patches []patch) (patchedFile, error) {
	size, err := f.Size()
	n := 0
	for ; n < len(patches) && patches[n].pos <= size; n++ {
		size = max(size, patches[n].end())
	}
	return patchedFile{f, patches[:n], size}, err
}

// apply writes the patches to the file, and syncs it.
func (f patchedFile) apply() error {
	for _, p := range f.patches {
		if _, err := f.WriteAt(p.data, p.pos); err != nil {
			return err
		}
	}
	return f.SyncData()
}

// Size implements vfs.File.
func (f patchedFile) Size() (int64, error) { return f.size, nil }

// ReadAt implements vfs.File. It reads only the bytes between the patches from the disk.
func (f patchedFile) ReadAt(b []byte, off int64) (n int, err error) {
	for _, p := range f.patches {
		if gap := min(p.pos-off, int64(len(b))); gap > int64(n) {
			read, err := f.File.ReadAt(b[n:gap], off+int64(n))
			if n += read; err != nil {
				return n, err
			}
		}
		if at := off + int64(n); p.pos <= at && at < p.end() {
			n += copy(b[n:], p.data[at-p.pos:])
		}
	}
	if n == len(b) {
		return n, nil
	}
	read, err := f.File.ReadAt(b[n:], off+int64(n))
	return n + read, err
}
