package imports

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Quiet is the least time between the two views. It is the interval at which most clients commit.
const Quiet = 5 * time.Second

// maxReasons limits each list for operators.
const maxReasons = 50

// Cutover is one decision about closed topics.
type Cutover struct {
	state *fsm.State
	// imported has an empty name for topics without an import.
	imported *fsm.Import
	move     fsm.ImportMove
	topics   map[string]*fsm.Topic
	// stateNames has those of the topics that IsState accepts.
	stateNames []string
	// before and now are empty if the source did not answer.
	before, now *View
	// gaps has those of the source that the copy has not passed. Only Finish knows them.
	gaps map[vtop.Range]gap.List

	obstacles, notes reasons
}

// NewCutover returns a check of some topics of an import. The views are nil if the source did not answer.
func NewCutover(st *fsm.State, i *fsm.Import, topics []*fsm.Topic, before, now *View) *Cutover {
	c := &Cutover{state: st, imported: i, move: st.Moves().Of(i.Name), topics: map[string]*fsm.Topic{},
		before: cmp.Or(before, &View{}), now: cmp.Or(now, &View{}), gaps: map[vtop.Range]gap.List{}}
	for _, t := range topics {
		if c.topics[t.Name] = t; IsState(t.Name) {
			c.stateNames = append(c.stateNames, t.Name)
		}
	}
	return c
}

// ClosedTopics returns the closed topics of an import or, for "", those without one.
func ClosedTopics(st *fsm.State, name string) []*fsm.Topic {
	return slices.DeleteFunc(slices.Collect(st.Topics()), func(t *fsm.Topic) bool {
		return t.Source == nil || t.ImportName() != name
	})
}

// QueryOf asks for everything that concerns an import. It names the known groups, because a list can omit them.
func QueryOf(st *fsm.State, i *fsm.Import) Query {
	move, groups := st.Moves().Of(i.Name), map[string]bool{}
	q := Query{Cluster: i.Cluster, AllGroups: true, Topics: slices.Sorted(maps.Keys(move.Opened))}
	for _, t := range ClosedTopics(st, i.Name) {
		q.Topics = append(q.Topics, t.Name)
		for o := range st.Moves().Staged(t.ID) {
			groups[o.Group] = true
		}
		for id := range st.OffsetsOf(t.ID) {
			groups[id] = true
		}
		for p := range st.Shares().OnTopic(t.ID) {
			groups[p.Group] = true
		}
	}
	q.Groups = slices.AppendSeq(slices.Collect(maps.Keys(groups)), maps.Keys(move.Groups))
	return q
}

// Refuse adds an obstacle.
func (c *Cutover) Refuse(subject string, err error) {
	e := Explain(err)
	c.obstacles.add(subject, e.Message, e.Hint)
}

// Obstacles lists the reasons against the change.
func (c *Cutover) Obstacles() []adminapi.Reason { return c.obstacles.list() }

func (c *Cutover) answered() bool { return !c.now.At.IsZero() }

func (c *Cutover) result(groups []adminapi.MovedGroup) *adminapi.ImportMove {
	return &adminapi.ImportMove{Import: c.imported.Name, Obstacles: c.Obstacles(),
		Notes: append(c.notes.list(), c.noteUnseen(groups)...), Groups: append([]adminapi.MovedGroup{}, groups...),
		Topics: []adminapi.OpenedTopic{}}
}

// reasons joins the subjects that have the same message and hint.
type reasons struct {
	order    []adminapi.Reason
	subjects map[adminapi.Reason][]string
}

func (r *reasons) add(subject, message, hint string) {
	key := adminapi.Reason{Message: message, Hint: hint}
	switch known := r.subjects[key]; {
	case r.subjects == nil:
		r.subjects = map[adminapi.Reason][]string{}
		fallthrough
	case known == nil:
		r.order = append(r.order, key)
	case known[len(known)-1] == subject:
		return
	}
	r.subjects[key] = append(r.subjects[key], subject)
}

func (r *reasons) list() []adminapi.Reason {
	out := []adminapi.Reason{}
	var rest []string
	for _, key := range r.order {
		if len(out) < maxReasons {
			out = append(out, adminapi.Reason{Subject: phrase.UpTo(10, r.subjects[key]), Message: key.Message, Hint: key.Hint})
		} else {
			rest = append(rest, r.subjects[key]...)
		}
	}
	if len(rest) > 0 {
		out = append(out, adminapi.Reason{Subject: phrase.SomeOf(rest), Message: "further cases are not shown"})
	}
	return out
}
