package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/feature"
	"github.com/vtop-log/vtop/internal/objstore"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/staging"
	"github.com/vtop-log/vtop/wait"
)

// restorePause is the time between two tries of a step that has failed.
const restorePause = 2 * time.Second

// source is the point of the running restore.
type source struct {
	*Service
	restore fsm.Restore
	store   objstore.Store
	point   *archive.Point
	topics  map[vtop.TopicID]*archive.Topic
}

func (s *Service) openSource(ctx context.Context, r fsm.Restore) (_ *source, err error) {
	src := &source{Service: s, restore: r, topics: map[vtop.TopicID]*archive.Topic{}}
	if src.store, err = objstore.Open(r.Store, s.Access); err != nil {
		return nil, err
	}
	key, _ := archive.ParsePointKey(r.Key) // an invalid key is not found
	if src.point, err = archive.ReadHeldPoint(ctx, src.store, key); err != nil {
		return nil, err
	}
	for i, t := range src.point.Contents {
		src.topics[t.ID] = &src.point.Contents[i]
	}
	for _, t := range r.Topics {
		if in := src.topics[t.Source]; in == nil || len(in.Ranges) != len(t.Ranges) {
			return nil, fmt.Errorf("point %s: %w: it lacks topic %q", key, vtop.ErrDamaged, t.Name)
		}
	}
	return src, nil
}

// part is one range of a restore.
type part struct {
	*archive.Range
	// from is its id in the point, and to its id in this cluster.
	from, to vtop.Range
}

func (s *source) partOf(t fsm.RestoredTopic, index int) part {
	return part{&s.topics[t.Source].Ranges[index], vtop.Range{Topic: t.Source, Index: int32(index)},
		vtop.Range{Topic: t.ID, Index: int32(index)}}
}

func (s *source) header(ctx context.Context, p part, i int) (archive.Header, error) {
	return archive.ReadHeader(ctx, s.store, p.Objects[i].Key(s.point.Cluster, p.from), p.Objects[i])
}

// ending returns the ending of a range, and all its segments with it.
func (s *source) ending(ctx context.Context, p part) (archive.Ending, []fsm.RestoredSegment, error) {
	if len(p.Objects) == 0 {
		return archive.Ending{}, nil, nil
	}
	last, err := s.header(ctx, p, len(p.Objects)-1)
	if err != nil {
		return archive.Ending{}, nil, err
	}
	e, err := p.Ending(last.Manifest, s.point.At, s.Disk.ProducerLimits())
	if err != nil {
		return e, nil, err
	}
	return e, e.Apply(p.Restored().Segments, s.point.At), nil
}

// whileRunning returns a context that ends with the step of the restore.
func (s *Service) whileRunning(ctx context.Context, r fsm.Restore) (context.Context, func()) {
	return while(ctx, func() bool {
		now := s.Machine.State().Restore()
		return now.ID == r.ID && now.Step == r.Step
	})
}

// stageStep does this node's part of the running restore: first it copies its ranges, and later it adopts them. It
// continues after a crash, because complete segments stay in their staging areas.
func (s *Service) stageStep(ctx context.Context) {
	r := s.Machine.State().Restore()
	me, involved := r.Node(s.Self)
	if !involved || me.Done >= r.Step || r.Step != fsm.RestoreCopying && r.Step != fsm.RestoreAdopting {
		return
	}
	ctx, stop := s.whileRunning(ctx, r)
	defer stop()
	err := s.stageAll(ctx, r, &me)
	if ctx.Err() != nil {
		return
	}
	report := &fsm.UpdateRestore{ID: r.ID, Node: me}
	switch {
	case err == nil:
		report.Node.Done, report.Node.Bytes, report.Node.Waiting = r.Step, me.Total, ""
	case archive.Lost(err) || errors.Is(err, feature.ErrNewer):
		report.Node.Done, report.Failure = r.Step, fsm.Clip(fmt.Sprintf("node %s: %v", s.Self, err))
	default:
		report.Node.Waiting = fsm.Clip(err.Error())
	}
	if err != nil {
		s.Log.Error("failed to restore replicas", "error", err)
	}
	if _, proposed := s.Propose(ctx, report); err != nil || proposed != nil {
		_ = wait.Sleep(ctx, restorePause)
	}
}

// stager copies the ranges of one node.
type stager struct {
	*source
	downloads *semaphore.Weighted
	copied    atomic.Int64
}

func (s *Service) stageAll(ctx context.Context, r fsm.Restore, me *fsm.RestoreNode) error {
	src, err := s.openSource(ctx, r)
	if err != nil {
		return err
	}
	var parts []part
	for _, t := range r.Topics {
		for index, nodes := range t.Ranges {
			if slices.Contains(nodes, s.Self) {
				parts = append(parts, src.partOf(t, index))
			}
		}
	}
	g := &stager{source: src, downloads: semaphore.NewWeighted(transfers)}
	if r.Step == fsm.RestoreAdopting {
		return forEach(ctx, parts, g.adopt)
	}
	reporting, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() {
		for range wait.Ticks(reporting, time.Second) {
			if copied := min(g.copied.Load(), me.Total); copied > me.Bytes {
				me.Bytes, me.Waiting = copied, ""
				_, _ = s.Propose(reporting, &fsm.UpdateRestore{ID: r.ID, Node: *me}) // for display only
			}
		}
	})
	return forEach(ctx, parts, func(ctx context.Context, p part) error {
		_, err := g.stage(ctx, p)
		return err
	})
}

// stage copies the segments that a range's staging area lacks, and returns all that the range has.
func (g *stager) stage(ctx context.Context, p part) ([]fsm.RestoredSegment, error) {
	ending, segments, err := g.ending(ctx, p)
	if err != nil {
		return nil, err
	}
	area, err := g.Disk.Stage(p.to)
	if err != nil {
		return nil, err
	}
	have := map[[32]byte]bool{}
	for _, seg := range area.Segments() {
		have[seg.Root] = seg.Complete
	}
	var missing []int
	for i, seg := range segments {
		if have[seg.Root] {
			g.copied.Add(seg.Bytes)
		} else {
			missing = append(missing, i)
		}
	}
	return segments, forEach(ctx, missing, func(ctx context.Context, i int) error {
		if err := g.downloads.Acquire(ctx, 1); err != nil {
			return err
		}
		defer g.downloads.Release(1)
		if i == len(p.Objects) {
			return g.write(ctx, area, ending.Manifest,
				func(take func(int, []byte) error) error { return take(0, ending.Markers) })
		}
		r, err := archive.OpenObject(ctx, g.store, p.Objects[i].Key(g.point.Cluster, p.from), p.Objects[i])
		if err != nil {
			return err
		}
		defer r.Close()
		if i == len(segments)-1 {
			return g.write(ctx, area, ending.Manifest, r.Chunks)
		}
		return g.write(ctx, area, r.Manifest, r.Chunks)
	})
}

// write stages one segment. The area verifies each chunk (I9).
func (g *stager) write(ctx context.Context, area *staging.Area, m *manifest.Manifest,
	chunks func(take func(int, []byte) error) error) error {
	if _, err := area.Begin(m.Base, m.Root, m.Encode()); err != nil {
		return err
	}
	err := chunks(func(i int, chunk []byte) error {
		if err := g.pacer.Take(ctx, len(chunk), 0); err != nil {
			return err
		}
		g.copied.Add(int64(len(chunk)))
		return area.WriteChunk(m.Base, i, chunk)
	})
	if err != nil {
		return errors.Join(err, area.Drop(m.Base)) // an area holds only a few partial segments
	}
	return area.Finish(m.Base)
}

// adopt turns the staging area of a range into this node's replica, unless the range no longer expects it.
func (g *stager) adopt(ctx context.Context, p part) error {
	rg, exists := g.Machine.State().Range(p.to)
	if !exists {
		return nil
	}
	mine, voter := rg.VoterOn(g.Self)
	if log := g.Disk.Get(p.to); !voter || log != nil && log.ReplicaID() == mine.ID {
		return nil
	}
	segments, err := g.stage(ctx, p)
	if err != nil {
		return err
	}
	a := storage.Adoption{Base: p.LogStart, LogStart: p.LogStart}
	if len(segments) > 0 {
		first, err := g.header(ctx, p, 0)
		if err != nil {
			return err
		}
		a.Base, a.Producers = first.Manifest.Base, first.Before
	}
	for _, seg := range segments {
		a.Segments = append(a.Segments, staging.Ref{Base: seg.Base, End: seg.End, Bytes: seg.Bytes, Root: seg.Root})
	}
	_, err = g.Disk.Adopt(p.to, mine.ID, a)
	g.Engine.WakeRange(p.to)
	return err
}
