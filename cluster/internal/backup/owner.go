package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
)

var (
	errCopy = errors.New("the store has points with this cluster's id that it does not know")
	// errOtherStore keeps a mount point without its volume from filling the disk below it.
	errOtherStore = errors.New("the store has none of this cluster's points. Check --store, and that its volume is " +
		"mounted. To begin again in an empty store, run vtopctl store claim")
)

// listOwnPoints returns the cluster's points in the store. It fails unless they agree with a state.
func listOwnPoints(ctx context.Context, store objstore.Store, st *fsm.State) ([]archive.PointKey, error) {
	keys, err := archive.ListPoints(ctx, store, st.Cluster().ID)
	return keys, cmp.Or(err, checkOwner(st.Backups(), keys))
}

func checkOwner(b fsm.Backups, keys []archive.PointKey) error {
	if others := foreign(b, keys); len(others) > 0 {
		return fmt.Errorf("%w, such as %s. Stop any copy of this cluster, then run vtopctl store claim", errCopy,
			others[len(others)-1].Name())
	}
	if len(b.Points) > 0 && len(keys) == 0 {
		return errOtherStore
	}
	return nil
}

// foreign returns the points in the store that the metadata does not know.
func foreign(b fsm.Backups, keys []archive.PointKey) []archive.PointKey {
	known := setOf(b.Abandoned, b.Expired, []uint64{b.Open.ID})
	for _, p := range b.Points {
		known[p.ID] = true
	}
	return slices.DeleteFunc(slices.Clone(keys), func(k archive.PointKey) bool { return known[k.ID] })
}

func setOf(lists ...[]uint64) map[uint64]bool {
	set := map[uint64]bool{}
	for _, id := range slices.Concat(lists...) {
		set[id] = true
	}
	return set
}

// Claim accepts the store as it is. Unknown points with this cluster's id become its own, and expire like the others.
// Points that the store lacks are forgotten. It returns the numbers of both.
func (s *Service) Claim(ctx context.Context) (claimed, forgotten int, _ error) {
	before := s.Machine.State().Backups()
	keys, err := archive.ListPoints(ctx, s.Store, s.cluster())
	if err = cmp.Or(err, s.CatchUp(ctx)); err != nil {
		return 0, 0, err
	}
	b, cmd := s.Machine.State().Backups(), new(fsm.UpdatePoints)
	for _, p := range before.Points {
		if !slices.Contains(keys, archive.KeyOf(s.cluster(), p)) {
			cmd.Forget = append(cmd.Forget, p.ID)
		}
	}
	unknown := foreign(before, foreign(b, keys))
	if len(b.Points)+len(unknown) > fsm.MaxPoints-crowded { // the metadata cannot list them all until the next sweep
		if cmd.Expire, err = s.expiredWith(b, unknown); err != nil {
			return 0, 0, err
		}
	}
	summaries, err := archive.ReadSummaries(ctx, s.Store, foreign(fsm.Backups{Expired: cmd.Expire}, unknown))
	if err != nil {
		return 0, 0, err
	}
	for _, p := range summaries {
		cmd.Claim = append(cmd.Claim, p.Point)
	}
	return len(unknown), len(cmd.Forget), s.propose(ctx, cmd)
}

// expiredWith returns the points that would expire if the cluster had some more.
func (s *Service) expiredWith(b fsm.Backups, more []archive.PointKey) ([]uint64, error) {
	clock, err := s.Clock.Expiry()
	b.Points = slices.Clone(b.Points)
	for _, key := range more {
		b.Points = append(b.Points, key.Point())
	}
	return expired(b, clock.Now, s.Keep), err
}
