package storage

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
)

const (
	// maxSmallRound is the largest round that uses the write journal. Above it, writing the bytes twice costs more than
	// the faster sync saves.
	maxSmallRound = 64 << 10
	// maxUnsynced limits a tail's unsynced bytes, because all small writes of the disk wait while they are synced.
	maxUnsynced = 384 << 10
	// recycleTicks is the longest time, in ticks, for which a journal file stays active. So it is also about how long
	// a segment file can lack acknowledged records.
	recycleTicks = 20
	// recycleRetryTicks is the pause after a failure to recycle.
	recycleRetryTicks = 5
	// recycleParallel is how many logs sync at the same time for recycling. Clients' syncs queue behind them.
	recycleParallel = 4
	// With many logs, the groups grow instead of their number. Otherwise the next file would be full before they end.
	recycleGroups = 32
	// Recycling pauses between these groups for at most recyclePause. Together, the pauses take at most one part in
	// recycleShare of the time for which the journal file was active, so they end long before the next file is full.
	recyclePause = 20 * time.Millisecond
	recycleShare = 5
)

// journalRounds counts a log's rounds in the write journal.
type journalRounds struct {
	// begun is raised before the commit, so that recycling cannot overlook the round. ended is raised after it.
	begun, ended uint64
	// The bytes of the first synced rounds are synced in the segment's file. Recycling waits until synced reaches target.
	synced, target uint64
	// urgent rounds are synced even if the committer never returns; see RescueJournaled.
	urgent uint64
}

// syncDueLocked reports whether the journaled bytes must now be written to the tail's file.
func (f *flusher) syncDueLocked() bool {
	r := &f.rounds
	if r.synced == r.ended {
		return false
	}
	tail := f.log.segs.tail()
	return r.synced < r.target && r.target <= r.ended || tail.durable-tail.synced > f.unsyncedLimit() ||
		f.needsFilesLocked()
}

// unsyncedLimit is between half of maxUnsynced and all of it. It differs between replicas, because those of a topic
// grow at the same rate, and would all sync at the same moment.
func (f *flusher) unsyncedLimit() int64 {
	const spread = maxUnsynced / 2
	const step = spread * 618 / 1000 // the golden ratio keeps the limits of consecutive ids far apart
	return maxUnsynced - int64(uint64(f.log.replicaID)*step%spread)
}

// completeTail writes the journaled bytes of a failed log to their file, and syncs it. It requires exclusive access.
// With rewrite, the file must not be synced again, so it is replaced by a copy (E10).
func (d *replicaDir) completeTail(journaled []extent, rewrite bool) error {
	name := journaled[0].seg.path
	file, err := d.fs.OpenRW(name)
	if err != nil {
		return err
	}
	defer file.Close()
	var patches []patch
	for _, e := range journaled {
		patches = append(patches, patch{pos: e.pos, data: e.data})
	}
	patched, err := withPatches(file, patches)
	switch {
	case err != nil:
		return err
	case len(patched.patches) == 0:
		return fmt.Errorf("%w: %s has %d bytes, but %d were synced", vtop.ErrReplicaLost, name, patched.size,
			patches[0].pos)
	case rewrite:
		return vfs.CopyAtomic(d.fs, name, patched, patches[len(patches)-1].end())
	}
	return patched.apply()
}

// RescueJournaled starts to write all journaled bytes to their segments, and does not wait. It is for a journal that
// was deleted, or that hangs on a disk of its own, which may never return.
func (s *Store) RescueJournaled() {
	for _, l := range s.table.all() {
		l.mu.Lock()
		if r := &l.flusher.rounds; r.synced < r.ended && !l.shut {
			r.urgent = r.ended
			l.flusher.wakeLocked()
		}
		l.mu.Unlock()
	}
}

// syncTails returns nil once everything that was committed to the write journal before the call is in its segment or
// set aside (I1). It spreads the syncs over at most the given time, unless the journal needs its next file earlier.
func (s *Store) syncTails(spread time.Duration) (failed error) {
	failed = s.unreplayed.settle(s.table)
	tails := unsyncedRounds(s.table.all())
	size := max(recycleParallel, min(len(tails)/recycleGroups, recycleGroups))
	pause := min(spread*time.Duration(size)/time.Duration(len(tails)+1), recyclePause)
	for i, group := range slices.Collect(slices.Chunk(slices.Collect(maps.Keys(tails)), size)) {
		if i > 0 && pause > 0 && s.writes.Due().WaitAtMost(s.stopped, pause) {
			pause = 0 // the journal repeats the signal with each write
		}
		for _, l := range group {
			l.mu.Lock()
			l.flusher.rounds.target = tails[l]
			l.flusher.wakeLocked()
			l.mu.Unlock()
		}
		for _, l := range group {
			if err := l.flusher.waitSynced(tails[l]); err != nil {
				failed = err
			}
		}
	}
	return errors.Join(failed, s.salvage.Flush())
}

// unsyncedRounds returns the logs that need the write journal, each with the number of rounds that it has begun.
func unsyncedRounds(logs []*Log) map[*Log]uint64 {
	rounds := map[*Log]uint64{}
	for _, l := range logs {
		l.mu.Lock()
		if r := l.flusher.rounds; r.synced < r.begun {
			rounds[l] = r.begun
		}
		l.mu.Unlock()
	}
	return rounds
}

// waitSynced waits until the log no longer needs the write journal for its first rounds.
func (f *flusher) waitSynced(rounds uint64) error {
	l := f.log
	l.mu.Lock()
	defer l.mu.Unlock()
	for f.rounds.synced < rounds {
		if l.failure != nil && l.state == StateLost { // it is never reopened
			l.mu.Unlock()
			f.abandon()
			l.mu.Lock()
			return nil
		}
		if l.failure != nil {
			return fmt.Errorf("range %s still needs the write journal: %w: %w", l.rng, vtop.ErrStorage, l.failure)
		}
		if err := l.progress.wait(l.store.stopped, &l.mu); err != nil {
			return err
		}
	}
	return nil
}

// closeWrites removes the files of the write journal, unless a failed log needs it. All flushers must have exited.
func (s *Store) closeWrites() (err error) {
	if s.writes.InUse() {
		if err = s.syncTails(0); err == nil {
			err = s.writes.Clear()
		}
	}
	if err := s.writes.RemoveReleased(); err != nil {
		s.log.Warn("failed to remove the write journal; its old records stay until the next start", "error", err)
	}
	return errors.Join(err, s.writes.Close())
}
