package backup

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/parallel"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/wait"
)

const (
	// pointPause is the age of the last point from which segments that wait for a point ask for one.
	pointPause = time.Minute
	// moveBytes and moveSegments end the work on one range in a round, so that all ranges get their turn.
	moveBytes, moveSegments = 256 << 20, 256
)

// offer is the argument of Offer.
type offer struct {
	cmd   fsm.TierSegments
	until vtop.Offset
}

// offers has the ranges whose leader wants to tier segments.
type offers struct {
	mu      sync.Mutex
	byRange map[vtop.Range]offer
}

// Offer implements replica.Tiers.
func (s *Service) Offer(cmd fsm.TierSegments, until vtop.Offset) bool {
	if s.store == nil {
		return false
	}
	s.offers.mu.Lock()
	defer s.offers.mu.Unlock()
	s.offers.byRange[cmd.Range] = offer{cmd, until}
	return true
}

// take returns the offers in the order of their ranges, and forgets them.
func (o *offers) take() []offer {
	o.mu.Lock()
	defer o.mu.Unlock()
	taken := slices.SortedFunc(maps.Values(o.byRange), func(a, b offer) int { return a.cmd.Range.Compare(b.cmd.Range) })
	clear(o.byRange)
	return taken
}

// mover tiers the segments of the ranges that this node leads. It uploads nothing: a segment leaves the disks only when
// the last point has it, and this node has read its object back.
type mover struct {
	*Service
	// objects has what the point with that id has of tiered topics. read is when it was loaded.
	point   uint64
	objects map[segmentID]archive.Object
	read    time.Time
	asked   time.Time
	retry   wait.Retry

	mu sync.Mutex
	// verified has the latest timestamp of each object that was read back and is not tiered yet.
	verified map[archive.Object]int64
}

// errNoPoint means that the last point lacks a segment.
var errNoPoint = errors.New("the segment waits for the next backup")

func (m *mover) step(ctx context.Context) {
	if m.retry.Left() > 0 || m.Machine.State().Backups().Open.ID != 0 {
		return
	}
	offers := m.offers.take()
	if len(offers) == 0 {
		return
	}
	errs := make([]error, len(offers))
	loaded := m.loadPoint(ctx)
	parallel.For(len(offers), transfers, func(i int) {
		if errs[i] = loaded; loaded == nil {
			errs[i] = m.move(ctx, offers[i])
		}
	})
	progress := false
	for i, err := range errs {
		if progress = progress || err == nil; errors.Is(err, errNoPoint) {
			m.askForPoint(ctx)
			progress, err = true, nil
		}
		if ctx.Err() == nil {
			m.troubles.note(Trouble{Range: offers[i].cmd.Range, Kind: Moving, Err: err})
		}
	}
	if progress {
		m.retry = wait.Retry{}
	} else {
		m.retry.Failed(time.Second, 30*time.Second)
	}
}

func (m *mover) askForPoint(ctx context.Context) {
	b := m.Machine.State().Backups()
	recent := m.Clock.Now().Sub(time.UnixMilli(b.Last.At)).Abs() < pointPause
	if recent || b.Open.ID != 0 || b.Requested > b.Last.Index || b.Failure != "" || time.Since(m.asked) < pointPause {
		return
	}
	m.asked = time.Now()
	_, _ = m.Propose(ctx, &fsm.RequestPoint{}) // or the schedule takes one
}

// loadPoint reads the last point, if it is new.
func (m *mover) loadPoint(ctx context.Context) error {
	st := m.Machine.State()
	last := st.Backups().Last
	if last.ID == m.point && (last.ID == 0 || time.Since(m.read) < pointPause) { // a setting may have changed
		return nil
	}
	p, err := archive.ReadPoint(ctx, m.store, archive.KeyOf(m.cluster(), last))
	if err != nil {
		return err
	}
	m.point, m.objects, m.read = last.ID, map[segmentID]archive.Object{}, time.Now()
	verified := map[archive.Object]int64{}
	for id, r := range p.Ranges() {
		if t, ok := st.Topic(id.Topic); !ok || t.Config[topicconfig.RemoteStorageEnable] == "" {
			continue
		}
		for _, o := range r.Objects {
			if o.SliceEpoch == vtop.NoEpoch {
				m.objects[segmentID{id, o.Root}] = o
			}
			if maxTime, ok := m.verified[o]; ok {
				verified[o] = maxTime
			}
		}
	}
	m.verified = verified
	return nil
}

// move tiers the first segments of an offer.
func (m *mover) move(ctx context.Context, o offer) (err error) {
	cmd, bytes := o.cmd, int64(0)
	for _, seg := range m.Machine.State().SegmentsIn(cmd.Range, 0, o.until) {
		object, ok := m.objects[segmentID{cmd.Range, seg.Root}]
		var maxTime int64
		if err = errNoPoint; ok {
			maxTime, err = m.readBack(ctx, cmd.Range, object)
		}
		if err != nil {
			break
		}
		cmd.Segments = append(cmd.Segments, fsm.StoredSegment{RestoredSegment: object.RestoredSegment, Index: object.Index,
			Nonce: object.Nonce, Size: object.Size, MaxTime: maxTime})
		if bytes += seg.Bytes; bytes >= moveBytes || len(cmd.Segments) == moveSegments {
			break
		}
	}
	if cmd.Point = m.point; len(cmd.Segments) == 0 {
		return err
	}
	// After any other refusal, or an unknown outcome, the leader offers again what is still due.
	switch out, failed := m.Propose(ctx, &cmd); {
	case out.Refusal != nil && out.Refusal.Code == fsm.CodeLimit:
		return failed
	case failed == nil:
		m.Log.Info("moved segments to the store", "range", m.Machine.State().RangeName(cmd.Range), "bytes", bytes,
			"local_start", cmd.Segments[len(cmd.Segments)-1].End)
	}
	return err
}

// readBack verifies an object, and returns its latest timestamp. It writes a lost one again, which also mends the
// points.
func (m *mover) readBack(ctx context.Context, id vtop.Range, o archive.Object) (int64, error) {
	m.mu.Lock()
	maxTime, ok := m.verified[o]
	m.mu.Unlock()
	if ok {
		return maxTime, nil
	}
	maxTime, err := m.maxTimeOf(ctx, id, o)
	if archive.Lost(err) {
		last := archive.KeyOf(m.cluster(), m.Machine.State().Backups().Last)
		if _, err := archive.ReadPoint(ctx, m.store, last); err != nil {
			return 0, err // it may be another store: see checkSameStore
		}
		m.Log.Error("the store has lost an object: uploading it again", "error", err)
		if _, err = m.upload(ctx, id, o); err == nil {
			maxTime, err = m.maxTimeOf(ctx, id, o)
		}
	}
	if err == nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.verified[o] = maxTime
	}
	return maxTime, err
}

// maxTimeOf verifies every byte of an object, and returns its latest timestamp.
func (s *Service) maxTimeOf(ctx context.Context, id vtop.Range, o archive.Object) (int64, error) {
	r, err := archive.OpenObject(ctx, s.store, o.Key(s.cluster(), id), o)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	index, err := r.Index(func(bytes int) error { return s.pacer.Take(ctx, bytes, 0) })
	if err != nil {
		return 0, err
	}
	return index[len(index)-1].MaxTime, nil
}

// findLost notes the first tiered object of each range that a list of the store lacks. st is older than the list.
func (s *Service) findLost(st *fsm.State, sizes map[string]int64) {
	loan, lost := archive.LoanOf(st.Restore()), map[vtop.Range]Trouble{}
	for seg := range st.TieredSegments() {
		if _, borrowed := loan.Source(seg.Range); borrowed || lost[seg.Range].Err != nil {
			continue
		}
		if err := archive.ObjectOf(seg.StoredSegment).CheckSize(archive.TieredKey(s.cluster(), seg), sizes); err != nil {
			lost[seg.Range] = Trouble{Range: seg.Range, Kind: Lost, End: seg.End, Err: err}
			s.troubles.note(lost[seg.Range])
		}
	}
	s.troubles.forget(func(t Trouble) bool { return t.Kind == Lost && lost[t.Range].Err == nil })
}
