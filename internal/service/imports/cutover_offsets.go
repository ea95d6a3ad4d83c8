package imports

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// offsets are those of one group.
type offsets map[vtop.Range]fsm.GroupOffset

func (o offsets) sorted() []fsm.GroupOffset {
	return slices.SortedFunc(maps.Values(o), func(a, b fsm.GroupOffset) int { return a.Range.Compare(b.Range) })
}

type groupOffsets map[string]offsets

func (g groupOffsets) put(group string, o fsm.GroupOffset) {
	if g[group] == nil {
		g[group] = offsets{}
	}
	g[group][o.Range] = o
}

// copyOf returns the range in which the source's offsets mean the same records.
func (c *Cutover) copyOf(r SourceRange) (*fsm.Range, bool) {
	t := c.topics[r.Topic]
	if t == nil {
		return nil, false
	}
	_, err := c.now.Topic(t.Name, t.Source.ID)
	rg, ok := c.state.Range(vtop.Range{Topic: t.ID, Index: r.Index})
	return rg, ok && err == nil && rg.Copy.Stopped == ""
}

// latest returns the offsets that the source has now, and the staged ones where those are unknown. They have no leader
// epoch, because the source's epochs mean nothing here.
func (c *Cutover) latest() groupOffsets {
	out := groupOffsets{}
	for _, t := range c.topics {
		for o := range c.state.Moves().Staged(t.ID) {
			r, g := SourceRange{Topic: t.Name, Index: o.Range.Index}, c.now.Groups[o.Group]
			if _, same := c.copyOf(r); !same || g == nil || g.Err != nil || checkOffset(o.Group, g.Offsets[r]) != nil {
				out.put(o.Group, o.GroupOffset)
			}
		}
	}
	for id, g := range c.now.Groups {
		for r, o := range g.Offsets {
			if rg, same := c.copyOf(r); same && checkOffset(id, o) == nil && checkKind(c.state, g) == nil {
				out.put(id, fsm.GroupOffset{Range: rg.ID, Offset: o.Offset, Metadata: o.Metadata, Share: g.Share})
			}
		}
	}
	return out
}

func checkOffset(group string, o Committed) error {
	if group == "" || len(group) > fsm.MaxGroupName || len(o.Metadata) > fsm.MaxOffsetMetadata {
		return Refuse("change the application, or leave it behind with finish --ignore-group", fmt.Sprintf(
			"vtop needs a name of 1 to %d bytes, and at most %d bytes of metadata with an offset", fsm.MaxGroupName,
			fsm.MaxOffsetMetadata))
	}
	return o.Err
}

// Stage returns the commands that bring the staged offsets up to date.
func (c *Cutover) Stage() (commands []*fsm.StageOffsets) {
	changes := c.latest()
	for _, t := range c.topics {
		for old := range c.state.Moves().Staged(t.ID) {
			if now, has := changes[old.Group][old.Range]; !has {
				changes.put(old.Group, fsm.GroupOffset{Range: old.Range, Offset: fsm.NoOffset})
			} else if now == old.GroupOffset {
				delete(changes[old.Group], old.Range)
			}
		}
	}
	const perCommand = fsm.MaxCommand / (2 * fsm.MaxOffsetMetadata)
	room := 0
	for _, id := range slices.Sorted(maps.Keys(changes)) {
		due := slices.DeleteFunc(changes[id].sorted(), func(o fsm.GroupOffset) bool {
			t, _ := c.state.Topic(o.Range.Topic)
			return c.move.Covers(id, t)
		})
		for part := range slices.Chunk(due, perCommand) {
			if room -= len(part); room < 0 {
				commands, room = append(commands, &fsm.StageOffsets{Import: c.imported.Name}), perCommand-len(part)
			}
			last := commands[len(commands)-1]
			last.Groups = append(last.Groups, fsm.SourceOffsets{Group: id, Offsets: part})
		}
	}
	return commands
}

// Staged returns the report that holds after Stage. A source that is failing leaves the last good one.
func (c *Cutover) Staged() fsm.SourceReport {
	report := c.move.Report
	failing := c.now.Unlisted != nil && !errors.Is(c.now.Unlisted, kerr.ClusterAuthorizationFailed)
	if failing || !c.answered() || len(c.topics) == 0 {
		return report
	}
	var except []string
	if c.now.Unlisted != nil {
		except = append(except, "the groups that the login may not list")
	}
	for _, id := range slices.Sorted(maps.Keys(c.now.Groups)) {
		if c.checkReadable(id) != nil {
			except = append(except, "group "+id)
		}
	}
	uncopied := Uncopied(c.state, c.imported, "", maps.Keys(c.now.Topics))
	for name, t := range c.topics {
		if len(c.now.Topics[name].Leaders) > int(t.Ranges) {
			uncopied = append(uncopied, name)
		}
	}
	slices.Sort(uncopied)
	report.Uncopied = fsm.Clip(phrase.UpTo(10, uncopied))
	report.StagedAt, report.Except = c.now.At.UnixMilli(), fsm.Clip(phrase.UpTo(10, except))
	return report
}

// checkOneOwner refuses a group whose progress in this cluster contradicts the source, unless the operator has chosen.
func (c *Cutover) checkOneOwner(id, keep string) error {
	conflict, progressed := c.lostWithCopy(id), false
	for _, r := range c.within(c.now.Groups[id]) {
		t, there := c.topics[r.Topic], c.now.Groups[id].Offsets[r].Offset
		own := vtop.Range{Topic: t.ID, Index: r.Index}
		switch here, has := Position(c.state, id, own); {
		case conflict != "":
		case !has && c.move.Covers(id, t):
			conflict = fmt.Sprintf("it has moved, but has no offset here for %s. It would get the source's, %d", r, there)
		case !has || here.Offset == there:
		case c.move.Covers(id, t) && !changedSinceMove(c.state, id, own, there):
			progressed = true
		default:
			conflict = fmt.Sprintf("it has offsets in both clusters: for %s, %d here, and %d at the source", r, here.Offset,
				there)
		}
	}
	switch {
	case conflict != "" && keep == "":
		return Refuse(chooseOffsets(c.imported.Name, id), conflict)
	case conflict == "" && progressed && keep == adminapi.KeepSource:
		return Refuse("leave out --keep; vtopctl group offsets reset rewinds a group",
			"it has moved, and has run only here since")
	}
	return nil
}

// lostWithCopy describes a topic that was deleted and copied again after a group's move, or returns "".
func (c *Cutover) lostWithCopy(id string) string {
	through, moved := c.move.Groups[id]
	if !moved {
		return ""
	}
	var names []string
	for name, t := range c.topics {
		if !c.move.Covers(id, t) && slices.ContainsFunc(c.state.DeletedTopics(name),
			func(old *fsm.Tombstone) bool { return cmp.Or(old.HiddenAt, old.Index) > through }) {
			names = append(names, name)
		}
	}
	if slices.Sort(names); len(names) == 0 {
		return ""
	}
	return "any offsets for " + phrase.SomeOf(names) + " were deleted with the earlier copy. It would get those that " +
		"the source still has, which vtopctl group offsets reset can then correct"
}

// checkBack refuses to drop offsets that the source has not got.
func (c *Cutover) checkBack(id, keep string) error {
	for _, o := range Positions(c.state, id) {
		t, ok := c.state.Topic(o.Range.Topic)
		if !ok || c.topics[t.Name] == nil || keep == adminapi.KeepSource {
			continue
		}
		r := SourceRange{Topic: t.Name, Index: o.Range.Index}
		if there, has := c.now.Groups[id].Offsets[r]; !has || there.Offset < o.Offset {
			return Refuse("copy its offsets to the source with kafka-consumer-groups, or add --keep source",
				fmt.Sprintf("it has read %s up to offset %d here, which the source does not know", r, o.Offset))
		}
	}
	return c.checkHeld(id)
}

// checkHeld refuses to end the protection of records that the source has deleted, and that a moved group needs.
func (c *Cutover) checkHeld(id string) error {
	for _, o := range Positions(c.state, id) {
		t, ok := c.state.Topic(o.Range.Topic)
		if !ok || c.topics[t.Name] == nil || o.Offset < 0 {
			continue
		}
		rg, _ := c.state.Range(o.Range)
		if r := (SourceRange{Topic: t.Name, Index: o.Range.Index}); max(o.Offset, rg.Start()) < c.now.EndsOf(r).Start {
			return Refuse("let it read them in this cluster first, or reset its offsets", fmt.Sprintf("it has not "+
				"read records of %s that the source has deleted, and retention could then delete them here", r))
		}
	}
	return nil
}

func changedSinceMove(st *fsm.State, group string, r vtop.Range, now vtop.Offset) bool {
	then, had := st.Moves().StagedAt(group, r)
	return !had || then.Offset != now
}

func chooseOffsets(name, group string) string {
	return fmt.Sprintf("stop it at the source, then run vtopctl import move-group %s %s with --keep here or --keep source",
		name, phrase.GroupArgument(group))
}
