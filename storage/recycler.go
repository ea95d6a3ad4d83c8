package storage

import (
	"time"

	"github.com/vtop-log/vtop/internal/base/diskreserve"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// recycler recycles the write journal, and fits the size of its files to the load. One goroutine uses it.
type recycler struct {
	store *Store
	sizer journalSizer
}

func newRecycler(s *Store) *recycler {
	return &recycler{s, journalSizer{least: s.opt.JournalBytes, most: s.opt.MaxJournalBytes}}
}

// run recycles the write journal when it asks for a new file and at regular times, until Close.
func (r *recycler) run() {
	s := r.store
	for due, ticks := s.writes.Due(), recycleTicks; ; {
		began := time.Now()
		select {
		case <-s.stopped.Done():
			return
		case <-due:
		case <-time.After(time.Duration(ticks) * s.opt.TickInterval):
		}
		due, ticks = s.writes.Due(), recycleTicks
		err := r.recycle(time.Now(), time.Since(began)/recycleShare)
		if err != nil && s.stopped.Err() == nil {
			s.log.Warn("failed to recycle the write journal; small writes may be slower until a retry succeeds", "error", err)
			due, ticks = nil, recycleRetryTicks
		}
	}
}

// recycle changes the active file, and resizes and erases the one that it has released. See syncTails for spread.
func (r *recycler) recycle(now time.Time, spread time.Duration) error {
	s := r.store
	defer r.erase()
	syncTails := func() error { return s.syncTails(spread) }
	if s.opt.MaxJournalBytes <= s.opt.JournalBytes || !feature.Enabled(feature.GrowingJournal, s.Identity().Level) {
		return s.writes.Recycle(syncTails)
	}
	use := journalUse{ranges: len(unsyncedRounds(s.table.all()))}
	use.bytes, use.nearlyFull = s.writes.Filled()
	if r.room() <= 0 { // Recycle writes a small file, which fails on a full disk
		r.resize(r.sizer.least)
	}
	if err := s.writes.Recycle(syncTails); err != nil {
		return err
	}
	r.resize(r.sizer.next(now, use, r.room()))
	return nil
}

// resize brings the released files closer to a size.
func (r *recycler) resize(size int64) {
	s := r.store
	if err := s.writes.Resize(s.stopped, size); err != nil {
		s.log.Warn("failed to resize the write journal; it continues with its smallest size", "error", err)
	}
}

// erase removes old records from the released files.
func (r *recycler) erase() {
	s := r.store
	if err := s.writes.Erase(s.stopped); err != nil {
		s.log.Warn("failed to erase old records in the write journal", "error", err)
	}
}

// room returns the free space above the reserve. The data disk always counts, because JournalDir may be on it.
func (r *recycler) room() int64 {
	s := r.store
	free, reserve := s.Space()
	room := int64(free) - int64(reserve)
	if s.opt.JournalDir == "" {
		return room
	}
	free, total, err := s.fs.Free(s.writes.Dir())
	if err != nil {
		return 0 // the probe reports a failing disk
	}
	return min(room, int64(free)-int64(diskreserve.Default(total)))
}

const (
	// journalPerRange is the size of a file for each busy range. More would save few disk writes, and a start after
	// a crash would have more to replay.
	journalPerRange = 96 << 10
	// A file that was nearly full grows by at most this factor, so that one burst does not get the largest file.
	journalGrowth = 4
	// A size is kept for one to two periods after it was last needed, because growing again costs disk writes.
	sizePeriod = 2 * time.Minute
	// A file grows by at most one part in roomShare of the free space above the reserve.
	roomShare = 8
	// sizeUnit rounds the growth down, so that small changes of the load or the free space cause no I/O.
	sizeUnit = 1 << 20
)

// journalUse describes a file at the end of its turn.
type journalUse struct {
	// ranges is the number of ranges that must sync their segments before the file is released.
	ranges     int
	bytes      int64
	nearlyFull bool
}

// need returns the size that would have served a use well. A file that was replaced for its age was large enough.
func (u journalUse) need() int64 {
	bytes := u.bytes + u.bytes/4
	if u.nearlyFull {
		bytes = u.bytes * journalGrowth
	}
	return min(bytes, int64(u.ranges)*journalPerRange)
}

// journalSizer decides from the recent needs how large the files of the write journal should be. Each change of the
// file costs a sync for every busy range. So a node with many busy ranges needs a larger file to have as few syncs for
// each byte. It is not safe for concurrent use.
type journalSizer struct {
	// least and most limit the size of a file.
	least, most int64

	// current is the highest need since began, and previous that of the period before.
	current, previous int64
	began             time.Time
}

// next notes a use, and returns the size for the next file. room is the free space above the disk's reserve.
func (s *journalSizer) next(now time.Time, u journalUse, room int64) int64 {
	if now.Sub(s.began) >= sizePeriod {
		s.current, s.previous, s.began = 0, s.current, now
	}
	s.current = max(s.current, u.need())
	extra := min(max(s.current, s.previous)-s.least, room/roomShare) / sizeUnit * sizeUnit
	return max(min(s.least+extra, s.most), s.least)
}
