package storage

import (
	"time"

	"github.com/vtop-log/vtop/internal/base/diskreserve"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/storage/internal/journalsize"
)

// recycler recycles the write journal, and fits the size of its files to the load. One goroutine uses it.
type recycler struct {
	store *Store
	sizer journalsize.Sizer
}

func newRecycler(s *Store) *recycler {
	return &recycler{s, journalsize.Sizer{Least: s.opt.JournalBytes, Most: s.opt.MaxJournalBytes}}
}

// recycle changes the active file, and resizes the one that it has released. See syncTails for spread.
func (r *recycler) recycle(now time.Time, spread time.Duration) error {
	s := r.store
	syncTails := func() error { return s.syncTails(spread) }
	if s.opt.MaxJournalBytes <= s.opt.JournalBytes || !feature.Enabled(feature.GrowingJournal, s.Identity().Level) {
		return s.writes.Recycle(syncTails)
	}
	use := journalsize.Use{Ranges: len(unsyncedRounds(s.allLogs()))}
	use.Bytes, use.NearlyFull = s.writes.Filled(inside.Key{})
	if r.room() <= 0 { // Recycle writes a small file, which fails on a full disk
		r.resize(r.sizer.Least)
	}
	if err := s.writes.Recycle(syncTails); err != nil {
		return err
	}
	r.resize(r.sizer.Next(now, use, r.room()))
	return nil
}

// resize brings the released files closer to a size.
func (r *recycler) resize(size int64) {
	s := r.store
	if err := s.writes.Resize(s.stopped, inside.Key{}, size); err != nil {
		s.log.Warn("failed to resize the write journal; it continues with its smallest size", "error", err)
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
