package inspect

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func TestSafeToStop_FromTheState(t *testing.T) {
	for _, row := range []struct {
		name    string
		set     func(*world)
		node    string
		safe    bool
		subject string
	}{
		{"all well", func(*world) {}, "n2", true, ""},
		{"the leader itself", func(*world) {}, "n1", true, ""},
		{"a node without replicas and vote", func(*world) {}, "n4", true, ""},
		{"another follower is down", func(w *world) { w.down["n3"] = true }, "n2", false, "lines/0"},
		{"the one that is down itself", func(w *world) { w.down["n3"] = true }, "n3", true, ""},
		{"another follower is behind the floor", func(w *world) { w.ends["n3"] = 99 }, "n2", false, "lines/0"},
		{"another follower does not follow", func(w *world) { w.flows["n3"] = "connecting" }, "n2", false, "lines/0"},
		{"another replica is lost", func(w *world) { w.lose("n3") }, "n2", false, "lines/0"},
		{"another replica is damaged", problem("n3", kind.Damaged), "n2", false, "lines/0"},
		{"the leader is damaged", problem("n1", kind.Damaged), "n2", false, "lines/0"},
		{"another replica has failed", problem("n3", kind.Failed), "n2", false, "lines/0"},
		{"the damaged one itself", problem("n3", kind.Damaged), "n3", true, ""},
		{"no Raft leader is known", func(w *world) { w.noRaft = true }, "n2", false, "metadata"},
		{"the leader does not answer", func(w *world) { w.down["n1"], w.noRaft = true, true }, "n2", false, "lines/0"},
	} {
		w := newWorld(t)
		row.set(w)
		got, err := w.survey().GetSafeToStop(t.Context(), onNode(row.node))
		must(t, err)
		subjects := ""
		for _, r := range append(got.Reasons, got.Unknown...) {
			subjects += r.Subject + " "
		}
		if got.Safe != row.safe || row.safe != (subjects == "") || !strings.Contains(subjects, row.subject) {
			t.Errorf("%s: %+v", row.name, got)
		}
	}
	_, err := newWorld(t).survey().GetSafeToStop(t.Context(), onNode("n9"))
	wantRefusal(t, err, adminapi.CodeNotFound)
}

func TestDrain(t *testing.T) {
	w, ctx := newWorld(t), context.Background()
	got, err := w.survey().DrainNode(ctx, adminapi.DrainRequest{NodeRequest: onNode("n1"), DryRun: true})
	must(t, err)
	if got.State != "active" || got.LeasesLeft != 1 || got.ReplicasLeft != 1 || len(got.Stuck) != 0 || got.Done {
		t.Fatalf("dry run: %+v", got)
	}
	got, err = w.survey().DrainNode(ctx, adminapi.DrainRequest{NodeRequest: onNode("n1")})
	must(t, err)
	if got.State != "draining" || got.Done {
		t.Fatalf("got %+v", got)
	}
	// Case: the result names the job that moves the replica. The drain is done when nothing is left.
	w.apply(&fsm.SetTargets{Items: []fsm.RangeTarget{{
		Range: lines, Nodes: []vtop.NodeName{"n4", "n2", "n3"},
		Transfer: fsm.Transfer{Origin: fsm.OriginDrain, Reason: "drain"},
	}}})
	got, err = w.survey().GetDrain(ctx, onNode("n1"))
	must(t, err)
	if len(got.Repairs) != 1 {
		t.Fatalf("got %+v", got)
	}
	got, err = w.survey().DrainNode(ctx, adminapi.DrainRequest{NodeRequest: onNode("n1"), Cancel: true})
	must(t, err)
	if got.State != "active" || w.state.ActiveRepairCount() != 0 || w.target() != "[n1 n2 n3]" {
		t.Fatalf("cancelled: %+v, %d repairs, target %s", got, w.state.ActiveRepairCount(), w.target())
	}
	// Case: with three nodes and three replicas, the missing destination is reported immediately (L1).
	w.down["n4"] = true
	got, err = w.survey().DrainNode(ctx, adminapi.DrainRequest{NodeRequest: onNode("n2")})
	must(t, err)
	if len(got.Stuck) != 1 || got.Stuck[0].Subject != "lines/0" || !strings.Contains(got.Stuck[0].Message, "(n1, n3)") ||
		got.Stuck[0].Hint == "" {
		t.Fatalf("got %+v", got.Stuck)
	}
	got, err = w.survey().DrainNode(ctx, adminapi.DrainRequest{NodeRequest: onNode("n4")})
	must(t, err)
	if !got.Done {
		t.Fatalf("an empty node: %+v", got)
	}
}

// A removal never destroys a replica (L4 in docs/internals/faults.md).
func TestRemove_NeverTakesACopy(t *testing.T) {
	w, ctx := newWorld(t), context.Background()
	w.apply(&fsm.CreateTopic{ID: uuid(2), Name: "single", Ranges: [][]vtop.NodeName{{"n3"}}})
	got, err := w.survey().RemoveNode(ctx, onNode("n3"))
	must(t, err)
	if got.Removed || len(got.Left) != 2 {
		t.Fatalf("got %+v", got)
	}
	for _, l := range got.Left {
		if l.Subject == "single/0" && !strings.Contains(l.Message, "only voter") || l.Hint == "" {
			t.Errorf("left %+v", l)
		}
	}
	_, err = w.survey().RemoveNode(ctx, onNode("n4"))
	wantRefusal(t, err, adminapi.CodeConflict) // alive and active
	w.apply(&fsm.UpdateNode{Name: "n4", State: fsm.NodeDraining})
	got, err = w.survey().RemoveNode(ctx, onNode("n4"))
	must(t, err)
	if n, _ := w.state.Node("n4"); !got.Removed || n.State != fsm.NodeGone {
		t.Fatalf("got %+v, node is %s", got, n.State)
	}
	_, err = w.survey().RemoveNode(ctx, onNode("n9"))
	wantRefusal(t, err, adminapi.CodeNotFound)
}

func TestReplace_ByAnotherNode(t *testing.T) {
	w, ctx := newWorld(t), context.Background()
	got, err := w.survey().ReplaceNode(ctx, adminapi.ReplaceRequest{NodeRequest: onNode("n2"), With: "n4", DryRun: true})
	must(t, err)
	if len(got.Repairs) != 1 || got.Repairs[0].Outcome != adminapi.OutcomePlanned || w.state.ActiveRepairCount() != 0 {
		t.Fatalf("dry run: %+v", got)
	}
	got, err = w.survey().ReplaceNode(ctx, adminapi.ReplaceRequest{NodeRequest: onNode("n2"), With: "n4"})
	must(t, err)
	j, ok := w.state.ActiveRepair(lines, "n4")
	if n, _ := w.state.Node("n2"); !ok || j.Replace != "n2" || j.Origin != fsm.OriginReplace ||
		uint64(j.ID) != got.Repairs[0].ID || n.State != fsm.NodeDraining {
		t.Fatalf("got %+v, job %+v, node %s", got, j, n.State)
	}
	// Case: the new node has a replica of the range already. That of n2 moves to the node that has none.
	w = newWorld(t)
	got, err = w.survey().ReplaceNode(ctx, adminapi.ReplaceRequest{NodeRequest: onNode("n2"), With: "n3"})
	must(t, err)
	if len(got.Repairs) != 1 || got.Repairs[0].Destination != "n4" || got.Repairs[0].Outcome != "" ||
		!slices.Equal(w.rng().Target, []vtop.NodeName{"n1", "n4", "n3"}) {
		t.Fatalf("got %+v, target %v", got, w.rng().Target)
	}
	// Case: there is no such node.
	w = newWorld(t)
	w.down["n4"] = true
	got, err = w.survey().ReplaceNode(ctx, adminapi.ReplaceRequest{NodeRequest: onNode("n2"), With: "n3", DryRun: true})
	must(t, err)
	if len(got.Repairs) != 1 || got.Repairs[0].Outcome != adminapi.OutcomeRefused ||
		!strings.Contains(got.Repairs[0].Cause, "n3 already has a replica, and no other node can replace n2") {
		t.Fatalf("got %+v", got)
	}
	// Case: the range has one replica more than it needs. It leaves without a successor.
	w = newWorld(t)
	w.apply(&fsm.SetTargets{Items: []fsm.RangeTarget{{Range: lines, Nodes: w.rng().Target, Factor: 2,
		Transfer: fsm.Transfer{Origin: fsm.OriginOperator}}}})
	got, err = w.survey().ReplaceNode(ctx, adminapi.ReplaceRequest{NodeRequest: onNode("n2"), With: "n3"})
	must(t, err)
	if n, _ := w.state.Node("n2"); len(got.Repairs) != 0 || n.State != fsm.NodeDraining {
		t.Fatalf("got %+v, n2 is %s", got, n.State)
	}
	_, err = w.survey().ReplaceNode(ctx, adminapi.ReplaceRequest{NodeRequest: onNode("n2"), With: "n9"})
	wantRefusal(t, err, adminapi.CodeNotFound)
}

func TestReplace_ByAPendingClaim(t *testing.T) {
	w, ctx := newWorld(t), context.Background()
	_, err := w.survey().ReplaceNode(ctx, adminapi.ReplaceRequest{NodeRequest: onNode("n2"), With: "n2"})
	wantRefusal(t, err, adminapi.CodeConflict) // nobody claims it
	old, _ := w.state.Node("n2")
	id := old.Identity
	id.Storage, id.RaftID, id.BootNonce = uuid(900), "raft-other", uuid(901)
	_, _ = w.propose(&fsm.RegisterNode{Name: "n2", Identity: id}) // refused, and noted
	_, err = w.survey().ReplaceNode(ctx, adminapi.ReplaceRequest{NodeRequest: onNode("n2"), With: "n2"})
	wantRefusal(t, err, adminapi.CodeConflict) // its owner is alive
	w.down["n2"] = true
	p := w.survey()
	p.Locals["n2"] = &adminapi.Local{Node: "n2"} // the claimant answers at the old address
	plan, err := p.ReplaceNode(ctx, adminapi.ReplaceRequest{NodeRequest: onNode("n2"), With: "n2", DryRun: true})
	must(t, err)
	if len(plan.Repairs) != 1 || plan.Repairs[0].Outcome != adminapi.OutcomePlanned || w.state.ActiveRepairCount() != 0 {
		t.Fatalf("dry run: %+v", plan)
	}
	// The lost replicas are rebuilt immediately although healing is paused, because the operator waits for the
	// node to be healthy.
	w.apply(&fsm.SetHeal{Paused: true, Why: "test"})
	got, err := p.ReplaceNode(ctx, adminapi.ReplaceRequest{NodeRequest: onNode("n2"), With: "n2"})
	must(t, err)
	if n, _ := w.state.Node("n2"); !got.Admitted || n.Storage != uuid(900) {
		t.Fatalf("got %+v, storage %s", got, n.Storage)
	}
	if j, ok := w.state.ActiveRepair(lines, "n2"); !ok || len(got.Repairs) != 1 || uint64(j.ID) != got.Repairs[0].ID {
		t.Fatalf("I12: admitted, and nothing is rebuilt: %+v", got)
	}
	// Case: the command is repeated while the replicas are rebuilt.
	again, err := w.survey().ReplaceNode(ctx, adminapi.ReplaceRequest{NodeRequest: onNode("n2"), With: "n2"})
	must(t, err)
	if len(again.Repairs) != 1 || again.Repairs[0].ID != got.Repairs[0].ID {
		t.Fatalf("repeated: %+v, want the repair that is under way: %+v", again, got)
	}
}

func TestHeal(t *testing.T) {
	w := newWorld(t)
	w.down["n3"], w.silent = true, 2*time.Minute
	h := w.survey().Heal()
	if len(h.Gone) != 1 || h.Gone[0].Node != "n3" || h.Gone[0].LeftMS != (8*time.Minute).Milliseconds() ||
		h.Gone[0].Replicas != 1 || len(h.Stuck) != 0 {
		t.Fatalf("got %+v", h)
	}
	w.down["n4"], w.silent = true, time.Hour
	if h = w.survey().Heal(); len(h.Stuck) != 1 || h.Stuck[0].Subject != "lines/0" {
		t.Fatalf("got %+v", h)
	}
	if h.Limit != adminapi.Unknown {
		t.Fatalf("I12: the limit is unknown, but is shown as %d", h.Limit)
	}
	// Case: the Raft leader's reason for a range replaces the local one, and the hint is kept.
	p := w.survey()
	p.RaftLeader.Healing = &adminapi.LocalHealing{Limit: 8,
		Stuck: adminapi.GroupRanges(map[vtop.Range]string{lines: "n3 was removed; no node can take it"})}
	if h = p.Heal(); h.Limit != 8 || len(h.Stuck) != 1 || h.Stuck[0].Message != "n3 was removed; no node can take it" ||
		h.Stuck[0].Hint == "" {
		t.Fatalf("got %+v", h)
	}
	w.apply(&fsm.SetHeal{Paused: true, Why: "moving racks"})
	p = w.survey()
	s := &adminapi.Status{}
	p.CheckRepairs(s)
	if h = p.Heal(); !h.Paused || h.Why != "moving racks" || len(s.Problems) != 1 || s.Problems[0].Kind != "heal_paused" {
		t.Fatalf("got %+v, %+v", h, s.Problems)
	}
}

func TestRecover(t *testing.T) {
	w, ctx := newWorld(t), context.Background()
	_, err := w.survey().RecoverRange(ctx, adminapi.RecoverRequest{RangeRequest: linesRange, From: "n3", DryRun: true})
	wantRefusal(t, err, adminapi.CodeConflict) // it has its majority
	w.down["n1"], w.down["n2"] = true, true
	w.noRaft = false
	w.ends["n3"] = 90
	_, err = w.survey().RecoverRange(ctx, adminapi.RecoverRequest{RangeRequest: linesRange, From: "n4", DryRun: true})
	wantRefusal(t, err, adminapi.CodeNotFound)
	plan, err := w.survey().RecoverRange(ctx, adminapi.RecoverRequest{RangeRequest: linesRange, From: "n3", DryRun: true})
	must(t, err)
	if plan.Applied || plan.KeepEnd != 90 || len(plan.Lost) != 1 ||
		plan.Lost[0] != (adminapi.LostOffsets{From: 90, To: 100, Promised: true}) || len(plan.Warnings) != 2 {
		t.Fatalf("plan %+v", plan)
	}
	if w.rng().Floor != 100 {
		t.Fatal("a dry run changed the range")
	}
	do := adminapi.RecoverRequest{RangeRequest: linesRange, From: "n3", AcceptDataLoss: true,
		ConfigVersion: plan.ConfigVersion + 1}
	_, err = w.survey().RecoverRange(ctx, do)
	wantRefusal(t, err, adminapi.CodeConflict) // another plan was agreed to
	do.ConfigVersion = plan.ConfigVersion
	_, err = w.survey().RecoverRange(ctx, do)
	wantRefusal(t, err, adminapi.CodeConflict) // the time of the holder's last heartbeat is unknown
	p := w.survey()
	p.RaftLeader = &adminapi.Local{Verdicts: []adminapi.LocalVerdict{
		{Node: "n1", SilentMS: 60_000}, {Node: "n3", Alive: true}}}
	plan, err = p.RecoverRange(ctx, do)
	must(t, err)
	r := w.rng()
	if !plan.Applied || plan.Epoch != 2 || r.Floor != 90 || len(r.Replicas) != 1 || r.Replicas[0].Node != "n3" ||
		len(r.LostOffsets) != 1 {
		t.Fatalf("plan %+v, range %+v", plan, r)
	}
	// Case: from now on, the range lists its lost offsets.
	if l := r.LostOffsets[0]; l.From != 90 || l.To != 100 || l.Floor != 100 {
		t.Fatalf("noted %+v", l)
	}
}

// E3: the plan reports damage in the middle of a voter's log before the operator chooses a replica.
func TestRecover_ReportsDamagedSegments(t *testing.T) {
	w, ctx := newWorld(t), context.Background()
	w.down["n1"] = true
	w.noRaft = false
	w.ends["n2"], w.ends["n3"] = 90, 100
	w.lose("n1")
	w.lose("n2")
	w.problems["n3"] = []adminapi.Problem{{Kind: kind.Damaged, Subject: "lines/0", Message: "segment 0: chunk 0"}}
	plan, err := w.survey().RecoverRange(ctx, adminapi.RecoverRequest{RangeRequest: linesRange, From: "n3", DryRun: true})
	must(t, err)
	warned := slices.ContainsFunc(plan.Warnings, func(r adminapi.Reason) bool {
		return r.Subject == "n3" && strings.Contains(r.Message, "chunk 0") && r.Hint != ""
	})
	kept := slices.IndexFunc(plan.Voters, func(v adminapi.RecoverVoter) bool { return v.Node == "n3" })
	if !warned || kept < 0 || plan.Voters[kept].State != "damaged" || plan.Voters[kept].LogEnd != 100 {
		t.Fatalf("the plan keeps a replica with a damaged segment and says %+v", plan)
	}
}

// I8: records beyond the start of a later epoch were never committed, and are not kept.
func TestProvenEnd(t *testing.T) {
	table := vtop.EpochTable{{Epoch: 1, Start: 0}, {Epoch: 3, Start: 50}, {Epoch: 5, Start: 80}}
	for _, row := range []struct {
		end  vtop.Offset
		last vtop.Epoch
		want vtop.Offset
	}{{70, 1, 50}, {40, 1, 40}, {90, 3, 80}, {90, 5, 90}, {90, 4, 80}, {90, 6, 90},
		{60, vtop.NoEpoch, 60}} { // an empty log, whose earlier records are tiered
		if got := (&fsm.Range{Epochs: table}).ProvenEnd(row.end, row.last); got != row.want {
			t.Errorf("end %d of epoch %d: %d, want %d", row.end, row.last, got, row.want)
		}
	}
}
