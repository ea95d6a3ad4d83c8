package inspect

import (
	"context"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/internal/verify"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

// verifyTime limits how long a request for repairs waits until the destination has read its records.
const verifyTime = 10 * time.Second

// verifyVoters has a node check its voters of some ranges, so that the next survey shows their damage. It returns the
// ranges for which the node has not finished. A voter that gives no answer is asked again while votes is true for its
// range: it may have found a damaged tail, which the survey shows only a moment later.
func verifyVoters(ctx context.Context, asker *verify.Asker, node vtop.NodeName, ranges []*fsm.Range,
	votes func(vtop.Range) bool) (unfinished map[vtop.Range]bool) {
	var questions []verify.Question
	for _, r := range ranges {
		rep, _ := r.VoterOn(node)
		questions = append(questions, verify.Question{Range: r, Voters: []fsm.Replica{rep}, Files: true,
			Read: func(answers verify.Answers) bool { return len(answers) > 0 }})
	}
	for giveUp := time.Now().Add(verifyTime); ; {
		unfinished = map[vtop.Range]bool{}
		for i, answers := range asker.Ask(ctx, questions) {
			r, silent := questions[i].Range.ID, len(answers) == 0
			if silent && votes(r) || !silent && answers[0].Reading && !answers[0].Damaged {
				unfinished[r] = true
			}
			questions[i].Files = questions[i].Files && silent
		}
		questions = slices.DeleteFunc(questions, func(q verify.Question) bool { return !unfinished[q.Range.ID] })
		if len(questions) == 0 || time.Now().After(giveUp) || wait.Sleep(ctx, settlePause) != nil {
			return unfinished
		}
	}
}

// getSafeToStop first has the other voters of the node's ranges look for missing and short files.
func (a *Admin) getSafeToStop(ctx context.Context, n *cluster.Node,
	req adminapi.NodeRequest) (*adminapi.SafeToStop, error) {
	var questions []verify.Question
	for r := range n.State().RangesOf(vtop.NodeName(req.Node)) {
		others := slices.DeleteFunc(verify.Voters(r), func(rep fsm.Replica) bool { return string(rep.Node) == req.Node })
		questions = append(questions, verify.Question{Range: r, Voters: others, Files: true})
	}
	check, cancel := context.WithTimeout(ctx, askTimeout) // the survey reports a node that does not respond
	defer cancel()
	n.NewAsker().Ask(check, questions)
	return a.diagnose(ctx, n, adminapi.LocalRequest{Topics: adminapi.AllTopics}).GetSafeToStop(ctx, req)
}
