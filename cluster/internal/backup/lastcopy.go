package backup

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// lastCopy looks in at most maxCandidates points, for searchTime.
const maxCandidates, searchTime = 6, 4 * time.Second

// AddToRecovery adds to the plan of a recovery the point from which lost records of r can be restored.
func (s *Service) AddToRecovery(ctx context.Context, r *fsm.Range, plan *adminapi.RecoverPlan) {
	var err error
	if plan.Backup, err = s.lastCopy(ctx, r, plan.Applied); err != nil {
		plan.Warnings = append(plan.Warnings, adminapi.Reason{Subject: "store", Hint: "run vtopctl backup verify",
			Message: "a point that may have lost records cannot be read: " + err.Error()})
	}
	addLostInBackup(plan)
}

// addLostInBackup lists the offsets that only the point has. The floor lags, but its records were committed.
func addLostInBackup(plan *adminapi.RecoverPlan) {
	known := plan.KeepEnd
	for _, lost := range plan.Lost {
		known = max(known, lost.To)
	}
	if plan.Backup != nil && plan.Backup.To > known {
		plan.Lost = append(plan.Lost, adminapi.LostOffsets{From: known, To: plan.Backup.To, Promised: true})
		plan.NothingLost = false
	}
}

// lastCopy returns the point that has the most records of a range, or nil if none has any. r is the range before its
// recovery, which may be applied by now. The error is that of a point that may have more, but could not be read. If the
// store does not answer at all, the result is the likeliest point.
func (s *Service) lastCopy(ctx context.Context, r *fsm.Range, applied bool) (best *adminapi.RangeBackup, _ error) {
	if s.Store == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, searchTime)
	defer cancel()
	st := s.Machine.State()
	holds := holdsOf(st)
	points := candidates(st.Backups(), holds, r, applied)
	copies, errs := make([]*archive.Range, len(points)), make([]error, len(points))
	parallel.For(len(points), 2, func(i int) { copies[i], errs[i] = s.copyIn(ctx, points[i], r) })
	described := s.Describe(holds, points...)
	for i, found := range copies {
		// Of equal copies, the latest has the most of other ranges, but a complete point has no torn transactions.
		if found != nil && (best == nil || int64(found.End()) > best.To ||
			int64(found.End()) == best.To && best.Point.StaleRanges > 0 && points[i].Stale == 0) {
			best = &adminapi.RangeBackup{Point: described[i], From: int64(found.Start()), To: int64(found.End())}
		}
	}
	err := cmp.Or(errs...)
	if best == nil && err != nil && !archive.Lost(err) {
		best = &adminapi.RangeBackup{Point: described[0], From: adminapi.Unknown, To: adminapi.Unknown}
	}
	return best, err
}

// candidates returns the points that a recovery holds or will hold, and other held ones, the latest first. It leaves
// out those from before an earlier recovery of the range, because they have other records at its offsets.
func candidates(b fsm.Backups, holds Holds, r *fsm.Range, applied bool) (points []fsm.Point) {
	var recovered int64
	for _, lost := range r.LostOffsets {
		recovered = lost.At
	}
	for _, p := range slices.Backward(byTime(b.Points)) {
		_, held := holds[p.ID]
		last := p == b.Last || p == b.Complete
		if (held || last && !applied) && (p.At > recovered || p == b.Last) && (last || len(points) < maxCandidates-2) {
			points = append(points, p)
		}
	}
	return points
}

// copyIn returns a range as a point has it, or nil if that has none of its records.
func (s *Service) copyIn(ctx context.Context, point fsm.Point, r *fsm.Range) (*archive.Range, error) {
	p, err := archive.ReadPoint(ctx, s.Store, archive.KeyOf(s.Cluster(), point))
	if err != nil {
		return nil, err
	}
	for id, stored := range p.Ranges() {
		if id == r.ID && stored.End() > stored.Start() {
			return stored, nil
		}
	}
	return nil, nil
}
