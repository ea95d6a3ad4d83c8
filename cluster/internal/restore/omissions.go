package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/archive"
)

// noteOmissions says what other points of the same cluster have, and the restore leaves out.
func (s *search) noteOmissions(ctx context.Context) {
	if last := s.all[len(s.all)-1]; s.req.At.UnixMilli() > last.At {
		s.notef("--at is %s after the last point, so it leaves out no point. If it should, check its date and time zone",
			phrase.Roughly(s.req.At.Sub(time.UnixMilli(last.At))))
	}
	s.noteNewer(ctx)
	s.noteDeleted(ctx)
	s.noteLosses()
	s.noteLostRecords(ctx)
}

// checkNotEmpty refuses a point without topics, if it is this cluster's or if another one has some.
func (s *search) checkNotEmpty(ctx context.Context) error {
	ordinary := func(t *archive.Topic) bool { return t.Name != audit.Topic }
	if len(s.req.Topics) > 0 || slices.ContainsFunc(s.topics, ordinary) {
		return nil
	}
	name := s.point.Key().Name()
	if s.req.Point == "" {
		if others := withoutAuditTrail(s.topicsIn(ctx, s.all)); len(others) > 0 {
			return refusef("the point %s has no topics. Choose another of vtopctl backup list --from with --at or --point, "+
				"or restore single topics, such as %s", name, others[0].flags())
		}
	}
	if s.point.Cluster == s.st.Cluster().ID {
		return refusef("the point %s is one of this cluster, and has no topics: check --from and --at", name)
	}
	s.notef("the point has no topics")
	return nil
}

func withoutAuditTrail(topics []sighting) []sighting {
	return slices.DeleteFunc(topics, func(t sighting) bool { return t.name == audit.Topic })
}

// noteNewer names the last point up to the requested time, if that is not the chosen one.
func (s *search) noteNewer(ctx context.Context) {
	newer := s.after(s.point.Key())
	if len(newer) == 0 {
		return
	}
	last, kind := newer[len(newer)-1], "newer partial point"
	if s.req.Point != "" {
		kind = "newer point"
	}
	text := fmt.Sprintf("the restore leaves out %s, up to --point %s", phrase.Counted(len(newer), kind), last.Name())
	if p := s.read(ctx, last); p != nil {
		text += ". That has " + s.describeNewer(p)
	}
	s.out.NewerPoints = text
	s.notef("%s", text)
}

// describeNewer says what a later point has of the requested topics.
func (s *search) describeNewer(p *archive.Point) string {
	var more, stale []string
	chosen := s.point.TopicsByID()
	for i := range p.Contents {
		t := &p.Contents[i]
		if !s.wants(t.Name) {
			continue
		}
		if before := chosen[t.ID]; before == nil {
			more = append(more, fmt.Sprintf("the topic %s with %s", t.Name, phrase.Counted(int(t.Length()), "offset")))
		} else if n := growth(before, t); n > 0 {
			more = append(more, phrase.Counted(int(n), "more offset")+" of "+t.Name)
		}
		if !t.Complete() {
			stale = append(stale, t.Name)
		}
	}
	text := "no more records"
	if len(more) > 0 {
		text = phrase.UpTo(namedTopics, more)
	}
	if len(stale) > 0 {
		text += "; it lacks the latest records of " + phrase.SomeOf(stale) + ", so transactions there may be torn"
	}
	return text
}

// wants reports whether the request covers a topic of that name, or of that name before its deletion.
func (s *search) wants(name string) bool {
	return len(s.req.Topics) == 0 || sighting{name: name}.named(s.req.Topics)
}

// growth counts the offsets that a topic has beyond its ends in an earlier point.
func growth(before, after *archive.Topic) (offsets int64) {
	for i, r := range after.Ranges {
		from := r.Start()
		if i < len(before.Ranges) {
			from = max(from, before.Ranges[i].End())
		}
		offsets += r.Count(from, r.End())
	}
	return offsets
}

// noteDeleted names the topics that were deleted before the point. One of them may be meant, because clients create a
// deleted topic again.
func (s *search) noteDeleted(ctx context.Context) {
	restored := map[vtop.TopicID]bool{}
	for _, t := range s.topics {
		restored[t.ID] = true
	}
	deleted := slices.DeleteFunc(s.topicsIn(ctx, s.upToChosen()), func(t sighting) bool {
		return restored[t.id] || !s.wants(t.name)
	})
	for _, t := range deleted[:min(len(deleted), namedDeleted)] {
		s.notef("another topic was deleted before the point, and is left out: %s restores it", t.flags())
	}
	if n := len(deleted) - namedDeleted; n > 0 {
		s.notef("the same goes for %s", phrase.Counted(n, "earlier topic"))
	}
}
