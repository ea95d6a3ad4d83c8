package main

import (
	"context"
	"fmt"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

const (
	// A batch of deletions ends at batchGroups groups or batchIDBytes of ids, so that it fits into a request.
	batchGroups, batchIDBytes = 1500, 512 << 10
	// deletePatience is how long deletions are repeated while none gets a final result. The pause between two attempts
	// doubles from minDeletePause to maxDeletePause.
	deletePatience                 = time.Minute
	minDeletePause, maxDeletePause = 100 * time.Millisecond, 2 * time.Second
)

// Values of groupResult.Outcome.
const (
	groupDeleted  = "deleted"
	groupWouldGo  = "would_delete"
	groupKept     = "kept"
	groupNotFound = "not_found"
	groupFailed   = "failed"
)

// groupResult is what group delete prints about one of many groups.
type groupResult struct {
	Group     string    `json:"group"`
	Deleted   bool      `json:"deleted"`
	Outcome   string    `json:"outcome"`
	Reason    string    `json:"reason,omitempty"`
	IdleSince time.Time `json:"idle_since,omitzero"`
}

// groupDeleter deletes groups in batches, and repeats the deletions that a coordinator could not serve.
type groupDeleter struct {
	nodes *fleet.Fleet
	// req has all but the groups.
	req  adminapi.DeleteGroupsRequest
	show func(text string, done, total int64)
	// answered is set once a node has returned results.
	answered bool
}

// run returns a result for each id, also together with the error that has ended the work early.
func (d *groupDeleter) run(ctx context.Context, ids []string) ([]groupResult, error) {
	results, todo := make([]groupResult, len(ids)), make([]*groupResult, len(ids))
	for i, id := range ids {
		results[i], todo[i] = groupResult{Group: id, Outcome: groupFailed, Reason: "not attempted"}, &results[i]
	}
	pause, progressed := minDeletePause, time.Now()
	for len(todo) > 0 {
		done := len(ids) - len(todo)
		d.show(fmt.Sprintf("%d of %s done", done, phrase.Counted(len(ids), "group")), int64(done), int64(len(ids)))
		n := batchLength(todo)
		again, err := d.attempt(ctx, todo[:n])
		noNode := !d.answered && fleet.HasCode(err, adminapi.CodeUnreachable, adminapi.CodeCertificate)
		if err != nil && (noNode || !fleet.RetryElsewhere(err)) {
			return results, err
		}
		todo = append(todo[n:], again...) // at the end, so that one coordinator does not hold up the others
		if len(again) < n {
			pause, progressed = minDeletePause, time.Now()
		} else if pause = min(2*pause, maxDeletePause); time.Since(progressed) > deletePatience {
			return results, err
		}
		if len(again) > 0 && wait.Sleep(ctx, pause) != nil {
			return results, context.Cause(ctx)
		}
	}
	return results, nil
}

func batchLength(todo []*groupResult) (n int) {
	for bytes := 0; n < min(len(todo), batchGroups) && bytes < batchIDBytes; n++ {
		bytes += len(todo[n].Group)
	}
	return n
}

// attempt makes one call. It returns the groups that need another attempt.
func (d *groupDeleter) attempt(ctx context.Context, batch []*groupResult) (again []*groupResult, _ error) {
	req := d.req
	for _, r := range batch {
		req.Groups = append(req.Groups, []byte(r.Group))
	}
	answers, err := fleet.Ask(ctx, d.nodes, fleet.AskLong, adminapi.DeleteGroups, req)
	if err == nil && len(answers) != len(batch) {
		err = exitf(exitFailed, "got %s for %s", phrase.Counted(len(answers), "result"),
			phrase.Counted(len(batch), "group"))
	}
	if err != nil {
		for _, r := range batch {
			r.Reason = err.Error()
		}
		return batch, err
	}
	d.answered = true
	for i, r := range batch {
		if !r.record(answers[i], req.DryRun) {
			again = append(again, r)
		}
	}
	return again, nil
}

// record stores an answer, and reports whether it is final.
func (r *groupResult) record(answer adminapi.GroupDeletion, dryRun bool) bool {
	existed := !r.IdleSince.IsZero() // at an earlier attempt, whose outcome is unknown
	if !answer.IdleSince.IsZero() {
		r.IdleSince = answer.IdleSince
	}
	switch e := answer.Error; {
	case e == nil && dryRun:
		r.Outcome, r.Reason = groupWouldGo, ""
	case e == nil, e.Code == adminapi.CodeNotFound && existed && !dryRun:
		r.Outcome, r.Reason, r.Deleted = groupDeleted, "", true
	case e.Code == adminapi.CodeNotFound:
		r.Outcome, r.Reason = groupNotFound, ""
	case e.Code == adminapi.CodeConflict:
		r.Outcome, r.Reason = groupKept, e.Message
	default:
		r.Reason = e.Message
		return e.Code != adminapi.CodeUnavailable
	}
	return true
}
