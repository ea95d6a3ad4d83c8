package queues

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// How operators see the records that groups have given up without a dead letter.

var causeNames = []string{0: adminapi.CauseMixed, share.Rejected: adminapi.CauseRejected,
	share.AtLimit: adminapi.CauseDeliveryLimit}

// GivenUp lists those of a group, by topic, range and offset. It leaves out deleted topics.
func GivenUp(st *fsm.State, group string) (spans []adminapi.GivenUpSpan) {
	for p := range st.Shares().Of(group) {
		topic, visible := st.ReadableTopic(p.Range.Topic)
		for i := 0; visible && i < len(p.GivenUp); i++ {
			l := p.GivenUp[i]
			spans = append(spans, adminapi.GivenUpSpan{Topic: topic.Name, Range: p.Range.Index, From: int64(l.First),
				To: int64(l.End), Records: l.Records(), Cause: causeNames[l.Cause]})
		}
	}
	slices.SortStableFunc(spans, func(a, b adminapi.GivenUpSpan) int { return cmp.Compare(a.Topic, b.Topic) })
	return spans
}

// GivenUpNotes names the groups that have given up the most records, each with its first offsets.
func GivenUpNotes(st *fsm.State) (notes []string) {
	const most = 3
	counts := map[string]int64{}
	for p := range st.Shares().All() {
		if len(p.GivenUp) == 0 {
			continue
		} else if _, visible := st.ReadableTopic(p.Range.Topic); visible {
			counts[p.Group] += p.GivenUp.Records()
		}
	}
	groups := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b))
	})
	for _, group := range groups[:min(len(groups), most)] {
		notes = append(notes, fmt.Sprintf("Group %q has given up %s without a dead letter: %s. See vtopctl group describe %s",
			group, phrase.Counted(int(counts[group]), "record"), firstSpans(GivenUp(st, group)), phrase.GroupArgument(group)))
	}
	if more := len(groups) - most; more > 0 {
		notes = append(notes, fmt.Sprintf("%s given up records too: see given_up in vtopctl group list -o json",
			phrase.Counted(more, "more group")+phrase.Plural(more, " has", " have")))
	}
	return notes
}

func firstSpans(spans []adminapi.GivenUpSpan) string {
	const most = 3
	var words []string
	for _, s := range spans[:min(len(spans), most)] {
		words = append(words, fmt.Sprintf("%s/%d at %s", s.Topic, s.Range, OffsetsOf(s)))
	}
	if len(spans) > most {
		words = append(words, "and others")
	}
	return strings.Join(words, ", ")
}

// OffsetsOf returns the offsets of a span for people.
func OffsetsOf(s adminapi.GivenUpSpan) string {
	switch {
	case s.Records < s.To-s.From:
		return fmt.Sprintf("some of %d-%d", s.From, s.To-1)
	case s.Records == 1:
		return fmt.Sprint(s.From)
	}
	return fmt.Sprintf("%d-%d", s.From, s.To-1)
}
