package main

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// A node limits the time of one call. The command goes on while that makes progress, and fails if work is left.
func TestAsidePrune_RepeatsTheCallWhileItMakesProgress(t *testing.T) {
	type items = []adminapi.SetAside
	deleted := adminapi.SetAside{Verdict: verdictMayGo, Bytes: 10, DeletableBytes: 10, Deleted: true}
	failed := adminapi.SetAside{Verdict: verdictMayGo, Bytes: 10, DeletableBytes: 10, Error: "read-only file system"}
	unchecked := adminapi.SetAside{Verdict: verdictUnchecked, Bytes: 10}
	stays := adminapi.SetAside{Verdict: "stays", Bytes: 10}
	for name, c := range map[string]struct {
		answers []items
		deleted int64
		fails   bool
	}{
		"one call is enough":    {answers: []items{{deleted, stays}}, deleted: 10},
		"three calls":           {answers: []items{{deleted, unchecked, unchecked}, {deleted, failed}, {deleted}}, deleted: 30},
		"a deletion fails":      {answers: []items{{deleted, failed}, {failed}}, deleted: 10, fails: true},
		"nothing more is read":  {answers: []items{{unchecked}, {unchecked}}, fails: true},
		"the second call fails": {answers: []items{{deleted, unchecked}, nil}, deleted: 10, fails: true},
	} {
		cmd, calls := &cobra.Command{}, 0
		cmd.SetErr(io.Discard)
		list, err := pruneAll(cmd, func() (*adminapi.SetAsideList, error) {
			if calls++; c.answers[calls-1] == nil {
				return nil, errors.New("connection refused")
			}
			return &adminapi.SetAsideList{Items: c.answers[calls-1]}, nil
		}, false)
		err = errors.Join(err, pruneVerdict(list))
		if _, _, got := sumSetAside(list.Items); got != c.deleted || calls != len(c.answers) || (err != nil) != c.fails {
			t.Errorf("%s: %d bytes in %d calls, error %v; want %+v", name, got, calls, err, c)
		}
	}
}

// A node adds only its largest items to the status.
func TestStatus_SaysHowManyItemsItLeavesOut(t *testing.T) {
	for count, want := range map[int]bool{1: false, 251: true} {
		var out strings.Builder
		drawStatus(&out, &adminapi.Status{Ready: true,
			SetAside: &adminapi.SetAsideSummary{Count: count, Items: []adminapi.SetAside{{Node: "n1"}}}}, nil, true)
		if strings.Contains(out.String(), "more") != want || want && !strings.Contains(out.String(), "250 more") {
			t.Errorf("with 1 of %d items:\n%s", count, &out)
		}
	}
}
