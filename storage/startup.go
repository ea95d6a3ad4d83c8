package storage

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/asidenote"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/base/remains"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// startup is one run of Open: it brings a data directory from any crash to a state in which the logs can be recovered.
type startup struct {
	store *Store
	// id is the identity that the previous process has left, until openIdentity raises its incarnation.
	id Identity
	// lost, if it is not empty, is the reason why every replica must be treated as lost.
	lost string
	// replayed has the blocks of the write journal that are in their segment files.
	replayed map[vtop.Range][]writejournal.Block
}

func (u *startup) run() error {
	s := u.store
	if err := vfs.MkdirAllSync(s.fs, s.dir); err != nil {
		return err
	}
	lock, err := s.fs.Lock(filepath.Join(s.dir, layout.LockFile))
	if err != nil {
		return err
	}
	s.lock = lock
	u.id, err = readIdentity(s.fs, s.dir) // before anything is changed
	if err == nil {
		err = u.searchNewer()
	}
	if err != nil {
		return err
	}
	for _, name := range []string{layout.RangesDir, layout.StagingDir, layout.AsideDir, trashOf(s.fs, s.dir)} {
		sub := filepath.Join(s.dir, name)
		if err := s.fs.MkdirAll(sub); err != nil {
			return err
		}
		// The previous process may have been killed between a rename and its sync. These entries decide which data is
		// used and which is removed, so a later power failure must not change them.
		if err := s.fs.SyncDir(sub); err != nil {
			return err
		}
	}
	if err := s.fs.SyncDir(s.dir); err != nil {
		return err
	}
	if err := s.space.measure(); err != nil {
		return err
	}
	s.stopMark.read(u.id)
	if err := u.openIdentity(); err != nil {
		return err
	}
	s.sweepTrash()
	u.finishAdoptions()
	return u.openReplicas()
}

// openIdentity opens or creates both journals and durably increments the incarnation, before anything else is used.
//
// A new directory gets its identity first, with incarnation 0, and then its journal. A missing journal is therefore
// harmless at incarnation 0. At any later incarnation, it means that the journal was lost.
func (u *startup) openIdentity() error {
	s := u.store
	if u.id.Storage.IsZero() {
		u.id.Storage = vtop.NewUUID()
		if err := s.identity.write(u.id); err != nil {
			return err
		}
	}
	if err := u.openWrites(); err != nil {
		return err
	}
	opened, damage, err := journal.Open(s.fs, s.dir, filepath.Join(s.dir, layout.AsideDir), u.id.Storage,
		u.id.Incarnation == 0, s.log)
	if err != nil {
		return err
	}
	s.journal = opened
	u.id.Incarnation++
	if err := s.identity.write(u.id); err != nil {
		return err
	}
	if damage != nil {
		u.lost = damage.Error() + ": promises may have been lost"
	}
	return nil
}

// openWrites opens the write journal and loads its blocks. An incomplete journal is an error, because the usual cause
// is a disk that is not mounted. If the operator has accepted the loss, all replicas are lost instead (I10).
func (u *startup) openWrites() (err error) {
	s := u.store
	s.writes, err = writejournal.Open(writejournal.Config{FS: s.fs, DataDir: s.dir, Storage: u.id.Storage,
		Dir: s.opt.JournalDir, FileBytes: s.opt.JournalBytes, CheckSpace: s.space.check, Log: s.log,
		OnSync:     func(took time.Duration) { s.prober.timer.journalSynced(); s.opt.OnSync(took) },
		WriteLarge: s.throttle.lane.Write})
	if err != nil {
		return err
	}
	s.prober.writes = s.writes
	if u.id.Incarnation == 0 {
		return s.writes.Clear()
	}
	blocks, err := s.writes.Load()
	s.unreplayed.blocks = byRange(blocks)
	if err == nil {
		return nil
	}
	accept := filepath.Join(s.dir, layout.AcceptLossFile)
	if _, statErr := s.fs.Stat(accept); statErr == nil {
		u.lost = remains.JournalLost + ": " + err.Error()
		return nil
	}
	kind := ErrBadDirectory
	if isIOError(err) {
		kind = vtop.ErrStorage
	}
	return fmt.Errorf("%w: the write journal may hold acknowledged records: %w. Check --journal-dir and that its "+
		"disk is mounted. If the journal is permanently lost, create the file %s and start again: this node's "+
		"replicas are then rebuilt from other nodes. A range without another replica loses its latest records, and "+
		"continues with the others after vtopctl range recover",
		kind, err, accept)
}

// finishAdoptions completes the adoptions that were committed before a crash.
func (u *startup) finishAdoptions() {
	s := u.store
	ranges, others, err := s.rangesIn(layout.StagingDir)
	if err != nil {
		s.log.Error("failed to list the staging areas", "error", err)
		return
	}
	for _, name := range others {
		s.log.Warn("ignoring an unknown entry in the staging directory", "name", name)
	}
	for _, r := range ranges {
		meta, err := s.committedAdoption(r)
		if err == nil && meta.replicaID != 0 {
			s.log.Info("resuming an interrupted adoption of a repaired replica", "range", r.String(), "replica",
				uint64(meta.replicaID))
			err = adopter{store: s, rng: r, id: meta.replicaID}.finish()
		}
		if err != nil {
			s.log.Error("failed to finish adopting a repaired replica", "range", r.String(), "error", err)
		}
	}
}

// openReplicas replays the write journal, and finds the replicas.
func (u *startup) openReplicas() (err error) {
	s := u.store
	u.returnSalvaged()
	u.replayAll()
	if err := u.findReplicas(); err != nil {
		return err
	}
	// After the loss of a journal, every replica must be marked as lost before a new journal hides that loss (I10).
	if u.lost != "" || !s.opt.OpenLazily {
		s.allLost = u.lost
		s.openAll()
		s.allLost = ""
	}
	if u.lost != "" {
		err = u.releaseLost()
	} else {
		err = u.releaseReplayed()
	}
	if err != nil {
		return err
	}
	u.checkJournalRoom()
	return u.endAcceptedLoss()
}

// findReplicas lists the replicas' directories, without reading them. It detects replicas whose directory is missing.
func (u *startup) findReplicas() error {
	s := u.store
	root := filepath.Join(s.dir, layout.RangesDir)
	names, err := s.fs.ReadDir(root)
	if err != nil {
		return err
	}
	for _, name := range names {
		switch r, ok := layout.ParseDirName(name); {
		case strings.HasPrefix(name, newPrefix): // an interrupted creation; the replica was never used
			err = s.fs.RemoveAll(filepath.Join(root, name))
		case !ok:
			err = s.moveAside(name, asidenote.Note{Cause: "not a valid name for a range directory"})
		default:
			s.table.unopened[r] = &unopened{}
		}
		if err != nil {
			return err
		}
	}
	for _, key := range s.journal.Keys() {
		if found := s.table.unopened[key.Range]; found != nil {
			found.keys = append(found.keys, key)
		} else {
			s.noteMissing(key)
		}
	}
	return nil
}

// replayAll replays the blocks of all replicas. The blocks of a replica that hits a disk error stay in s.unreplayed
// (E7).
func (u *startup) replayAll() {
	s := u.store
	blocks := s.unreplayed.blocks
	ranges := slices.Collect(maps.Keys(blocks))
	plans, errs := make([]replayPlan, len(ranges)), make([]error, len(ranges))
	parallel.For(len(ranges), openParallel, func(i int) {
		plans[i], errs[i] = s.rangeDir(ranges[i]).replay(blocks[ranges[i]])
		for name := range plans[i].files {
			plans[i].files[name] = nil // frees a copy of the blocks
		}
	})
	if err := raiseMarks(s.journal, plans...); err != nil {
		for i, plan := range plans {
			if len(plan.files) > 0 {
				errs[i] = err
			}
		}
	}
	s.unreplayed.blocks = map[vtop.Range][]writejournal.Block{}
	for i, r := range ranges {
		if errs[i] != nil {
			s.log.Error("failed to replay the write journal", "range", r.String(), "error", errs[i])
			s.unreplayed.blocks[r] = blocks[r]
			delete(blocks, r)
		}
	}
	u.replayed = blocks
}

// releaseReplayed empties the write journal at the end of Open, unless it has the only copy of some records. That
// keeps no other replica from starting (E7).
func (u *startup) releaseReplayed() error {
	s := u.store
	left := map[vtop.Range][]writejournal.Block{}
	for r, blocks := range u.replayed {
		if rest := s.rangeDir(r).leftOver(blocks); len(rest) > 0 {
			left[r] = rest
		}
	}
	u.salvageLeft(left)
	if len(s.unreplayed.blocks) > 0 || s.salvage.Flush() != nil {
		ranges := slices.Collect(maps.Keys(u.replayed))
		parallel.For(len(ranges), openParallel, func(i int) { u.expectReplay(ranges[i], left[ranges[i]]) })
		return nil
	}
	if s.writes.InUse() {
		return s.writes.Clear()
	}
	return nil
}

// expectReplay prepares a replica for a journal that the next start may replay again (I2). A truncation must then
// change the tag. Blocks beyond the log's end would overwrite its next records, so with those, the tag changes now.
func (u *startup) expectReplay(r vtop.Range, beyond []writejournal.Block) {
	l := u.store.Get(r)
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
		u.store.unreplayed.set(r, beyond)
		_ = l.Reopen() // after an error, the log stays failed
	}
}

// releaseLost is releaseReplayed for a store whose replicas were all marked as lost. It saves what is left of the
// write journal.
func (u *startup) releaseLost() error {
	s := u.store
	if err := s.journal.Recreate(); err != nil {
		return err
	}
	for r, blocks := range byRange(s.writes.Scavenge()) {
		s.salvage.Keep(r, s.rangeDir(r).absent(blocks))
	}
	if err := s.salvage.Flush(); err != nil {
		return fmt.Errorf("%w. Check the disk and its free space, and start again", err)
	}
	u.returnSalvaged()
	clear(s.unreplayed.blocks)
	return s.writes.Clear()
}

// checkJournalRoom warns at the start, because the journal creates its second file only under load.
func (u *startup) checkJournalRoom() {
	s := u.store
	if s.opt.JournalDir == "" || s.writes.InUse() {
		return
	}
	if free, _, err := s.fs.Free(s.writes.Dir()); err == nil && free < 2*uint64(s.opt.JournalBytes) {
		s.log.Warn("the write journal does not fit on its disk, so small writes will be slower; free some space, or "+
			"lower --journal-size", "directory", s.opt.JournalDir, "free", free, "needed", 2*s.opt.JournalBytes)
	}
}

// endAcceptedLoss ensures that an operator's consent counts for only one start.
func (u *startup) endAcceptedLoss() error {
	s := u.store
	accept := filepath.Join(s.dir, layout.AcceptLossFile)
	if _, err := s.fs.Stat(accept); err != nil {
		return nil
	}
	return errors.Join(s.fs.Remove(accept), s.fs.SyncDir(s.dir))
}
