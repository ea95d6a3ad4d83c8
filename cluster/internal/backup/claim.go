package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

// maxClaimed limits the points that one claim holds, because every sweep reads them. A cluster with the default
// settings keeps fewer, unless it finds a copy of itself.
const maxClaimed = 750

// dropTime limits awaitDroppedTiers.
const dropTime = 15 * time.Second

// ErrNoClaim marks the refusal of a claim.
var ErrNoClaim = errors.New("cannot claim the store")

// Claim accepts the store as it is. Points that the store lacks are forgotten. Unknown points with this cluster's id
// become its own. They are of other histories, and nothing says where each of those ends, so all are held.
func (s *Service) Claim(ctx context.Context) (*adminapi.StoreClaim, error) {
	before := s.Machine.State().Backups()
	keys, err := archive.ListPoints(ctx, s.Store, s.Cluster())
	if err = cmp.Or(err, s.CatchUp(ctx)); err == nil && len(keys) == 0 {
		err = s.findTiered(ctx)
	}
	if err != nil {
		return nil, err
	}
	st, cmd := s.Machine.State(), new(fsm.UpdatePoints)
	for _, p := range before.Points {
		if !slices.Contains(keys, archive.KeyOf(s.Cluster(), p)) {
			cmd.Forget = append(cmd.Forget, p.ID)
		}
	}
	unknown := foreign(before, foreign(st.Backups(), keys))
	if cmd.Expire, err = s.makeRoom(st, unknown); err != nil {
		return nil, err
	}
	summaries, err := archive.ReadSummaries(ctx, s.Store, foreign(fsm.Backups{Expired: cmd.Expire}, unknown))
	if err != nil {
		return nil, err
	}
	now := s.Clock.Now().UnixMilli()
	for _, p := range summaries {
		if cmd.Claim = append(cmd.Claim, p.Point); feature.Enabled(feature.HeldPoints, st.Cluster().Level) {
			cmd.Hold = append(cmd.Hold, fsm.HeldPoint{ID: p.ID, Since: now, Reason: "the store was claimed"})
		}
	}
	s.claimed.Store(true)
	if err := s.Commit(ctx, cmd); err != nil {
		return nil, err
	}
	return &adminapi.StoreClaim{Claimed: len(unknown), Forgotten: len(cmd.Forget), Expired: len(unknown) - len(cmd.Claim),
		Ends: s.endsOf(cmd.Claim)}, nil
}

// endsOf returns the last points of each history among some claimed ones, or nil.
func (s *Service) endsOf(claimed []fsm.Point) (out *adminapi.ClaimedEnds) {
	holds := holdsOf(s.Machine.State())
	for _, history := range histories(claimed) {
		ends := s.Describe(holds, lastOf(history)...)
		if out != nil {
			out.Earlier = append(out.Earlier, ends...)
			continue
		}
		out = &adminapi.ClaimedEnds{Last: ends[0]}
		if p := &ends[len(ends)-1]; p.StaleRanges == 0 {
			out.LastComplete = p
		}
	}
	return out
}

// findTiered returns an error if a store without points has none of the cluster's tiered segments either. One of them
// proves that it is the right store.
func (s *Service) findTiered(ctx context.Context) error {
	s.awaitDroppedTiers(ctx)
	st, stored := s.Machine.State(), archive.NewListing(s.Store)
	tiered := ownTiered(st)
	if tiered == "" {
		return nil
	}
	for seg := range st.TieredSegments() {
		if err := stored.Check(ctx, archive.Places(s.Cluster(), seg), seg.Size); !archive.Lost(err) {
			return err
		}
	}
	return fmt.Errorf("%w: the store is empty, but should have the only copy of records of %s. Check --store, and "+
		"that its volume is mounted. If it is lost, first delete all tiered records, by turning tiering off", ErrNoClaim,
		tiered)
}

// awaitDroppedTiers gives the leaders of ranges a moment to delete the tiered segments that were just given up.
func (s *Service) awaitDroppedTiers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, dropTime)
	defer cancel()
	for t := range s.Machine.State().StoredTopics() {
		for topicconfig.ParseTiering(t.Settings()).Drop && s.Machine.State().TieredBytes(t.ID) > 0 {
			if wait.Sleep(ctx, tryPause) != nil {
				return
			}
		}
	}
}

// makeRoom returns the points that must expire so that the metadata can list the unknown ones: first its own, as a
// sweep would choose them, and then unknown ones.
func (s *Service) makeRoom(st *fsm.State, unknown []archive.PointKey) (ids []uint64, _ error) {
	room := limits.Points - crowded - len(st.Backups().Points)
	if room < min(len(unknown), maxClaimed) {
		clock, err := s.Clock.Expiry()
		if err != nil {
			return nil, err
		}
		ids = s.expiredIn(st, clock.Now)
	}
	return append(ids, densest(unknown, len(unknown)-min(max(room+len(ids), crowded/2), maxClaimed))...), nil
}

// densest returns the n points that a later one follows soonest. So the last one stays, and so does the last one before
// an outage. keys are in order of time.
func densest(keys []archive.PointKey, n int) (ids []uint64) {
	gaps, next := map[uint64]int64{}, map[bool]int64{false: math.MaxInt64, true: math.MaxInt64}
	for _, key := range slices.Backward(keys) {
		gaps[key.ID], next[key.Partial] = next[key.Partial]-max(key.At, 0), key.At
	}
	for _, key := range keys {
		ids = append(ids, key.ID)
	}
	slices.SortStableFunc(ids, func(a, b uint64) int { return cmp.Compare(gaps[a], gaps[b]) })
	return ids[:max(n, 0)]
}
