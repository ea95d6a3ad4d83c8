package inspect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/nodeapi"
	"github.com/vtop-log/vtop/transport/adminapi"
)

type prefixes map[vtop.NodeName]nodeapi.LocalPrefix

// planWith plans a recovery of a range whose floor is 100. The voters without a prefix have no files.
func (w *world) planWith(found prefixes, req adminapi.RecoverRequest) (*adminapi.RecoverPlan, error) {
	p := w.survey()
	p.AskPrefix = func(_ context.Context, rep fsm.Replica) (*nodeapi.LocalPrefix, error) {
		if prefix, ok := found[rep.Node]; ok {
			prefix.LastEpoch, prefix.Reached = 1, max(prefix.Reached, prefix.End)
			return &prefix, nil
		}
		return nil, cmp.Or[error](w.prefixErrors[rep.Node],
			adminapi.Errorf(adminapi.CodeConflict, "its directory is missing"))
	}
	req.RangeRequest, req.DryRun = linesRange, true
	return p.RecoverRange(context.Background(), req)
}

func allLost(t *testing.T) *world {
	w := newWorld(t)
	w.lose("n1")
	w.lose("n2")
	w.lose("n3")
	return w
}

func TestRecover_ChoosesTheMostReadableOffsets(t *testing.T) {
	found := prefixes{"n1": {End: 80, Reached: 120}, "n2": {End: 90},
		"n3": {End: 110, Holes: []adminapi.OffsetSpan{{From: 10, To: 50}}}}
	plan, err := allLost(t).planWith(found, adminapi.RecoverRequest{})
	must(t, err)
	want := []adminapi.LostOffsets{{From: 90, To: 100, Promised: true}, {From: 100, To: 120}}
	if plan.From != "n2" || plan.Longest != "n2" || !slices.Equal(plan.Lost, want) || plan.NothingLost {
		t.Errorf("the plan is %+v", plan)
	}
	plan, err = allLost(t).planWith(found, adminapi.RecoverRequest{From: "n3"})
	must(t, err)
	if wantText(t, plan.Warnings, "--from n2 loses less"); plan.Longest != "n2" || len(plan.Unreadable) != 1 {
		t.Errorf("the plan is %+v", plan)
	}
}

func TestRecover_NamesAReplicaThatHasFiles(t *testing.T) {
	found := prefixes{"n2": {End: 90, Reached: 120}}
	_, err := allLost(t).planWith(found, adminapi.RecoverRequest{From: "n1"})
	wantRefusal(t, err, adminapi.CodeUnavailable)
	wantText(t, err.(*adminapi.Error).Hint, "--from n2")
	plan, err := allLost(t).planWith(found, adminapi.RecoverRequest{From: "n1", Empty: true})
	must(t, err)
	if wantText(t, plan.Warnings, "--from n2 without --empty keeps them"); plan.KeepEnd != 120 {
		t.Errorf("the empty replica begins at %d, and so uses offsets again", plan.KeepEnd)
	}
	_, err = allLost(t).planWith(nil, adminapi.RecoverRequest{})
	wantRefusal(t, err, adminapi.CodeUnavailable)
}

// An acknowledged record is on a majority, so the bounded logs must include one of every majority, or the leader's.
func TestRecover_ClaimsNoLossOnlyWithProof(t *testing.T) {
	bounded := nodeapi.LocalPrefix{End: 100, Bounded: true}
	for name, c := range map[string]struct {
		lost  []vtop.NodeName
		found prefixes
		want  bool
	}{
		"two of three":      {[]vtop.NodeName{"n1", "n2", "n3"}, prefixes{"n1": bounded, "n2": bounded}, true},
		"one of three":      {[]vtop.NodeName{"n1", "n2", "n3"}, prefixes{"n1": bounded, "n2": {End: 100}}, false},
		"a follower":        {[]vtop.NodeName{"n1", "n2"}, prefixes{"n3": bounded}, false},
		"the leader":        {[]vtop.NodeName{"n2", "n3"}, prefixes{"n1": bounded}, true},
		"with a known loss": {[]vtop.NodeName{"n2", "n3"}, prefixes{"n1": bounded, "n2": {End: 90, Reached: 101}}, false},
		"with a hole": {[]vtop.NodeName{"n2", "n3"},
			prefixes{"n1": {End: 100, Bounded: true, Holes: []adminapi.OffsetSpan{{To: 5}}}}, false},
	} {
		w := newWorld(t)
		for _, node := range c.lost {
			w.lose(node)
		}
		if plan, err := w.planWith(c.found, adminapi.RecoverRequest{}); err != nil || plan.NothingLost != c.want {
			t.Errorf("%s: got %+v, %v", name, plan, err)
		}
	}
}

// A replica that could not be measured may have all records. No message may lead to --empty without saying so.
func TestRecover_WarnsOfAReplicaThatWasNotMeasured(t *testing.T) {
	for want, hide := range map[string]func(*world){
		"start that node": func(w *world) { w.down["n2"] = true },
		"upgrade": func(w *world) {
			w.prefixErrors = map[vtop.NodeName]error{"n2": adminapi.Errorf(adminapi.CodeNotFound, "no such call")}
		},
		"ask again": func(w *world) { w.prefixErrors = map[vtop.NodeName]error{"n2": context.DeadlineExceeded} },
	} {
		w := allLost(t)
		hide(w)
		for _, from := range []string{"", "n1", "n2"} {
			_, err := w.planWith(nil, adminapi.RecoverRequest{From: from})
			wantRefusal(t, err, adminapi.CodeUnavailable)
			if hint := err.(*adminapi.Error).Hint; !strings.Contains(hint, "n2") || strings.Contains(hint, "--empty") &&
				!w.down["n2"] {
				t.Errorf("%s, from %q: the hint is %q", want, from, hint)
			}
		}
		short := nodeapi.LocalPrefix{End: 50, Reached: 100, Bounded: true}
		for _, empty := range []bool{false, true} {
			plan, err := w.planWith(prefixes{"n1": short, "n3": short}, adminapi.RecoverRequest{From: "n1", Empty: empty})
			must(t, err)
			if !slices.ContainsFunc(plan.Warnings, func(r adminapi.Reason) bool {
				return r.Subject == "n2" && strings.Contains(fmt.Sprint(r), want)
			}) {
				t.Errorf("%s, empty %t: the warnings are %+v", want, empty, plan.Warnings)
			}
		}
	}
}
