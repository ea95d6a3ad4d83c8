package imports

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// MoveGroups decides about the move of groups, whose topics stay closed. The command is valid only without obstacles.
func (c *Cutover) MoveGroups(req adminapi.MoveGroupsRequest, at time.Time) (*fsm.MoveGroups, *adminapi.ImportMove) {
	cmd := &fsm.MoveGroups{Import: c.imported.Name, Through: c.state.Index(), Replace: req.Keep == adminapi.KeepSource,
		Back: req.Back, At: at.UnixMilli()}
	latest := c.latest()
	var moved []adminapi.MovedGroup
	for _, id := range slices.Compact(slices.Sorted(slices.Values(req.Groups))) {
		if !c.answered() {
			break
		}
		if err := c.checkMove(id, req); err != nil {
			c.Refuse("group "+id, err)
		}
		cmd.Groups = append(cmd.Groups, fsm.SourceOffsets{Group: id, Offsets: latest[id].sorted()})
		if !req.Back {
			moved = append(moved, c.describe(id, latest[id], cmd.Replace))
			c.noteGroup(id)
		}
	}
	return cmd, c.result(moved)
}

// Extend returns the command that lets moved groups read the topics that have joined the import since, or nil.
func (c *Cutover) Extend(at time.Time) *fsm.MoveGroups {
	var newest uint64
	for _, t := range c.topics {
		newest = max(newest, t.ImportIndex)
	}
	req := adminapi.MoveGroupsRequest{New: true}
	for id, through := range c.move.Groups {
		if through < newest && c.now.Groups[id] != nil && c.checkMove(id, req) == nil {
			req.Groups = append(req.Groups, id)
		}
	}
	if len(req.Groups) == 0 {
		return nil
	}
	cmd, _ := c.MoveGroups(req, at)
	return cmd
}

func (c *Cutover) checkMove(id string, req adminapi.MoveGroupsRequest) error {
	g := c.now.Groups[id]
	switch _, moved := c.move.Groups[id]; {
	case g.Err != nil:
		return g.Err
	case !g.Exists && !moved && !req.New:
		return Refuse("check the name; --new lets a new group read the copies", "the source has no such group")
	case req.Back:
		return c.checkBack(id, req.Keep)
	case checkKind(c.state, g) != nil:
		return checkKind(c.state, g)
	case len(stateTopics(c.now, id, c.isOpened)) > 0:
		return Refuse("stop it, and let vtopctl import finish move it with its topics",
			"it is an application of Kafka Streams, and cannot write its state while the topics are closed")
	}
	return cmp.Or(c.checkReadable(id), c.checkStopped(id), c.checkCopied(id), c.checkOneOwner(id, req.Keep))
}

// finishGroups returns the groups of a cut-over.
func (c *Cutover) finishGroups(ignored []string) (groups []fsm.SourceOffsets, moved []adminapi.MovedGroup) {
	if c.now.Unlisted != nil {
		c.Refuse("the list of groups", c.now.Unlisted)
	}
	for _, id := range slices.Sorted(maps.Keys(c.now.Groups)) {
		c.noteGroup(id)
		if err := c.checkFinish(id); err != nil && slices.Contains(ignored, id) {
			c.notes.add("group "+id, "ignored: "+Explain(err).Message, "if it comes here, it may skip or "+
				"repeat records")
		} else if err != nil {
			c.Refuse("group "+id, err)
		}
	}
	latest := c.latest()
	for _, id := range slices.Sorted(maps.Keys(latest)) {
		groups = append(groups, fsm.SourceOffsets{Group: id, Offsets: latest[id].sorted()})
		moved = append(moved, c.describe(id, latest[id], false))
	}
	return groups, moved
}

func (c *Cutover) checkFinish(id string) error {
	g := c.now.Groups[id]
	owns := func(topic string) bool { return IsStateOf(id, topic, c.now.Lists) }
	uses := len(c.within(g))+len(c.within(c.before.Groups[id])) > 0 || c.subscribes(g) ||
		slices.ContainsFunc(c.stateNames, owns)
	err := c.checkReadable(id)
	if err == nil && uses {
		err = cmp.Or(CheckPortable(c.state, c.now, id, c.isComplete), c.checkStopped(id), c.checkCopied(id))
	}
	return cmp.Or(err, c.checkOneOwner(id, ""), c.checkHeld(id))
}

// isComplete reports whether a topic is opened now, or was opened and has not grown at the source since.
func (c *Cutover) isComplete(topic string) bool {
	grown := func(f fsm.SourceFinding) bool { return f.Subject == "topic "+topic }
	return c.topics[topic] != nil || c.isOpened(topic) && !slices.ContainsFunc(c.move.Report.Behind, grown)
}

// CheckPortable refuses a group that could not continue in this cluster with the topics that move.
func CheckPortable(st *fsm.State, view *View, id string, moves func(topic string) bool) error {
	if err := checkKind(st, view.Groups[id]); err != nil {
		return err
	}
	if left := stateTopics(view, id, moves); len(left) > 0 {
		return Refuse("add its -changelog and -repartition topics to --topics, and finish them together",
			"Kafka Streams would continue without its state in "+phrase.SomeOf(left))
	}
	return nil
}

// checkKind refuses a share group until this cluster can have one.
func checkKind(st *fsm.State, g *SourceGroup) error {
	if g.Share && !feature.Enabled(feature.ShareGroups, st.Cluster().Level) {
		return Refuse("upgrade every node, and run vtopctl upgrade finalize",
			fmt.Sprint("it is a share group, which needs feature level ", feature.ShareGroups.Level()))
	}
	return nil
}

func (c *Cutover) isOpened(topic string) bool { return !c.move.Opened[topic].ID.IsZero() }

func (c *Cutover) subscribes(g *SourceGroup) bool {
	return slices.ContainsFunc(g.Topics, func(name string) bool { return c.topics[name] != nil })
}

// within returns the ranges of the check's topics for which a group has an offset at the source. g may be nil.
func (c *Cutover) within(g *SourceGroup) (ranges []SourceRange) {
	for r := range cmp.Or(g, &SourceGroup{}).Offsets {
		if c.topics[r.Topic] != nil {
			ranges = append(ranges, r)
		}
	}
	slices.SortFunc(ranges, func(a, b SourceRange) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
	})
	return ranges
}

// stateTopics returns the topics in which a group keeps the state of Kafka Streams at the source.
func stateTopics(view *View, id string, except func(topic string) bool) (names []string) {
	for name := range view.Topics {
		if IsStateOf(id, name, view.Lists) && !except(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (c *Cutover) checkReadable(id string) error {
	g := c.now.Groups[id]
	err := g.Err
	for _, r := range c.within(g) {
		err = cmp.Or(err, checkOffset(id, g.Offsets[r]))
	}
	return err
}

// checkStopped also compares the offsets, because Flink and others commit without being members.
func (c *Cutover) checkStopped(id string) error {
	g, earlier := c.now.Groups[id], cmp.Or(c.before.Groups[id], &SourceGroup{})
	if g.Active {
		return Refuse("stop them. Kafka Streams, static members and killed clients stay until their session ends, by "+
			"default for 45 seconds", strings.TrimSuffix("it has members at the source: "+phrase.SomeOf(g.Clients), ": "))
	}
	differs := func(r SourceRange) bool { return g.Offsets[r] != earlier.Offsets[r] }
	if slices.ContainsFunc(c.within(g), differs) || slices.ContainsFunc(c.within(earlier), differs) {
		return cmp.Or[error](earlier.Err, Refuse("stop the application, and try again",
			"it has committed offsets at the source in the last seconds"))
	}
	return nil
}

// checkCopied refuses an offset above the copy. A lower one would repeat records, so it is never capped.
func (c *Cutover) checkCopied(id string) error {
	g := c.now.Groups[id]
	for _, r := range c.within(g) {
		rg, same := c.copyOf(r)
		switch at, ends := g.Offsets[r].Offset, c.now.EndsOf(r); {
		case !same:
			return Refuse(seeStatus, fmt.Sprintf("it has an offset for %s, which is not being copied", r))
		case ends.Err == nil && at > ends.End:
			return Refuse("reset or delete that offset at the source",
				fmt.Sprintf("its offset %d is above the end of %s, which is %d", at, r, ends.End))
		case at > rg.Floor:
			return Refuse(seeStatus, "the copy has not reached its offsets")
		}
	}
	return nil
}
