package queues

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// lettersGrace is how long dead letters may fail before that is a problem. It is longer than a failover.
const lettersGrace = 10 * time.Second

// StuckLetters returns the lasting failures of this node, by group and range.
func (s *Service) StuckLetters() []LetterFailure {
	all := slices.DeleteFunc(s.LetterFailures(), func(f LetterFailure) bool { return time.Since(f.Since) < lettersGrace })
	slices.SortFunc(all, func(a, b LetterFailure) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), a.Range.Compare(b.Range))
	})
	return all
}

// LetterProblems returns one problem for each group whose dead letters this node cannot write.
func (s *Service) LetterProblems(state *fsm.State) (out []adminapi.Problem) {
	sameGroup := func(a, b LetterFailure) bool { return a.Group == b.Group }
	for _, f := range slices.CompactFunc(s.StuckLetters(), sameGroup) {
		out = append(out, adminapi.Problem{Kind: kind.LettersStuck, Subject: "group " + plain.Text(f.Group),
			Message: fmt.Sprintf("its dead letters for %s cannot be written: %v", state.RangeName(f.Range), f.Err),
			Hint: fmt.Sprintf("their records wait until retention deletes them, and a range stops when they fill its "+
				"window. To give them up without letters, run vtopctl group alter --delete-config %s %s", share.SettingLetterTopic,
				phrase.GroupArgument(f.Group))})
	}
	return out
}

// LetterNotes names the first groups whose next dead letter will fail.
func LetterNotes(st *fsm.State) (out []string) {
	const most = 3
	for group, topic := range LetterSenders(st) {
		if _, exists := st.Group(group); !exists || len(out) == most {
			continue
		}
		if _, err := LetterTopic(st, topic); err != nil {
			out = append(out, fmt.Sprintf("Group %q cannot write dead letters, because %v", group, err))
		}
	}
	return out
}

// Problems returns the clients that this node has recently kept out of a group.
func (t *Refusals) Problems(st *fsm.State) (out []adminapi.Problem) {
	for _, g := range t.Recent(st) {
		p := adminapi.Problem{Kind: kind.GroupType, Subject: "group " + plain.Text(g.ID)}
		var names []string
		for _, c := range g.Clients {
			names = append(names, fmt.Sprintf("%.80q at %s", c.ID, plain.Text(c.Host)))
		}
		clients := strings.Join(names, ", ")
		switch g.Cause {
		case NotShareGroup:
			p.Message = "it is a consumer group, and has refused share consumers in the last minute: " + clients
			p.Hint = "give them another group id. Or, if the id is meant for the queue, stop its other consumers and run " +
				"vtopctl group delete " + phrase.GroupArgument(g.ID) + ", which drops its offsets and keeps its settings"
		case NotConsumerGroup:
			p.Message = "it is a share group, and has refused other consumers in the last minute: " + clients
			p.Hint = "give them another group id, or make them share consumers"
		case Waits:
			p.Kind = kind.MembersWait
			p.Message = "share consumers had to wait in the last minute (" + clients + "): " + plain.Line(g.Reason)
			p.Hint = "they retry without a message until that ends. At a limit for groups, delete unused ones or stop " +
				"some members; vtopctl group list shows them"
		}
		out = append(out, p)
	}
	return out
}

// HasSettings reports whether an operator has prepared an id for a share group.
func HasSettings(config map[string]string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(config)), share.IsSetting)
}

// SettingNotes names the reasons why settings that a group has just been given do not apply.
func SettingNotes(st *fsm.State, group string, set map[string]string) (notes []string) {
	if g, exists := st.Group(group); !exists {
		notes = append(notes, "no group has this id yet: the settings apply once its first member joins")
	} else if g.Kind != fsm.GroupShare && g.Members+g.Offsets > 0 && HasSettings(set) {
		notes = append(notes, "this is a consumer group, which ignores the settings of a queue and refuses share "+
			"consumers: choose another id, or delete the group")
	}
	if _, moves := set[share.SettingReset]; moves && st.Shares().Has(group) {
		notes = append(notes, share.SettingReset+" does not apply to the topics in which the group has begun: "+
			"use vtopctl group offsets reset")
	}
	return notes
}

// BacklogLoss says what a share group with the given settings loses with its progress in some ranges. It returns "" if
// the group loses nothing. An unknown lag counts as a loss.
func BacklogLoss(config map[string]string, ranges []adminapi.GroupOffset) string {
	skips := !share.Parse(config).Earliest
	for _, p := range ranges {
		switch {
		case p.Offset < 0:
		case p.DueLetters > 0:
			return fmt.Sprintf("%s given-up %s of %s/%d would get no dead letter (vtopctl status shows why those wait)",
				humanize.Comma(p.DueLetters), phrase.Plural(int(p.DueLetters), "record", "records"), p.Topic, p.Range)
		case p.Lag != 0 && skips:
			lag := strconv.FormatInt(p.Lag, 10)
			if p.Lag == adminapi.Unknown {
				lag = "?"
			}
			return fmt.Sprintf("the share group has a lag of %s in %s/%d, which its members would skip when they join again",
				lag, p.Topic, p.Range)
		}
	}
	return ""
}
