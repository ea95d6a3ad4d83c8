package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/internal/salvage"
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

// raiseMarks records how far the blocks show their replicas to be durable. It must succeed before the blocks are
// released or made stale, because a replica may be recovered only after another crash (I10).
func raiseMarks(j *journal.Journal, plans ...replayPlan) error {
	var entries []journal.Entry
	for _, p := range plans {
		if len(p.files) > 0 {
			entries = append(entries, p.key.Raise(p.durable))
		}
	}
	return j.Write(entries...)
}

// run is readFiles after any replay that Open has left to it. The journal then still has the blocks, so they are
// made stale before the log changes (I2). Those of a lost replica stay in s.unreplayed until they are set aside.
func (r *recovery) run() error {
	l, s := r.log, r.log.store
	if s.unsearched {
		if err := findNewerFile(l.fs, l.dir); err != nil {
			return err
		}
	}
	blocks := s.unreplayed.of(l.rng)
	if blocks == nil {
		return r.readFiles()
	}
	plan, err := l.replay(blocks)
	if err == nil {
		err = raiseMarks(s.journal, plan)
	}
	if err != nil {
		return fmt.Errorf("replay the write journal: %w", err)
	}
	if err := r.readFiles(); err != nil || r.lost != "" {
		return err
	}
	if r.meta, err = l.retag(); err == nil {
		s.unreplayed.set(l.rng, nil)
	}
	return err
}

// unreplayed holds the blocks of the write journal that are not in their segment files yet. It is safe for concurrent
// use once the store is open.
type unreplayed struct {
	*storeDir
	salvage *salvage.Area
	// mu is taken before the lock of the logTable.
	mu     sync.Mutex
	blocks map[vtop.Range][]writejournal.Block
}

// of returns a copy, because replay sorts the blocks.
func (u *unreplayed) of(r vtop.Range) []writejournal.Block {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Clone(u.blocks[r])
}

func (u *unreplayed) set(r vtop.Range, blocks []writejournal.Block) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.blocks[r] = blocks; blocks == nil {
		delete(u.blocks, r)
	}
}

// setAside is for a replica that is lost or removed before its replay has succeeded.
func (u *unreplayed) setAside(r vtop.Range) {
	if blocks := u.of(r); blocks != nil {
		u.salvage.Keep(r, u.rangeDir(r).absent(blocks))
		u.set(r, nil)
	}
}

// settle returns an error while a replica waits for its replay.
func (u *unreplayed) settle(table *logTable) (failed error) {
	logs := map[vtop.Range]*Log{}
	u.mu.Lock()
	for r := range u.blocks {
		logs[r], _ = table.find(r)
	}
	u.mu.Unlock()
	for r, l := range logs {
		if l != nil && l.Info().State == StateLost {
			u.setAside(r)
		} else {
			failed = fmt.Errorf("range %s: %w: its part of the write journal is not replayed yet", r, vtop.ErrStorage)
		}
	}
	return failed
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
