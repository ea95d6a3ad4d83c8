package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/backup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/service/archive"
)

// pointPause is the age of the last point from which segments that wait for a point ask for one.
const pointPause = time.Minute

// mover tiers the segments of the ranges that this node leads. It makes no second copy: a segment leaves the disks when
// the last point has it, and this node has read its object back.
type mover struct {
	*Service

	// turn guards the other fields. It is held while a point is read, so it is not a mutex.
	turn *semaphore.Weighted
	// sealed has the objects of the catalogued segments in the point with that id.
	point  uint64
	sealed map[segmentID]*candidate
	// failure is why the last point could not be read, at the time failed.
	failure       error
	failed, asked time.Time
}

type segmentID struct {
	r    vtop.Range
	root [32]byte
}

// candidate is an object of the last point. Only the turn of its range uses the other fields.
type candidate struct {
	archive.Object
	verified bool
	maxTime  int64
}

// move tiers the first segments of an offer.
func (m *mover) move(ctx context.Context, o offer) (err error) {
	st := m.Machine.State()
	rg, ok := st.Range(o.Range)
	if !ok || rg.Lease.Epoch != o.Epoch {
		return nil
	}
	if b := st.Backups(); backup.Disagrees(b) {
		return errors.New(b.Stuck)
	}
	point, sealed, err := m.lastPoint(ctx)
	if err != nil {
		return err
	}
	if unseen := backup.CheckSeen(st, rg); errors.Is(unseen, backup.ErrNotAsked) {
		return m.askForPoint(ctx)
	} else if unseen != nil {
		return cmp.Or(m.askForPoint(ctx), unseen) // the nodes look again for each point
	}
	cmd, bytes := o.TierSegments, int64(0)
	for _, seg := range st.SegmentsIn(o.Range, 0, o.until) {
		c := sealed[segmentID{o.Range, seg.Root}]
		if c == nil {
			err = m.askForPoint(ctx)
			break
		} else if err = m.verify(ctx, o.Range, c); err != nil {
			break
		}
		cmd.Segments = append(cmd.Segments, c.Stored(c.maxTime))
		if bytes += seg.Bytes; bytes >= turnBytes || len(cmd.Segments) == turnSegments {
			break
		}
	}
	if cmd.Point = point; len(cmd.Segments) == 0 {
		return err
	}
	// After any other refusal, or an unknown outcome, the leader offers again what is still due.
	failed := m.Commit(ctx, &cmd)
	if r, ok := errors.AsType[*fsm.Refusal](failed); ok && r.Code == fsm.CodeLimit {
		return failed
	} else if failed == nil {
		m.log.Info("moved segments to the store", "range", st.RangeName(o.Range), "bytes", bytes,
			"local_start", cmd.Segments[len(cmd.Segments)-1].End)
	}
	return err
}

// lastPoint returns the id and the candidates of the last point. Without a point, it returns none.
func (m *mover) lastPoint(ctx context.Context) (uint64, map[segmentID]*candidate, error) {
	if err := m.turn.Acquire(ctx, 1); err != nil {
		return 0, nil, err
	}
	defer m.turn.Release(1)
	b := m.Machine.State().Backups()
	switch {
	case !b.Keeps(b.Last.ID):
		return 0, nil, nil
	case b.Last.ID == m.point:
		return m.point, m.sealed, nil
	case time.Since(m.failed) < time.Second: // so that not every range waits for a store that hangs
		return 0, nil, m.failure
	}
	p, err := archive.ReadPoint(ctx, m.Store, archive.KeyOf(m.Cluster(), b.Last))
	if err != nil {
		m.failure, m.failed = err, time.Now()
		return 0, nil, err
	}
	sealed := map[segmentID]*candidate{}
	for id, r := range p.Ranges() {
		for _, o := range r.Objects {
			c := m.sealed[segmentID{id, o.Root}]
			if c == nil || c.Object != o {
				c = &candidate{Object: o}
			}
			if !o.IsSlice() {
				sealed[segmentID{id, o.Root}] = c
			}
		}
	}
	m.point, m.sealed = b.Last.ID, sealed
	return m.point, sealed, nil
}

// askForPoint is called for a segment that waits for a new point. It returns the failure of the backups, if any.
func (m *mover) askForPoint(ctx context.Context) error {
	b := m.Machine.State().Backups()
	if b.Failure != "" {
		return fmt.Errorf("backups fail: %s", b.Failure)
	}
	recent := m.Clock.Now().Sub(time.UnixMilli(b.Last.At)).Abs() < pointPause
	if err := m.turn.Acquire(ctx, 1); err != nil {
		return err
	}
	defer m.turn.Release(1)
	if !recent && b.Open.ID == 0 && !b.Progress.Running && max(b.Requested, b.RoutineRequested) <= b.Last.Index &&
		time.Since(m.asked) >= pointPause {
		m.asked = time.Now()
		routine := feature.Enabled(feature.RoutinePoints, m.Machine.State().Cluster().Level)
		_ = m.Commit(ctx, &fsm.RequestPoint{Routine: routine}) // or the schedule takes one
	}
	return nil
}

// verify reads an object back, once. It writes a lost one again, which also mends the points.
func (m *mover) verify(ctx context.Context, id vtop.Range, c *candidate) (err error) {
	if c.verified {
		return nil
	}
	key := c.Key(m.Cluster(), id)
	if c.maxTime, err = m.readBack(ctx, key, c.Object); archive.Lost(err) {
		m.log.Error("the store has lost an object: uploading it again", "error", err)
		if failed := m.backups.Rewrite(ctx, id, c.Object); failed != nil {
			return fmt.Errorf("%w; it cannot be uploaded again: %w", err, failed)
		}
		c.maxTime, err = m.readBack(ctx, key, c.Object)
	}
	c.verified = err == nil
	return err
}
