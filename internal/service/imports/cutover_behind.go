package imports

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// WatchFor is how long a finished import watches its source. It covers jobs that run once a week.
const WatchFor = 7 * 24 * time.Hour

// WatchIsOver reports whether an import may be removed. One that has found a client stays until an operator cancels it.
func WatchIsOver(st *fsm.State, name string, now time.Time) bool {
	m := st.Moves().Of(name)
	return m.FinishedAt != 0 && now.Sub(time.UnixMilli(m.FinishedAt)) > WatchFor && len(m.Report.Behind) == 0 &&
		len(ClosedTopics(st, name)) == 0
}

// LeftBehind finds the clients that have used the source after their move. st must be older than the view. An earlier
// finding stays while its subject cannot be read.
func LeftBehind(st *fsm.State, i *fsm.Import, view *View) []fsm.SourceFinding {
	w := watch{st, st.Moves().Of(i.Name), view, map[string]fsm.SourceFinding{}}
	for _, f := range w.move.Report.Behind {
		id, isGroup := strings.CutPrefix(f.Subject, "group ")
		if g := view.Groups[id]; strings.HasPrefix(f.Subject, "topic ") ||
			isGroup && (g == nil && view.Unlisted != nil || g != nil && g.Err != nil) {
			w.found[f.Subject] = f
		}
	}
	for name, t := range w.move.Opened {
		w.checkTopic(name, t)
	}
	for id, g := range view.Groups {
		if _, ignored := slices.BinarySearch(w.move.Ignored, id); !ignored {
			w.checkGroup(id, g)
		}
	}
	for _, name := range Uncopied(st, i, "", maps.Keys(view.Topics)) {
		if w.move.FinishedAt != 0 && !view.Topics[name].Internal {
			w.add("new topic "+name, "the source has got it after the cut-over", fmt.Sprintf("vtopctl import start %s "+
				"copies it; with --exclude %s, it is ignored", i.Name, phrase.Argument(name, "TOPIC")))
		}
	}
	topicsFirst := func(a, b fsm.SourceFinding) int {
		return cmp.Or(cmp.Compare(b.Subject[0], a.Subject[0]), cmp.Compare(a.Subject, b.Subject))
	}
	out := slices.SortedFunc(maps.Values(w.found), topicsFirst)
	if more := len(out) - maxReasons; more > 0 {
		out = append(out[:maxReasons], fsm.SourceFinding{Subject: fmt.Sprint(more, " more topics and groups"),
			Message: "they are in use at the source too"})
	}
	return out
}

// Unseen says why Behind may miss a client, or returns nil.
func Unseen(move fsm.ImportMove, view *View) error {
	var names []string
	for name := range move.Opened {
		if _, listed := view.Topics[name]; !listed {
			names = append(names, "topic "+name)
		}
	}
	for id, g := range view.Groups {
		if g.Err != nil && !slices.Contains(move.Ignored, id) {
			names = append(names, "group "+id)
		}
	}
	if slices.Sort(names); len(names) == 0 || view.Unlisted != nil {
		return view.Unlisted
	}
	return Refuse("", "the source hides or has deleted "+phrase.SomeOf(names))
}

// watch is one run of Behind.
type watch struct {
	state *fsm.State
	move  fsm.ImportMove
	view  *View
	found map[string]fsm.SourceFinding
}

func (w watch) add(subject, message, hint string) {
	subject = fsm.Clip(subject)
	w.found[subject] = fsm.SourceFinding{Subject: subject, Message: fsm.Clip(message), Hint: fsm.Clip(hint)}
}

func (w watch) checkTopic(name string, t fsm.OpenedTopic) {
	if _, exists := w.state.ReadableTopic(t.ID); !exists {
		delete(w.found, "topic "+name)
		return
	}
	there, replaced := w.view.Topic(name, t.SourceID) // a producer can create a deleted topic again
	var count vtop.Offset
	var spans []string
	for index := range int32(len(there.Leaders)) {
		r, copied := SourceRange{Topic: name, Index: index}, vtop.Offset(0)
		if rg, ok := w.state.Range(vtop.Range{Topic: t.ID, Index: index}); ok && replaced == nil {
			copied = rg.CutOver.Copied
		}
		if ends := w.view.EndsOf(r); ends.Err == nil && ends.End > copied {
			count, spans = count+ends.End-copied, append(spans, fmt.Sprint(r, " from ", copied))
		} else if _, known := w.found["topic "+name]; known && ends.Err != nil {
			return
		}
	}
	if count > 0 {
		w.add("topic "+name, fmt.Sprintf("the source has %s that the copy lacks: %s", phrase.Counted(int(count), "offset"),
			phrase.UpTo(10, spans)), fmt.Sprintf("move the producer. Then, for each range: vtopctl topic consume TOPIC/N "+
			"--from OFFSET --bootstrap SOURCE -o json | vtopctl topic produce TOPIC --keep-ranges. vtopctl import finish %s "+
			"--topics %s -o json has all offsets as \"copied\". vtopctl import cancel ends this report", w.move.Import, name))
	}
}

func (w watch) checkGroup(id string, g *SourceGroup) {
	used, closed := map[string]bool{}, false
	for r, o := range g.Offsets {
		t := w.owned(id, r.Topic)
		if t != nil && o.Err == nil && changedSinceMove(w.state, id, vtop.Range{Topic: t.ID, Index: r.Index}, o.Offset) {
			used[t.Name], closed = true, closed || t.Source != nil
		}
	}
	for _, name := range g.Topics {
		if g.Active && w.owned(id, name) != nil {
			used[name] = true
		}
	}
	hint := "restart it with this cluster's address; it gets the records again that it has read there since the move. " +
		"Then delete the group at the source"
	if closed {
		hint = chooseOffsets(w.move.Import, id)
	}
	if len(used) > 0 {
		w.add("group "+id, strings.TrimSuffix(fmt.Sprintf("it has read %s at the source after its move; members: %s",
			phrase.SomeOf(slices.Sorted(maps.Keys(used))), phrase.SomeOf(slices.Sorted(slices.Values(g.Clients)))),
			"; members: "), hint)
	}
}

// owned returns a topic of the import for which a group has moved, or nil.
func (w watch) owned(group, name string) *fsm.Topic {
	t, ok := w.state.TopicByName(name)
	if ok && (w.move.Opened[name].ID == t.ID ||
		t.ImportName() == w.move.Import && w.move.Covers(group, t)) {
		return t
	}
	return nil
}
