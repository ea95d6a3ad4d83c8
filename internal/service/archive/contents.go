package archive

import (
	"iter"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/defaults"
)

// Segments iterates over the tiered segments of a range, and then over its other objects.
func (r *Range) Segments() iter.Seq[Object] {
	return func(yield func(Object) bool) {
		for i := range r.Tier {
			if !yield(ObjectOf(&r.Tier[i])) {
				return
			}
		}
		slices.Values(r.Objects)(yield)
	}
}

// Length counts the offsets that the segments of a range have from its start on, without its gaps.
func (r *Range) Length() (offsets int64) {
	for o := range r.Segments() {
		offsets += r.Count(max(o.Base, r.Start()), o.End)
	}
	return offsets
}

// Length counts the offsets of all ranges.
func (t *Topic) Length() (offsets int64) {
	for i := range t.Ranges {
		offsets += t.Ranges[i].Length()
	}
	return offsets
}

// Deleted reports whether the point has the topic only so that it can be undeleted.
func (t *Topic) Deleted() bool {
	_, hidden := fsm.FormerName(t.Name)
	return hidden
}

// TopicsByID returns the point's topics.
func (p *Point) TopicsByID() map[vtop.TopicID]*Topic {
	byID := make(map[vtop.TopicID]*Topic, len(p.Contents))
	for i := range p.Contents {
		byID[p.Contents[i].ID] = &p.Contents[i]
	}
	return byID
}

// HasRecords reports whether the point has any besides those of deleted topics and of the audit trail, which an
// empty cluster has too.
func (p *Point) HasRecords() bool {
	return slices.ContainsFunc(p.Contents,
		func(t Topic) bool { return t.Name != audit.Topic && !t.Deleted() && t.Length() > 0 })
}

// SettingsOf returns the settings that were in effect for one of the point's topics. The map is the caller's.
func (p *Point) SettingsOf(t *Topic) map[string]string {
	return defaults.Changed(defaults.For(t.Name, p.Defaults), t.Config, nil)
}
