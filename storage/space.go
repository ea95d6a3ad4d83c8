package storage

import (
	"cmp"
	"fmt"
	"sync/atomic"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/diskreserve"
)

// space tracks the free space of the data disk and its reserve. It takes no lock, and is safe for concurrent use.
type space struct {
	*storeDir
	// fixed is Options.Reserve.
	fixed uint64
	// buffered counts the pending bytes in the write buffers of all logs.
	buffered atomic.Int64
	// free is the last measured free space. reserve is the amount that must stay free.
	free, reserve atomic.Uint64
	// unmeasured counts the bytes that logs have written since free was measured.
	unmeasured atomic.Uint64
}

// Admits returns vtop.ErrNoSpace if the free space minus the buffered bytes is below the reserve. The reserve is kept
// for promises, manifests, log start updates and the metadata. Admits does no I/O.
func (s *Store) Admits() error { return s.space.check(0) }

// check returns vtop.ErrNoSpace if writing this many more bytes would use the reserve.
func (s *space) check(bytes int64) error {
	return s.checkAbove(s.reserve.Load(), bytes)
}

// compactionReserve returns the free space that a new output of compaction must leave. While the disk is so full that
// clients are refused anyway, compaction may use half of the reserve: it can free space only by writing first.
func (s *space) compactionReserve() uint64 {
	if s.check(0) != nil {
		return s.reserve.Load() / 2
	}
	return s.reserve.Load()
}

func (s *space) checkAbove(reserve uint64, bytes int64) error {
	free, buffered := s.free.Load(), uint64(max(s.buffered.Load(), 0))
	if free >= reserve+buffered+uint64(bytes) {
		return nil
	}
	return fmt.Errorf("%w: %d bytes are free in %s, %d are kept in reserve", vtop.ErrNoSpace, free, s.dir, reserve)
}

// Space returns the last measured free space and the size of the reserve.
func (s *Store) Space() (free, reserve uint64) { return s.space.free.Load(), s.space.reserve.Load() }

// leastUnmeasured keeps a tiny reserve from causing a measurement after every write.
const leastUnmeasured = 1 << 20

// wrote measures the free space early if the logs could otherwise run through the reserve before the next probe.
func (s *space) wrote(bytes int64) {
	if s.unmeasured.Add(uint64(bytes)) >= max(s.reserve.Load()/4, leastUnmeasured) {
		_ = s.measure() // the next probe reports a failure
	}
}

// measure updates the free space and the reserve.
func (s *space) measure() error {
	s.unmeasured.Store(0)
	free, total, err := s.fs.Free(s.dir)
	if err != nil {
		return fmt.Errorf("%w: free space of %s: %w", vtop.ErrStorage, s.dir, err)
	}
	reserve := cmp.Or(s.fixed, diskreserve.Default(total))
	before := s.free.Swap(free)
	if s.reserve.Swap(reserve) == 0 {
		before = free
	}
	switch {
	case free < reserve && before >= reserve:
		s.log.Error("the disk is nearly full: rejecting writes until space is freed", "free", free, "reserve", reserve)
	case free >= reserve && before < reserve:
		s.log.Info("the disk has enough free space again", "free", free, "reserve", reserve)
	}
	return nil
}
