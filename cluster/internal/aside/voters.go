package aside

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/verify"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// claim is what the items of one range need from its voters.
type claim struct {
	rg *fsm.Range
	// due is the lowest need of the items that are about to be deleted, or 0 if there is none.
	due vtop.Offset
}

// askVoters measures the voters of some ranges (I12). The metadata's own figures would also count a voter that has lost
// its disk or a segment since, and the item may then be the copy that saves the range. The voters read their records
// once nothing else keeps an item from being deleted (I15).
func (s *Sweeper) askVoters(ctx context.Context, claims map[vtop.Range]claim) map[vtop.Range]verify.Answers {
	var questions []verify.Question
	for _, r := range slices.SortedFunc(maps.Keys(claims), vtop.Range.Compare) {
		c := claims[r]
		q := verify.Question{Range: c.rg, Voters: verify.Voters(c.rg), HasCopy: c.due > 0}
		if c.due > 0 {
			q.Read = func(answers verify.Answers) bool { return len(having(answers, c.due)) > len(c.rg.Voters())/2 }
		}
		questions = append(questions, q)
	}
	found := map[vtop.Range]verify.Answers{}
	for i, answers := range s.asker.Ask(ctx, questions) {
		found[questions[i].Range.ID] = answers
	}
	return found
}

// having returns the healthy voters that have synced the records below an offset.
func having(answers verify.Answers, end vtop.Offset) verify.Answers {
	return slices.DeleteFunc(slices.Clone(answers), func(a verify.Answer) bool { return a.Damaged || a.End < end })
}

// confirm completes a verdict that needs a majority of the voters. If the item is about to be deleted, every voter that
// answers must also have verified its records. A voter whose release cannot do that is excused, but not all of them.
func confirm(rg *fsm.Range, answers verify.Answers, v verdict, due bool) verdict {
	have, voters := having(answers, v.need), len(rg.Voters())
	reason := fmt.Sprintf("%d of %s %s its committed records", len(have), phrase.Counted(voters, "voter"),
		phrase.Plural(len(have), "confirms that it has", "confirm that they have"))
	switch why := answers.WhyWait(); {
	case why != "":
		if len(have) <= voters/2 {
			why = "only " + reason + "; " + why
		}
		return verdict{fate: Waits, reason: why, verifying: true}
	case len(have) <= voters/2:
		return verdict{fate: Waits, reason: "only " + reason}
	case due && !slices.ContainsFunc(have, func(a verify.Answer) bool { return a.Verified }):
		return verdict{fate: Waits, reason: "its voters run a release that cannot verify their records; upgrade them"}
	}
	v.reason = reason
	return v
}
