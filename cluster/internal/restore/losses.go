package restore

import (
	"cmp"
	"context"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/backup"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/archive"
)

// namedLosses limits the points that noteLosses names.
const namedLosses = 4

// noteLosses names the points from before the losses that the chosen point has too.
func (s *search) noteLosses() {
	switch {
	case s.req.Point != "":
	case s.Store != nil && s.out.Store == s.URL && s.point.Cluster == s.st.Cluster().ID:
		s.noteHeld()
	default:
		s.noteRollbacks()
	}
}

// noteRollbacks is for a cluster whose metadata is not at hand. The names of its points still show where it went back.
func (s *search) noteRollbacks() {
	parts := archive.Histories(s.upToChosen(), func(k archive.PointKey) uint64 { return k.Index })[1:]
	for _, part := range parts[:min(len(parts), namedLosses)] {
		s.notef("the cluster went back to older disks, or had a copy, so the point may lack records that --point %s has",
			part[len(part)-1].Name())
	}
}

func (p *planner) noteHeld() {
	if b := p.st.Backups(); backup.AwaitsClaim(b) {
		p.notef("the point may lack records from before a recovery: %s", b.Stuck)
	}
	named := 0
	for _, held := range p.LastHeld(p.st) {
		if held.Time.UnixMilli() < p.point.At && named < namedLosses {
			named++
			p.notef("%s at %s, so the point may lack records that --point %s has", held.Hold.Reason,
				archive.TimeText(held.Hold.Since.UnixMilli()), held.Name)
		}
	}
}

// noteLostRecords names the points with records that a recovery or a mistake has removed from later ones.
func (s *search) noteLostRecords(ctx context.Context) {
	if s.req.Point != "" {
		return
	}
	chosen, named := within(s.point, s.topics...), map[vtop.TopicID]int64{}
	for _, key := range s.beforeLosses() {
		var more []string
		p := s.read(ctx, key)
		for i := 0; p != nil && i < len(p.Contents); i++ {
			t := &p.Contents[i]
			if !chosen.Restored(t) && (p.At < s.point.At || !s.wants(t.Name)) { // noteDeleted has the earlier ones
				continue
			}
			if n := chosen.Missing(p, t); n > named[t.ID] {
				more, named[t.ID] = append(more, phrase.Counted(int(n), "offset")+" of "+t.Name), n
			}
		}
		if len(more) > 0 {
			s.notef("--point %s has %s that were later lost or deleted, and are left out", key.Name(),
				phrase.UpTo(namedTopics, more))
		}
	}
}

// beforeLosses returns the points after which records were most likely lost, newest first: those that end a history or
// an outage, those after which the size fell most, and a sample. Reading all points would take too long.
func (s *search) beforeLosses() []archive.PointKey {
	keys := s.after(archive.PointKey{})
	var ends, larger []archive.PointKey
	fall := map[archive.PointKey]int64{}
	for i := len(keys) - 2; i >= 0; i-- {
		key, next := keys[i], keys[i+1]
		switch fall[key] = s.sizes[key] - s.sizes[next]; {
		case key == s.point.Key():
		case next.Index <= key.Index || key.Partial && !next.Partial:
			ends = append(ends, key)
		case fall[key] > 0:
			larger = append(larger, key)
		}
	}
	slices.SortStableFunc(larger, func(a, b archive.PointKey) int { return cmp.Compare(fall[b], fall[a]) })
	found := slices.Concat(ends[:min(len(ends), namedLosses)], larger[:min(len(larger), namedLosses)], s.sample())
	slices.SortFunc(found, func(a, b archive.PointKey) int { return archive.ByTime(b, a) })
	return slices.Compact(found)
}

// sample returns some points before the chosen one: the last, the last complete one, and ever fewer of the older ones.
func (s *search) sample() []archive.PointKey {
	earlier := s.upToChosen()
	earlier = earlier[:len(earlier)-1]
	found := archive.LastOf(earlier, func(k archive.PointKey) bool { return k.Partial })
	for back := 2; back <= len(earlier); back *= 2 {
		found = append(found, earlier[len(earlier)-back])
	}
	return found
}
