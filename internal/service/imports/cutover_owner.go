package imports

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// checkOneOwner refuses a group whose progress in this cluster contradicts the source, unless the operator has chosen.
func (c *Cutover) checkOneOwner(id, keep string) error {
	conflict, progressed := c.lostWithCopy(id), false
	for _, r := range c.within(c.now.Groups[id]) {
		t, there := c.topics[r.Topic], c.now.Groups[id].Offsets[r].Offset
		own := vtop.Range{Topic: t.ID, Index: r.Index}
		switch here, has := Position(c.state, id, own); {
		case conflict != "":
		case !has && c.move.Covers(inside.Key{}, id, t):
			conflict = fmt.Sprintf("it has moved, but has no offset here for %s. It would get the source's, %d", r, there)
		case !has || here.Offset == there:
		case c.move.Covers(inside.Key{}, id, t) && !changedSinceMove(c.state, id, own, there):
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
		if !c.move.Covers(inside.Key{}, id, t) && slices.ContainsFunc(c.state.DeletedTopics(name),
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
	then, had := inside.Of(st).Moves().StagedAt(group, r)
	return !had || then.Offset != now
}

func chooseOffsets(name, group string) string {
	return fmt.Sprintf("stop it at the source, then run vtopctl import move-group %s %s with --keep here or --keep source",
		name, phrase.GroupArgument(group))
}
