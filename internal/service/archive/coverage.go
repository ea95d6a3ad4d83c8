package archive

import (
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/topicconfig"
)

// Coverage finds the records that the old points of one history have, and that a point of another cluster lacks. Pass
// all old points to Link before Missing. It reads no objects.
//
// Equal names, ids, offsets and epochs prove nothing: two clusters that were restored from one point have all of them
// for different records. But a restore keeps the roots of a range's segments and of its last slice. So two ranges count
// as equal up to the last root that they share, as far as their epoch tables agree. In doubt, a record counts as
// missing.
type Coverage struct {
	now    time.Time
	byID   map[vtop.Range]*present
	byRoot map[root][]*present
	// equalTo has for each old range the present ones that come from it, and the offset up to which they do.
	equalTo map[vtop.Range]map[*present]vtop.Offset
	// oldStart is the offset below which the old cluster has itself deleted the records of a range.
	oldStart map[vtop.Range]vtop.Offset
}

type root struct {
	index int32
	hash  [32]byte
}

// present is a range of the point that should have the records.
type present struct {
	*Range
	// spans are the offsets that it has. A recovery can leave gaps between them.
	spans        []span
	bytes        int64
	compactedEnd vtop.Offset
	settings     topicconfig.Config
}

type span struct{ from, to vtop.Offset }

// CoverageOf returns a comparison with some topics of a point. The old segments have aged until now.
func CoverageOf(p *Point, topics []*Topic, now time.Time) *Coverage {
	c := &Coverage{now: now, byID: map[vtop.Range]*present{}, byRoot: map[root][]*present{},
		equalTo: map[vtop.Range]map[*present]vtop.Offset{}, oldStart: map[vtop.Range]vtop.Offset{}}
	for _, t := range topics {
		settings := topicconfig.Parse(p.SettingsOf(t))
		for i := range t.Ranges {
			c.add(vtop.Range{Topic: t.ID, Index: int32(i)}, &present{Range: &t.Ranges[i], settings: settings})
		}
	}
	return c
}

func (c *Coverage) add(id vtop.Range, r *present) {
	c.byID[id] = r
	for o := range r.Segments() {
		key := root{id.Index, o.Root}
		c.byRoot[key] = append(c.byRoot[key], r)
		if n := len(r.spans); n > 0 && r.spans[n-1].to == o.Base {
			r.spans[n-1].to = o.End
		} else {
			r.spans = append(r.spans, span{max(o.Base, r.Start()), o.End})
		}
		if r.bytes += o.Bytes; o.Generation > 0 {
			r.compactedEnd = o.End
		}
	}
}

// Link finds the ranges that were restored from an old point.
func (c *Coverage) Link(old *Point) {
	for id, r := range old.Ranges() {
		if c.equalTo[id] == nil {
			c.equalTo[id] = map[*present]vtop.Offset{}
		}
		c.oldStart[id] = max(c.oldStart[id], r.Start())
		ends := c.equalTo[id]
		if same := c.byID[id]; same != nil { // compaction changes the roots, so only the epochs are left to compare
			ends[same] = max(ends[same], min(same.compactedEnd, restoredTo(same.Epochs, r)))
		}
		for o := range r.Segments() {
			for _, found := range c.byRoot[root{id.Index, o.Root}] {
				ends[found] = max(ends[found], o.End)
			}
		}
	}
}

// restoredTo returns the end of an old range if some epochs skip ahead exactly there, as after its restore; or else 0.
func restoredTo(epochs vtop.EpochTable, old *Range) vtop.Offset {
	before, known := epochs.At(old.End() - 1)
	if after, _ := epochs.At(old.End()); known && after-before >= limits.SkippedEpochs {
		return old.End()
	}
	return 0
}

// LinkByID replaces Link for old points of the same cluster. Within one cluster, ids and epochs identify records.
func (c *Coverage) LinkByID() {
	for id, r := range c.byID {
		c.equalTo[id], c.oldStart[id] = map[*present]vtop.Offset{r: r.End()}, r.Start()
	}
}

// Restored reports whether the point has a topic that comes from an old one.
func (c *Coverage) Restored(t *Topic) bool {
	for i := range t.Ranges {
		if len(c.equalTo[vtop.Range{Topic: t.ID, Index: int32(i)}]) > 0 {
			return true
		}
	}
	return false
}

// Missing counts the offsets of a topic of an old point that the point lacks. In a range that was restored, it does not
// count those that retention or compaction may delete, by both the old and the present settings.
func (c *Coverage) Missing(old *Point, t *Topic) (offsets int64) {
	settings := topicconfig.Parse(old.SettingsOf(t))
	for i := range t.Ranges {
		id := vtop.Range{Topic: t.ID, Index: int32(i)}
		r := oldRange{&t.Ranges[i], id, settings, strings.HasSuffix(t.Name, "-repartition")}
		least := r.Length()
		for copied, end := range c.equalTo[id] {
			least = min(least, c.missingIn(copied, r, min(end, divergence(copied.Epochs, r.Range))))
		}
		offsets += least
	}
	return offsets
}

type oldRange struct {
	*Range
	id       vtop.Range
	settings topicconfig.Config
	// transient is set for the topics that Kafka Streams trims as soon as it has read them.
	transient bool
}

// divergence returns the first offset of a range to which a table gives another epoch, or else the range's end.
func divergence(epochs vtop.EpochTable, r *Range) vtop.Offset {
	runs := make([]vtop.EpochRun, len(r.Epochs))
	for i, e := range r.Epochs {
		runs[i] = vtop.EpochRun(e)
	}
	if at, differs := epochs.Cut(runs, r.End()); differs {
		return at
	}
	return r.End()
}

func (c *Coverage) missingIn(r *present, old oldRange, equalTo vtop.Offset) (missing int64) {
	for o := range old.Segments() {
		from := max(o.Base, old.Start())
		if old.transient || c.expired(o, r, old.settings) && (o.End <= c.oldStart[old.id] || c.expired(o, r, r.settings)) {
			from = max(from, r.Start())
		}
		missing += old.Count(from, o.End)
		mayCompact := old.settings.Compact && (c.age(o) >= old.settings.MinCompactionLag || o.Generation > 0)
		if !mayCompact && !slices.Contains(c.byRoot[root{old.id.Index, o.Root}], r) {
			from = max(from, r.compactedEnd)
		}
		for _, s := range r.spans {
			missing -= old.Count(max(from, s.from), min(o.End, s.to, equalTo))
		}
	}
	return missing
}

// expired reports whether retention would delete an old segment, if it were in front of a range. A compacted range may
// have been larger.
func (c *Coverage) expired(o Object, r *present, by topicconfig.Config) bool {
	return by.RetentionBytes >= 0 && (r.bytes >= by.RetentionBytes || by.Compact) ||
		by.RetentionTime >= 0 && c.age(o) >= by.RetentionTime
}

func (c *Coverage) age(o Object) time.Duration {
	return max(c.now.Sub(time.UnixMilli(o.SealedAt)), 0)
}
