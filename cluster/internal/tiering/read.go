package tiering

import (
	"cmp"
	"context"
	"io"
	"slices"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/wait"
)

const (
	// maxPacedRead keeps a request that reads a whole segment from delaying all others for long.
	maxPacedRead = 64 << 20
	// maxReaderPause keeps a client from concluding that its range is stuck.
	maxReaderPause = 10 * time.Second
)

// OpenTiered implements tierread.Store. It tries the lenders first, because the own key may have a copy that failed.
func (s *Service) OpenTiered(ctx context.Context, seg *fsm.TieredSegment,
	offset, length int64) (_ io.ReadCloser, key string, failure error) {
	if s.takesWrites() {
		if err := s.downloads.Take(ctx, int(min(length, maxPacedRead)), 0); err != nil {
			return nil, "", err
		}
	}
	places := archive.Places(s.Cluster(), seg)
	for _, place := range slices.Concat(places[1:], places[:1]) {
		store, err := s.backups.StoreAt(place.Store)
		var body io.ReadCloser
		if err == nil {
			body, err = store.Get(ctx, place.Key, offset, length)
		}
		if err == nil {
			return body, place.Key, nil
		}
		failure = cmp.Or(failure, err)
	}
	return nil, "", failure
}

// ReportTiered implements tierread.Store.
func (s *Service) ReportTiered(seg *fsm.TieredSegment, err error) {
	s.note(Trouble{Range: seg.Range, Kind: Reading, End: seg.End, Err: err})
}

// Pause returns how long a client that has just got so many bytes of tiered records must wait for more.
func (s *Service) Pause(bytes int) time.Duration {
	if !s.takesWrites() {
		return 0
	}
	return min(s.responses.Reserve(bytes), maxReaderPause)
}

// takesWrites reports whether readers have producers to yield to.
func (s *Service) takesWrites() bool { return s.Engine.Pressure.Level() > 0 && s.Disk.Admits() == nil }

// followProducers lets a reader catch up with the producers, however busy those are.
func (s *Service) followProducers(ctx context.Context) {
	for counted := uint64(0); wait.Sleep(ctx, wait.UntilTick(time.Second)) == nil; {
		appended := s.Engine.Pressure.Appended()
		s.downloads.Wrote(int64(appended - counted))
		s.responses.Wrote(int64(appended - counted))
		counted = appended
	}
}
