package backup

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
)

// OpenTiered implements tier.Store. Readers of old records yield to the producers, as uploads do.
func (s *Service) OpenTiered(ctx context.Context, seg *fsm.TieredSegment,
	offset, length int64) (body io.ReadCloser, key string, err error) {
	if s.Engine.Pressure.Level() > 0 {
		if err := s.readPacer.Take(ctx, int(min(length, maxPacedRead)), 0); err != nil {
			return nil, "", err
		}
	}
	get := func(p place) (err error) {
		key = p.key
		body, err = p.store.GetPart(ctx, key, offset, length)
		return err
	}
	r := s.Machine.State().Restore()
	if err = ErrNoStore; s.store != nil {
		err = get(place{store: s.store, key: archive.TieredKey(s.cluster(), seg)})
	}
	if _, lent := archive.LoanOf(r).Source(seg.Range); !lent || s.store != nil && !errors.Is(err, objstore.ErrNotFound) {
		return body, key, err
	}
	segments, unread := s.borrowedBy(ctx, r)
	if b, ok := segments[segmentID{seg.Range, seg.Root}]; ok {
		err = firstOf(b.places, get)
	} else if unread != nil {
		err = unread
	}
	return body, key, err
}

// maxPacedRead keeps the one request that reads a whole segment from delaying all others for long.
const maxPacedRead = 64 << 20

// TierPause returns how long a client that has just got so many bytes of tiered records must wait for more.
func (s *Service) TierPause(bytes int) time.Duration {
	if s.Engine.Pressure.Level() == 0 {
		return 0
	}
	return min(s.sendPacer.Reserve(bytes), maxTierPause)
}

// maxTierPause keeps a client from concluding that its range is stuck.
const maxTierPause = 10 * time.Second
