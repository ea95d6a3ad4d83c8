package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
	"github.com/vtop-log/vtop/wait"
)

// A restored topic serves before its tiered objects are in the cluster's own folder. Until the Raft leader has copied
// them there, they are borrowed from the restored point, on which the restore keeps its hold.

const (
	// maxLoans limits a chain of restores, each from a point that was taken before the previous one had its copies.
	maxLoans = 8
	// placesTime is how long a node remembers where borrowed objects are.
	placesTime = time.Minute
	// ownPause is the time between two tries of a copy. Each lists the store.
	ownPause = 5 * time.Second
)

// place is where a borrowed object may be. If err is set, the point that says so could not be read.
type place struct {
	store objstore.Store
	key   string
	err   error
}

// borrowed is a tiered segment of a restored point, with the places to try.
type borrowed struct {
	fsm.StoredSegment
	places []place
}

// loanCache has the result of readLoan for the restore with that id.
type loanCache struct {
	// turn is held while the point is read, so it is not a mutex.
	turn     chan struct{}
	id       uint64
	read     time.Time
	segments map[segmentID]borrowed
}

// readLoan returns the segments of a loan by the ids that they have in the borrowing cluster.
func (s *Service) readLoan(ctx context.Context, loan *archive.Loan, depth int) (map[segmentID]borrowed, error) {
	if loan == nil || depth == maxLoans {
		return nil, nil
	}
	store, err := objstore.Open(loan.Store, s.Access)
	if err != nil {
		return nil, err
	}
	key, _ := archive.ParsePointKey(loan.Key) // an invalid key is not found
	p, err := archive.ReadHeldPoint(ctx, store, key)
	if err != nil {
		return nil, err
	}
	earlier, unread := s.readLoan(ctx, p.Loan, depth+1)
	ids := map[vtop.TopicID]vtop.TopicID{}
	for _, t := range loan.Topics {
		ids[t.Source] = t.ID
	}
	out := map[segmentID]borrowed{}
	for from, r := range p.Ranges() {
		topic, restored := ids[from.Topic]
		if !restored {
			continue
		}
		for _, seg := range r.Tier {
			places := []place{{store: store, key: archive.ObjectOf(seg).Key(p.Cluster, from)}}
			if places = append(places, earlier[segmentID{from, seg.Root}].places...); unread != nil {
				places = append(places, place{err: unread})
			}
			out[segmentID{vtop.Range{Topic: topic, Index: from.Index}, seg.Root}] = borrowed{seg, places}
		}
	}
	return out, nil
}

func (s *Service) borrowedBy(ctx context.Context, r fsm.Restore) (map[segmentID]borrowed, error) {
	c := &s.loan
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if c.id != r.ID || time.Since(c.read) > placesTime {
		segments, err := s.readLoan(ctx, archive.LoanOf(r), 0)
		if err != nil {
			return nil, err
		}
		c.id, c.read, c.segments = r.ID, time.Now(), segments
	}
	return c.segments, nil
}

// firstOf calls try for each place, until one has the object.
func firstOf(places []place, try func(place) error) (err error) {
	for i, p := range places {
		failed := p.err
		if failed == nil {
			failed = try(p)
		}
		if !errors.Is(failed, objstore.ErrNotFound) {
			return failed
		} else if i == 0 {
			err = failed
		}
	}
	return err
}

// ownStep copies the borrowed objects on the Raft leader. The next leader skips those that exist.
func (s *Service) ownStep(ctx context.Context) {
	r := s.Machine.State().Restore()
	if r.Step != fsm.RestoreOwning || !s.Leads() {
		return
	}
	ctx, stop := while(ctx, func() bool {
		now := s.Machine.State().Restore()
		return now.ID == r.ID && now.Step == r.Step && s.Leads()
	})
	defer stop()
	c := &copier{Service: s, restore: r}
	err := c.run(ctx)
	report := &fsm.UpdateRestore{ID: r.ID, Tier: c.progress()}
	switch {
	case ctx.Err() != nil:
		return
	case err != nil:
		report.Tier.Waiting = fsm.Clip(err.Error())
	case c.lost != nil:
		report.Tier.Waiting = fsm.Clip(c.lost.Error())
	default:
		report.Tier.Done = true
	}
	if report.Tier.Waiting != r.Tier.Waiting && !report.Tier.Done {
		s.Log.Error("failed to copy tiered segments", "error", errors.Join(err, c.lost))
	}
	if report.Tier != r.Tier {
		_, _ = s.Propose(ctx, report) // or after the next try
	}
	if !report.Tier.Done {
		_ = wait.Sleep(ctx, ownPause)
	}
}

// copier is one try of ownStep. It continues past a lost object, so that the cluster gets all others. The step ends
// only when that object is back, or its records are deleted.
type copier struct {
	*Service
	restore     fsm.Restore
	done, total atomic.Int64

	mu   sync.Mutex
	lost error
}

func (c *copier) progress() fsm.TierProgress {
	if c.total.Load() == 0 {
		return fsm.TierProgress{Bytes: c.restore.Tier.Bytes, Total: c.restore.Tier.Total}
	}
	return fsm.TierProgress{Bytes: c.done.Load(), Total: c.total.Load()}
}

func (c *copier) run(ctx context.Context) error {
	if c.store == nil {
		return fmt.Errorf("node %s: %w", c.Self, ErrNoStore)
	}
	segments, err := c.borrowedBy(ctx, c.restore)
	if archive.Lost(err) {
		segments = c.withoutPlaces(err)
	} else if err != nil {
		return err
	}
	missing, err := c.missing(ctx, segments)
	if err != nil {
		return err
	}
	reporting, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() {
		for range wait.Ticks(reporting, 5*time.Second) {
			_, _ = c.Propose(reporting, &fsm.UpdateRestore{ID: c.restore.ID, Tier: c.progress()}) // for display only
		}
	})
	turns := make(chan struct{}, transfers)
	return forEach(ctx, missing, func(ctx context.Context, seg *fsm.TieredSegment) error {
		turns <- struct{}{}
		defer func() { <-turns }()
		return c.copy(ctx, seg, segments[segmentID{seg.Range, seg.Root}].places)
	})
}

// withoutPlaces returns the borrowed segments that the ranges still have, if the restored point is lost.
func (c *copier) withoutPlaces(cause error) map[segmentID]borrowed {
	st, out := c.Machine.State(), map[segmentID]borrowed{}
	for _, t := range c.restore.Topics {
		for rg := range st.RangesOfTopic(t.ID) {
			for seg := range st.TieredFrom(rg.ID, 0) {
				if t.Tiered != 0 && seg.Index == t.Tiered {
					out[segmentID{rg.ID, seg.Root}] = borrowed{seg.StoredSegment, []place{{err: cause}}}
				}
			}
		}
	}
	return out
}

// missing returns the segments that the cluster's folder lacks, oldest first. They include those that retention has
// deleted since, because a point may refer to them.
func (c *copier) missing(ctx context.Context, segments map[segmentID]borrowed) (out []*fsm.TieredSegment, _ error) {
	sizes, err := archive.Sizes(ctx, c.store, c.cluster())
	if err != nil {
		return nil, err
	}
	indexes := map[vtop.TopicID]uint64{}
	for _, t := range c.restore.Topics {
		indexes[t.ID] = t.Tiered
	}
	for id, b := range segments {
		seg := &fsm.TieredSegment{Range: id.r, StoredSegment: b.StoredSegment}
		seg.Index = indexes[id.r.Topic]
		if c.total.Add(seg.Bytes); sizes[archive.TieredKey(c.cluster(), seg)] == seg.Size {
			c.done.Add(seg.Bytes)
		} else {
			out = append(out, seg)
		}
	}
	slices.SortFunc(out, func(a, b *fsm.TieredSegment) int {
		return cmp.Or(cmp.Compare(a.Base, b.Base), a.Range.Compare(b.Range))
	})
	return out, nil
}

func (c *copier) copy(ctx context.Context, seg *fsm.TieredSegment, places []place) error {
	err := firstOf(places, func(p place) error {
		return archive.CopyObject(ctx, p.store, p.key, c.store, archive.TieredKey(c.cluster(), seg),
			archive.ObjectOf(seg.StoredSegment), func(bytes int) error { return c.pacer.Take(ctx, bytes, 0) })
	})
	if archive.Lost(err) {
		c.mu.Lock()
		defer c.mu.Unlock()
		st := c.Machine.State()
		if rg, exists := st.Range(seg.Range); exists && rg.Start() < seg.End {
			c.lost = fmt.Errorf("%s below offset %d: %w", st.RangeName(seg.Range), seg.End, err)
		}
		return nil
	}
	if err == nil {
		c.done.Add(seg.Bytes)
	}
	return err
}
