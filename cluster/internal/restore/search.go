package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

const (
	// searchTime limits the search among partial points, and again the look at the points that were not chosen.
	searchTime = 12 * time.Second
	// clockSkew is how far the operator's clock may be ahead of the node's.
	clockSkew = time.Minute
	// summariesAtOnce limits the memory of a search, because each summary names all topics.
	summariesAtOnce = 32
	// namedTopics limits the topics in one message.
	namedTopics = 10
)

// search finds the point of a request. It also reads other points, to say what that one leaves out (omissions.go), and
// whether another cluster may be meant (other_clusters.go).
type search struct {
	*planner
	// keys are the points of all clusters, and all those of the chosen one. Both are oldest first.
	keys, all []archive.PointKey
	// sizes has the bytes of the points whose summaries were read.
	sizes map[archive.PointKey]int64
	// unread is set once a note says that a point could not be read.
	unread bool
	// unanswered has a failure for each cluster whose points the store has not returned in time.
	unanswered map[vtop.ClusterID]error
}

func newSearch(p *planner, keys []archive.PointKey) *search {
	return &search{planner: p, keys: keys, sizes: map[archive.PointKey]int64{},
		unanswered: map[vtop.ClusterID]error{}}
}

// run sets the planner's point, and adds its topics.
func (s *search) run(ctx context.Context) error {
	err := s.checkTime()
	if err != nil {
		return err
	}
	if err = s.findPoint(ctx); err == nil {
		err = s.addTopics(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, searchTime)
	defer cancel()
	if err != nil {
		return cmp.Or(s.outage(), s.withOtherClusters(ctx, err))
	}
	// Notes can do without some points. The choice of the point and of its cluster cannot.
	if err = s.checkOtherClusters(ctx); err == nil {
		err = s.checkNotEmpty(ctx)
	}
	if err = cmp.Or(s.outage(), err); err == nil {
		s.noteOmissions(ctx)
	}
	return err
}

// outage returns an error if the store was unavailable for a point of the chosen cluster.
func (s *search) outage() error {
	if len(s.all) > 0 && errors.Is(s.unanswered[s.all[0].Cluster], objstore.ErrUnavailable) {
		return s.cannotRead(s.unanswered[s.all[0].Cluster])
	}
	return nil
}

func (s *Service) cannotRead(err error) error {
	return refusef("node %s cannot read the store: %w", s.Self, err)
}

// checkTime refuses a time in the future, which would select the newest point. Unless a later point exists: then a
// clock is wrong, or was.
func (s *search) checkTime() error {
	at, now := s.req.At, s.Clock.Now()
	if !at.After(now.Add(clockSkew)) || at.UnixMilli() <= s.keys[len(s.keys)-1].At {
		return nil
	}
	return refusef("--at %s is %s in the future: it is %s on node %s. Check the year and the time zone; Z means UTC. "+
		"For the newest point, leave out --at", archive.TimeText(at.UnixMilli()), phrase.Roughly(at.Sub(now)),
		archive.TimeText(now.UnixMilli()), s.Self)
}

// findPoint takes the last complete point, or a later partial one in which the requested topics are complete. But the
// outage that made it partial may also have cost them records, so it must not lose more than it adds.
func (s *search) findPoint(ctx context.Context) (err error) {
	var key archive.PointKey
	if key, s.all, err = choose(s.keys, s.st.Cluster().ID, s.req); err == nil {
		if s.point, err = archive.ReadPoint(ctx, s.store, key); errors.Is(err, objstore.ErrUnavailable) {
			return s.cannotRead(err)
		} else if err != nil {
			err = refusef("%w. To take another point, use --at or --point", err)
		}
	}
	partial := s.findPartial(ctx, s.after(key))
	if partial == nil ||
		err == nil && hasComplete(s.point, s.req.Topics) && s.lacks(partial, s.point) > s.lacks(s.point, partial) {
		return err
	}
	s.point = partial
	s.notef("the point is partial, but only in other topics")
	return nil
}

// lacks counts the offsets of the requested topics that only the other point has. Both have these topics.
func (s *search) lacks(p, other *archive.Point) (offsets int64) {
	for _, name := range s.req.Topics {
		offsets += within(p, findTopic(p, name)).Missing(other, findTopic(other, name))
	}
	return offsets
}

// within compares topics of a point with other points of its cluster.
func within(p *archive.Point, topics ...*archive.Topic) *archive.Coverage {
	c := archive.CoverageOf(p, topics, time.UnixMilli(p.At))
	c.LinkByID()
	return c
}

// after returns the points of the chosen cluster that follow one, up to the requested time.
func (s *search) after(key archive.PointKey) []archive.PointKey {
	return slices.DeleteFunc(slices.Clone(s.all), func(k archive.PointKey) bool {
		return archive.ByTime(k, key) <= 0 || !s.req.At.IsZero() && k.At > s.req.At.UnixMilli()
	})
}

func (s *search) upToChosen() []archive.PointKey { return s.all[:slices.Index(s.all, s.point.Key())+1] }

// findPartial returns the last of some partial points in which all requested topics are complete, or nil.
func (s *search) findPartial(ctx context.Context, keys []archive.PointKey) *archive.Point {
	if len(s.req.Topics) == 0 || s.req.Point != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, searchTime)
	defer cancel()
	for _, key := range slices.Backward(keys) {
		if p := s.read(ctx, key); p != nil && hasComplete(p, s.req.Topics) {
			return p
		} else if ctx.Err() != nil {
			break
		}
	}
	return nil
}

func hasComplete(p *archive.Point, topics []string) bool {
	return !slices.ContainsFunc(topics, func(name string) bool {
		t := findTopic(p, name)
		return t == nil || !t.Complete()
	})
}

func (s *search) addTopics(ctx context.Context) error {
	if err := s.CatchUp(ctx); err != nil { // the point may be newer than the state
		return err
	}
	s.st = s.Machine.State()
	if s.noteUnknownPoint(); len(s.req.Topics) == 0 {
		s.addAllTopics()
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(s.req.Topics))) {
		t := findTopic(s.point, name)
		if t == nil {
			return lacksTopic(ctx, s.store, s.point, s.all, name)
		}
		if err := s.addNamed(t, name); err != nil {
			return err
		}
	}
	return s.checkExpired()
}

// checkExpired refuses early what FinishRestore would refuse after the download: tiered records of an expired point of
// this cluster. A bucket with a lock has many such points.
func (s *search) checkExpired() error {
	b := s.st.Backups()
	tiered := func(t *archive.Topic) bool {
		return slices.ContainsFunc(t.Ranges, func(r archive.Range) bool { return len(r.Tier) > 0 })
	}
	if s.point.Cluster != s.st.Cluster().ID || s.out.Store != s.URL || !slices.Contains(b.Expired, s.point.ID) ||
		!slices.ContainsFunc(s.topics, tiered) {
		return nil
	}
	return refusef("the point %s has expired, so its tiered records may be deleted while this cluster reads them. "+
		"Restore it into a new cluster, or give --point one of those in vtopctl backup list", s.point.Key().Name())
}

// read returns a point that the restore can do without, or nil.
func (s *search) read(ctx context.Context, key archive.PointKey) *archive.Point {
	p, err := archive.ReadPoint(ctx, s.store, key)
	if s.noteUnread(key.Cluster, err); err != nil {
		return nil
	}
	return p
}

// noteUnread reports the first point that could not be read. One that has expired meanwhile does not count.
func (s *search) noteUnread(cluster vtop.ClusterID, err error) {
	if errors.Is(err, objstore.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) {
		s.unanswered[cluster] = cmp.Or(s.unanswered[cluster], err)
	}
	if err != nil && !errors.Is(err, objstore.ErrNotFound) && !s.unread {
		s.unread = true
		s.notef("not all other points could be read, so one may have more than these notes say: %v", err)
	}
}

// sighting is a topic in the last point that has it.
type sighting struct {
	id    vtop.TopicID
	name  string
	point archive.PointKey
}

// named reports whether the topic has one of some names, or had it until its deletion.
func (t sighting) named(names []string) bool {
	former, _ := fsm.FormerName(t.name)
	return slices.Contains(names, former)
}

func (t sighting) flags() string {
	return fmt.Sprintf("--topic %s --as NEW-NAME --point %s", t.name, t.point.Name())
}

// topicsIn returns the topics of some points of one cluster, except purged ones. Those of later points come first.
func (s *search) topicsIn(ctx context.Context, keys []archive.PointKey) (topics []sighting) {
	purges, err := archive.ListPurges(ctx, s.store, keys[0].Cluster)
	s.noteUnread(keys[0].Cluster, err)
	purgedUpTo := map[vtop.TopicID]uint64{}
	for _, purge := range purges {
		purgedUpTo[purge.Topic] = max(purgedUpTo[purge.Topic], purge.Index)
	}
	newestFirst := slices.Clone(keys)
	slices.Reverse(newestFirst)
	seen := map[vtop.TopicID]bool{}
	for some := range slices.Chunk(newestFirst, summariesAtOnce) {
		summaries, err := archive.ReadSummaries(ctx, s.store, some)
		s.noteUnread(keys[0].Cluster, err)
		for _, p := range summaries {
			s.sizes[p.Key()] = p.Bytes
			known := len(topics)
			for name, id := range p.Names {
				if !seen[id] && p.Index > purgedUpTo[id] {
					topics, seen[id] = append(topics, sighting{id, name, p.Key()}), true
				}
			}
			slices.SortFunc(topics[known:], func(a, b sighting) int { return cmp.Compare(a.name, b.name) })
		}
	}
	return topics
}
