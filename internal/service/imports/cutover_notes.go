package imports

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// describe sums up where a group continues, and notes where that may surprise.
func (c *Cutover) describe(id string, fromSource offsets, replace bool) adminapi.MovedGroup {
	out, missing := adminapi.MovedGroup{Group: id}, map[string]int32{}
	for _, o := range fromSource.sorted() {
		t, _ := c.state.Topic(o.Range.Topic)
		rg, _ := c.state.Range(o.Range)
		if here, has := Position(c.state, id, o.Range); has && !replace {
			out.Kept, o = out.Kept+1, *here
		} else {
			out.Offsets++
		}
		if !c.move.Covers(id, t) {
			missing[t.Name] = cmp.Or(missing[t.Name], t.Ranges) - 1
		}
		out.Lag += rg.AllGaps().Count(max(o.Offset, rg.Start()), rg.Floor)
		if out.Ahead += c.gaps[o.Range].Count(rg.Floor, o.Offset); o.Offset >= 0 && o.Offset < rg.Start() {
			c.notes.add("group "+id, "the source has deleted records of "+t.Name+" that the group has not read", startsAtReset)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		if missing[name] > 0 {
			c.notes.add("group "+id, "no offset for "+phrase.Counted(int(missing[name]), "range")+" of "+name, startsAtReset)
		}
	}
	if len(fromSource) == 0 {
		c.notes.add("group "+id, "no offsets for the topics of the import", startsAtReset)
	}
	c.noteOtherTopics(id)
	return out
}

const startsAtReset = "in those ranges, its auto.offset.reset applies, and most clients skip to the end. To choose a " +
	"position, run vtopctl group offsets reset after the move, and before it starts"

// ErrStreamsProtocol is a note, because the group keeps its offsets with the other protocol.
var ErrStreamsProtocol = Refuse("set group.protocol=classic before you start it here",
	"it uses group.protocol=streams, which vtop does not have")

// noteGroup is also for groups whose topics are unknown.
func (c *Cutover) noteGroup(id string) {
	g := c.now.Groups[id]
	if g.Streams && (len(g.Offsets) == 0 || len(c.within(g)) > 0) {
		c.notes.add("group "+id, ErrStreamsProtocol.Message, ErrStreamsProtocol.Hint)
	}
	if _, moved := c.move.Groups[id]; !moved && g.Share && len(c.within(g)) > 0 {
		c.notes.add("group "+id, "it is a share group, and gets all records from its oldest unfinished one on again",
			"its settings, such as share.isolation.level, are not copied: set them here before it starts")
	}
	if _, moved := c.move.Groups[id]; !moved && g.Exists && g.Err == nil && !g.Share && len(g.Reads()) == 0 {
		c.notes.add("group "+id, "it has never committed an offset, so it may read any of the ranges", startsAtReset)
	}
}

// IsUnseen reports whether the source cannot show that a group's consumers have stopped. They are no members, and a
// commit of the same offset leaves no trace.
func IsUnseen(g *SourceGroup) bool { return g.Unjoined && !g.Active && !g.Share && !g.Streams }

const stopThem = "a consumer that stays gets no more records and no error, so make sure that it is stopped. " +
	"At the source, an ACL that denies Read makes it fail"

// NoteUnseen returns a note that names all such groups, if there are any.
func NoteUnseen(ids []string) []adminapi.Reason {
	return noteAll(ids, "it commits without joining, as with assign(), so the source cannot show whether it has stopped")
}

func noteAll(ids []string, message string) []adminapi.Reason {
	if len(ids) == 0 {
		return nil
	}
	return []adminapi.Reason{{Subject: "group " + strings.Join(ids, ", group "), Message: message, Hint: stopThem}}
}

// noteUnseen is for the groups that leave the source now.
func (c *Cutover) noteUnseen(groups []adminapi.MovedGroup) []adminapi.Reason {
	var unjoined, left []string
	for _, moving := range groups {
		switch g := c.now.Groups[moving.Group]; {
		case g == nil || !g.Exists || g.Active || g.Share || c.move.Groups[moving.Group] != 0:
		case IsUnseen(g):
			unjoined = append(unjoined, moving.Group)
		default:
			left = append(left, moving.Group)
		}
	}
	return append(NoteUnseen(unjoined), noteAll(left, "its members have left. The source would not show a consumer "+
		"that uses the same group id with assign()")...)
}

func (c *Cutover) noteOtherTopics(id string) {
	waits, absent := map[string]bool{}, map[string]bool{}
	for r := range cmp.Or(c.now.Groups[id], &SourceGroup{}).Offsets {
		switch t, exists := c.state.TopicByName(r.Topic); {
		case c.topics[r.Topic] != nil:
		case !exists:
			absent[r.Topic] = true
		case CheckMoved(c.state, id, t.ID) != nil:
			waits[r.Topic] = true
		}
	}
	if len(waits) > 0 {
		c.notes.add("group "+id, "it still waits for its offsets for "+phrase.SomeOf(slices.Sorted(maps.Keys(waits))),
			"move those with vtopctl import move-group")
	}
	if len(absent) > 0 {
		c.notes.add("group "+id, "it also has offsets for topics that this cluster lacks: "+
			phrase.SomeOf(slices.Sorted(maps.Keys(absent))), "if it reads them, import them before you start it here")
	}
}
