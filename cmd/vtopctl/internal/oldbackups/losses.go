package oldbackups

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/archive"
)

// findLosses lists what only the old points have. Not only the last one counts, because the old cluster may have lost
// records before its end.
func (c *Check) findLosses(ctx context.Context, own *archive.Point, a *Answer) error {
	own = c.withoutDeleted(own)
	for _, history := range archive.Histories(c.Points, func(k archive.PointKey) uint64 { return k.Index }) {
		found := archive.CoverageOf(own, slices.Collect(maps.Values(own.TopicsByID())), c.Now.Add(-c.pause()))
		var readable []archive.PointKey
		newestFirst := slices.Clone(history)
		slices.Reverse(newestFirst)
		link := func(key archive.PointKey, p *archive.Point, err error) error {
			switch {
			case archive.Lost(err):
				addf(&a.OnlyCopy, "possibly the records of a point that cannot be read: %v", err)
			case err != nil:
				return err
			default:
				found.Link(p)
				readable = append(readable, key)
			}
			return nil
		}
		if err := archive.EachPoint(ctx, c.OldStore, newestFirst, link); err != nil {
			return err
		}
		if err := c.compare(ctx, own, found, readable, a); err != nil {
			return err
		}
	}
	if len(a.OnlyCopy) > 0 {
		addf(&a.Notes, "the list can be too long: copied records are not recognized, and neither is a renamed or undeleted "+
			"topic once its restored records are compacted or have expired")
	}
	return nil
}

// pause returns for how long retention has paused before the restore. After another restore, it is only an estimate.
func (c *Check) pause() time.Duration {
	r, from := c.Live.Restore, time.UnixMilli(c.last().At)
	if r.Point != nil && r.Point.ClusterID == c.last().Cluster.String() {
		from = r.Point.Time
	}
	return max(r.EndedAt.Sub(from), 0)
}

// withoutDeleted leaves out the topics that the cluster has deleted since a point.
func (c *Check) withoutDeleted(p *archive.Point) *archive.Point {
	exists := map[string]bool{}
	for _, t := range c.Live.Topics {
		exists[t.ID] = true
	}
	rest := *p
	rest.Contents = slices.DeleteFunc(slices.Clone(p.Contents),
		func(t archive.Topic) bool { return !exists[t.ID.String()] })
	return &rest
}

// loss is the point that has the most missing offsets of a topic.
type loss struct {
	topic, point string
	offsets      int64
}

// compare reads the points of one history again, newest first, because they may not fit into memory together.
func (c *Check) compare(ctx context.Context, own *archive.Point, found *archive.Coverage, keys []archive.PointKey,
	a *Answer) error {
	losses := map[vtop.TopicID]loss{}
	if err := archive.EachPoint(ctx, c.OldStore, keys, func(key archive.PointKey, old *archive.Point, err error) error {
		if err != nil {
			return err
		}
		if key == c.last() {
			a.OnlyCopy = append(a.OnlyCopy, missingMetadata(old, own)...)
		}
		for i := range old.Contents {
			t := &old.Contents[i]
			if n := found.Missing(old, t); n > losses[t.ID].offsets {
				losses[t.ID] = loss{t.Name, key.Name(), n}
			}
		}
		return nil
	}); err != nil {
		return err
	}
	byTopic := func(a, b loss) int { return cmp.Compare(a.topic, b.topic) }
	for _, l := range slices.SortedFunc(maps.Values(losses), byTopic) {
		addf(&a.OnlyCopy, "%s of %s, in --point %s", phrase.Counted(int(l.offsets), "offset"), l.topic, l.point)
	}
	return nil
}

// missingMetadata lists what an old point has besides records, and the new one lacks. Values may have changed since.
func missingMetadata(old, own *archive.Point) (missing []string) {
	for _, kind := range []struct {
		what     string
		old, own []string
	}{
		{"empty topics", topicNames(old, true), topicNames(own, false)},
		{"offsets of groups", groupOffsets(old), groupOffsets(own)},
		{"settings of groups", slices.Sorted(maps.Keys(old.GroupConfigs)), slices.Sorted(maps.Keys(own.GroupConfigs))},
		{"cluster defaults", slices.Sorted(maps.Keys(old.Defaults)), slices.Sorted(maps.Keys(own.Defaults))},
		{"users", old.Users, own.Users},
		{"ACLs", aclTexts(old), aclTexts(own)},
		{"quotas", quotaNames(old), quotaNames(own)},
	} {
		if names := without(kind.old, kind.own); len(names) > 0 {
			addf(&missing, "%s: %s", kind.what, phrase.SomeOf(names))
		}
	}
	if len(old.Credentials) > 0 && len(own.Credentials) == 0 && len(own.Users) > 0 {
		addf(&missing, "passwords, because this cluster's nodes have no --backup-key-file")
	}
	return missing
}

func without(names, others []string) []string {
	sorted := slices.Sorted(slices.Values(others))
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(names))), func(name string) bool {
		_, found := slices.BinarySearch(sorted, name)
		return found
	})
}

func topicNames(p *archive.Point, onlyEmpty bool) (names []string) {
	for _, t := range p.Contents {
		if !t.Deleted() && (!onlyEmpty || t.Length() == 0) {
			names = append(names, t.Name)
		}
	}
	return names
}

func groupOffsets(p *archive.Point) (names []string) {
	for _, t := range p.Contents {
		for i := 0; i < len(t.Ranges) && !t.Deleted(); i++ {
			for _, o := range t.Ranges[i].Offsets {
				names = append(names, o.Group+" for "+originalName(t.Name))
			}
		}
	}
	return names
}

// originalName undoes the renaming of a restored audit trail.
func originalName(topic string) string {
	if strings.HasPrefix(topic, audit.Topic+".") {
		return audit.Topic
	}
	return topic
}

func aclTexts(p *archive.Point) (texts []string) {
	for _, e := range p.ACLs {
		texts = append(texts, e.String())
	}
	return texts
}

func quotaNames(p *archive.Point) (names []string) {
	for _, q := range p.Quotas {
		names = append(names, fmt.Sprintf("user %q with client id %q", q.Entity.User.Name, q.Entity.Client.Name))
	}
	return names
}
