package imports

import (
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// Backlog decides what retention spares after a cut-over. Kafka keeps a whole segment beyond the limits of retention,
// and vtop closes its segments at those limits. So a group can bring a backlog that has expired here.
//
// Expired records stay for the slowest group, as long as the log has copied records, and until more than segment.bytes
// of later ones have expired. That is no less than Kafka would keep, and the range grows by at most its copy and one
// segment.
type Backlog struct {
	// group is the slowest one, and empty if nothing is spared.
	group          string
	offset, copied vtop.Offset
	// spared is the log start that keeps the backlog, and room counts the bytes of later records that may still expire.
	spared vtop.Offset
	room   int64
}

// BacklogOf returns the backlog of a range, given the offset from which retention looks at its segments.
func BacklogOf(st *fsm.State, rg *fsm.Range, start vtop.Offset, segmentBytes int64) Backlog {
	b := Backlog{copied: rg.CutOver.Copied, spared: start, room: segmentBytes}
	if start >= b.copied {
		return b
	}
	b.group, b.offset = Slowest(st, rg.ID)
	for _, o := range st.HiddenOffsets(rg.ID.Topic) { // an undelete brings them back
		if o.Range == rg.ID && o.Offset >= 0 && o.Offset < b.offset {
			b.group, b.offset = o.Group, o.Offset
		}
	}
	return b
}

// BacklogGroups returns the groups for which retention would spare records of a topic, sorted. It has only the slowest
// of each range.
func BacklogGroups(st *fsm.State, topic vtop.TopicID) (groups []string) {
	for rg := range st.RangesOfTopic(topic) {
		if b := BacklogOf(st, rg, rg.Start(), 0); b.group != "" && b.offset < rg.Floor {
			groups = append(groups, b.group)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// Expire takes note of the next segment that is beyond the limits. The last copied one stays as long as a later one
// does, or a group that has just passed it would lose those.
func (b *Backlog) Expire(end vtop.Offset, bytes int64) {
	if end > b.copied {
		b.room -= bytes
	} else if end <= b.offset && end < b.copied {
		b.spared = end
	}
}

// Limit lowers the log start that retention asks for. nextRecord passes the offsets that have nothing for a consumer.
func (b *Backlog) Limit(start vtop.Offset, nextRecord func(from vtop.Offset) vtop.Offset) vtop.Offset {
	if b.group == "" || b.offset >= start || b.room < 0 || nextRecord(b.offset) >= start {
		return start
	}
	return b.spared
}
