package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/base/remains"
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
		Dir: s.opt.JournalDir, FileBytes: s.opt.JournalBytes, CheckSpace: s.checkSpace, Log: s.log,
		OnSync:     func(took time.Duration) { s.probeTimer.journalSynced(); s.opt.OnSync(took) },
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
		return remains.JournalLost + ": " + err.Error(), nil
	}
	kind := ErrBadDirectory
	if isIOError(err) {
		kind = vtop.ErrStorage
	}
	return "", fmt.Errorf("%w: the write journal may hold acknowledged records: %w. Check --journal-dir and that its "+
		"disk is mounted. If the journal is permanently lost, create the file %s and start again: this node's "+
		"replicas are then rebuilt from other nodes. A range without another replica loses its latest records, and "+
		"continues with the others after vtopctl range recover",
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
	left := map[vtop.Range][]writejournal.Block{}
	for r, blocks := range replayed {
		if rest := s.rangeDir(r).leftOver(blocks); len(rest) > 0 {
			left[r] = rest
		}
	}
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

// expectReplay prepares a replica for a journal that the next start may replay again (I2). A truncation must then
// change the tag. Blocks beyond the log's end would overwrite its next records, so with those, the tag changes now.
func (s *Store) expectReplay(r vtop.Range, beyond []writejournal.Block) {
	l := s.Get(r)
	if l == nil {
		return
	}
	l.mu.Lock()
	if l.flusher.blocksEnd = l.end; l.unrecovered {
		l.flusher.blocksEnd = math.MaxInt64
	}
	retag := len(beyond) > 0 && l.state != StateLost && !l.unrecovered // salvageLeft has handled those
	if retag {
		l.failLocked(errors.New("the write journal has the rest of a torn write"))
		l.unrecovered = true
	}
	l.mu.Unlock()
	if retag {
		s.setUnreplayed(r, beyond)
		_ = l.Reopen() // after an error, the log stays failed
	}
}

// recover is recoverFiles after any replay that Open has left to it. The journal then still has the blocks, so they are
// made stale before the log changes (I2). Those of a lost replica stay in s.unreplayed until they are set aside.
func (l *Log) recover(meta replicaMeta, mark vtop.Offset, trust trust) (*recovery, error) {
	s := l.store
	if s.unsearched {
		if err := findNewerFile(l.fs, l.dir); err != nil {
			return nil, err
		}
	}
	blocks := s.unreplayedOf(l.rng)
	if blocks == nil {
		return l.recoverFiles(meta, mark, trust)
	}
	plan, err := l.replay(blocks)
	if err == nil {
		err = s.raiseMarks(plan)
	}
	if err != nil {
		return nil, fmt.Errorf("replay the write journal: %w", err)
	}
	r, err := l.recoverFiles(meta, mark, trust)
	if err != nil || r.lost != "" {
		return r, err
	}
	if r.meta, err = l.retag(); err == nil {
		s.setUnreplayed(l.rng, nil)
	}
	return r, err
}

// unreplayedOf returns a copy, because replay sorts the blocks.
func (s *Store) unreplayedOf(r vtop.Range) []writejournal.Block {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.unreplayed[r])
}

func (s *Store) setUnreplayed(r vtop.Range, blocks []writejournal.Block) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unreplayed[r] = blocks; blocks == nil {
		delete(s.unreplayed, r)
	}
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
