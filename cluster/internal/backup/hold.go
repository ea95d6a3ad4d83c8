package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
)

// Begin starts a planned restore. It first holds the point, so that its cluster keeps the objects.
func (s *Service) Begin(ctx context.Context, plan *Plan) error {
	r := plan.Command.Restore
	hold := archive.Hold{Point: plan.Point.Key(), Restore: r.ID, At: r.At}
	if err := hold.Write(ctx, plan.store, r.Key); errors.Is(err, objstore.ErrNotFound) {
		return err
	} else if err != nil { // the credentials may allow only reads
		plan.Notes = append(plan.Notes, fmt.Sprintf("the restore fails if the point expires meanwhile: %v", err))
	}
	out, err := s.Propose(ctx, &plan.Command)
	if out.Refusal != nil {
		_ = plan.store.Delete(ctx, hold.String()) // or it expires
	}
	return err
}

// holder renews the hold of the running restore on the Raft leader, and deletes it after the restore.
type holder struct {
	*Service
	// checked is when this node last looked at the holds of the restore with that id, which was running or not.
	checked time.Time
	id      uint64
	running bool
}

func (h *holder) step(ctx context.Context) {
	r := h.Machine.State().Restore()
	same := r.ID == h.id && r.Running() == h.running
	if r.ID == 0 || !h.Leads() || same && (!r.Running() || time.Since(h.checked) < time.Hour) {
		return
	}
	store, err := objstore.Open(r.Store, h.Access)
	if err == nil {
		key, _ := archive.ParsePointKey(r.Key) // an invalid key has no holds
		err = h.update(ctx, store, key, r.ID, r.Running())
	}
	if err != nil && ctx.Err() == nil {
		h.Log.Warn("failed to update the hold on a restored point", "error", err) // it expires by itself
	}
	h.checked, h.id, h.running = time.Now(), r.ID, r.Running()
}

func (h *holder) update(ctx context.Context, store objstore.Store, key archive.PointKey, id uint64,
	running bool) error {
	holds, err := archive.ListHolds(ctx, store, key.Cluster)
	var newest archive.Hold
	for _, hold := range holds {
		switch {
		case hold.Restore != id:
		case !running:
			err = errors.Join(err, store.Delete(ctx, hold.String()))
		case hold.At > newest.At:
			newest = hold
		}
	}
	if now := h.Clock.Now(); err == nil && newest.At != 0 && newest.Expired(now.Add(archive.HoldTime*3/4)) {
		return archive.Hold{Point: key, Restore: id, At: now.UnixMilli()}.Write(ctx, store, newest.String())
	}
	return err
}

// heldPoints returns the points of this cluster that restores are reading, by hold. It deletes the expired holds. It
// lists the holds after that, because a restore may have renewed one meanwhile.
func (s *Service) heldPoints(ctx context.Context, now time.Time) (map[archive.Hold]*archive.Point, error) {
	holds, err := archive.ListHolds(ctx, s.store, s.cluster())
	if err != nil {
		return nil, err
	}
	held := map[archive.Hold]*archive.Point{}
	for _, hold := range holds {
		if hold.Expired(now) {
			if err := s.store.Delete(ctx, hold.String()); err != nil {
				return nil, err
			}
			return s.heldPoints(ctx, now)
		}
		if p, err := hold.Read(ctx, s.store); err == nil {
			held[hold] = p
		} else if !errors.Is(err, objstore.ErrNotFound) {
			return nil, err
		}
	}
	return held, nil
}
