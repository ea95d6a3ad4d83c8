package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// CheckSlots reports the coordinator slots that no live node holds, and how many groups are affected.
func (d Diagnosis) CheckSlots(s *adminapi.Status) {
	slots, groups := 0, 0
	for c := range d.State.Coordinators() {
		n, ok := d.State.Node(c.Holder)
		if ok && c.HeldBy(n.Name, n.Incarnation) && d.Alive(n.Name) {
			continue
		}
		slots++
		groups += lookup.Count(d.State.GroupsOf(c.Slot))
	}
	if slots > 0 {
		s.Problems = append(s.Problems, adminapi.Problem{
			Kind: kind.NoCoordinator, Subject: "consumer groups",
			Message: fmt.Sprintf("%d of %d group coordinator slots %s no live node; consumer groups affected: %d", slots,
				fsm.GroupSlots, phrase.Plural(slots, "has", "have"), groups),
			Hint: "check that there is a Raft leader and a live, active node with free space; the slots are then " +
				"assigned within seconds",
		})
	}
}

// CheckForecasts reports the groups that will lose unread records.
func (d Diagnosis) CheckForecasts(s *adminapi.Status) {
	for _, f := range d.Forecasts() {
		s.Problems = append(s.Problems, adminapi.Problem{Kind: kind.UnreadExpiring, Subject: plain.Text(f.Group),
			Message: fmt.Sprintf("group %s will lose unread records of %s %s: it is %s behind, and %s", plain.Text(f.Group),
				f.Topic, phrase.InAbout(time.Duration(f.LeftMS)*time.Millisecond), phrase.Counted(int(f.Lag), "record"), f.Reason),
			Hint: fmt.Sprintf("start or speed up its consumers, or keep the records longer with vtopctl topic alter %s "+
				"--config %s=VALUE. If the group is no longer needed, run vtopctl group delete %s", f.Topic, f.Setting,
				phrase.GroupArgument(f.Group)),
		})
	}
}

// CheckRebalances reports the long rebalances, the longest first.
func (d Diagnosis) CheckRebalances(s *adminapi.Status) {
	var groups []adminapi.LocalGroup
	for _, name := range slices.Sorted(maps.Keys(d.Locals)) {
		groups = append(groups, d.Locals[name].Rebalances...)
	}
	slices.SortStableFunc(groups, func(a, b adminapi.LocalGroup) int {
		return a.Rebalance.Since.Compare(b.Rebalance.Since)
	})
	for _, g := range groups {
		s.Problems = append(s.Problems, rebalanceProblem(g.Group, g.Rebalance))
	}
}

func rebalanceProblem(id string, r *adminapi.Rebalance) adminapi.Problem {
	describe := "vtopctl group describe " + phrase.GroupArgument(id)
	out := adminapi.Problem{Kind: kind.Rebalancing, Subject: plain.Text(id),
		Message: fmt.Sprintf("group %s has been rebalancing for %s", plain.Text(id),
			phrase.Roughly(time.Duration(r.LastedMS)*time.Millisecond)),
		Hint: "look for members that keep joining and leaving, with " + describe}
	if len(r.WaitsFor) == 0 {
		return out
	}
	m := r.WaitsFor[0]
	out.Message += fmt.Sprintf(", and waits for client %q on %s to %s", m.ClientID,
		plain.Text(strings.TrimPrefix(m.ClientHost, "/")), m.Step)
	if more := len(r.WaitsFor) - 1; more > 0 {
		out.Message += fmt.Sprintf(" (and for %s)", phrase.Counted(more, "more member"))
	}
	out.Hint = fmt.Sprintf("restart that client, which hangs or takes too long between polls; otherwise the group waits "+
		"up to %s more. See %s", phrase.Roughly(time.Duration(m.LeftMS)*time.Millisecond), describe)
	return out
}
