package planner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// request is one requested repair, with the result of the checks that precede the proposal.
type request struct {
	r    *fsm.Range
	node vtop.NodeName
	by   fsm.Transfer
	// holes means that only the damaged segments of the node's voter are replaced. Otherwise the node is added to
	// the range's target.
	holes bool
	// replaces is the node that it replaces in the target. add raises the replication factor instead.
	replaces vtop.NodeName
	add      bool
	// warning is set if the node chose replaces or add, because the request had neither, if the replica that it
	// replaces is not removed, or if it joins a repair that lacks some of its options.
	warning string
	// nothing says why there is nothing to repair, err why the request is refused.
	nothing string
	err     error
}

// target returns the range's target with the node added.
func (w request) target(r *fsm.Range, name string) (fsm.RangeTarget, error) {
	out := fsm.RangeTarget{Nodes: slices.Clone(r.Target), Transfer: w.by}
	at := slices.Index(r.Target, w.replaces)
	switch {
	case slices.Contains(r.Target, w.node):
		if at >= 0 && w.replaces != w.node {
			return out, adminapi.Errorf(adminapi.CodeConflict,
				"%s and %s are both assigned to %s: one cannot replace the other", w.node, w.replaces, name).
				WithHint("choose a node without a replica; vtopctl lease show %s lists the replicas", name)
		}
	case at >= 0:
		out.Nodes[at] = w.node
	case w.replaces != "":
		return out, adminapi.Errorf(adminapi.CodeConflict,
			"%s is not assigned to %s: it has no replica that could be replaced", w.replaces, name).
			WithHint("vtopctl lease show %s lists its replicas", name)
	case w.add:
		out.Nodes, out.Factor = append(out.Nodes, w.node), max(r.Factor, int32(len(r.Target))+1)
	case len(r.Target) < int(r.Factor):
		out.Nodes = append(out.Nodes, w.node)
	default:
		return out, adminapi.Errorf(adminapi.CodeConflict, "%s has its %s assigned to %s, not to %s", name,
			phrase.Counted(len(r.Target), "replica"), strings.Join(lookup.NodeNames(r.Target), ", "), w.node).
			WithHint("use --replace NODE to move a replica, or --add to add one")
	}
	return out, nil
}

// SubmitRepairs repairs one range, or all ranges of a node. For one range, a refusal is returned as an error.
// For a node, each repair has its own result.
func (p *Planner) SubmitRepairs(ctx context.Context, req adminapi.RepairRequest) ([]adminapi.Repair, error) {
	dest, ok := p.State.Node(vtop.NodeName(req.Destination))
	if !ok || dest.State == fsm.NodeGone {
		return nil, lookup.NoNode(req.Destination)
	}
	var requests []request
	if req.All {
		if p.Locals[dest.Name] == nil {
			return nil, adminapi.Errorf(adminapi.CodeUnavailable,
				"node %s does not respond: it is not known which of its replicas need a repair", dest.Name).
				WithHint("start vtopd there; or move its replicas: vtopctl repair TOPIC/N --node OTHER --replace %s", dest.Name)
		}
		requests = p.requestsOf(dest.Name, req)
	} else {
		_, r, err := lookup.RangeNamed(p.State, adminapi.RangeRequest{Topic: req.Topic, Range: req.Range})
		if err != nil {
			return nil, err
		}
		w := p.request(r, req)
		if w.err != nil {
			return nil, w.err
		}
		requests = []request{w}
	}
	repairs, errs, err := p.trial(req.DryRun).carryOut(ctx, requests)
	if err == nil && !req.All {
		err = errs[0]
	}
	return repairs, err
}

// requestsOf returns the repairs of all replicas of a node that need one, including those that are already running.
func (p *Planner) requestsOf(dest vtop.NodeName, req adminapi.RepairRequest) []request {
	var out []request
	for r := range p.State.RangesOf(dest) {
		_, votes := r.VoterOn(dest)
		_, running := p.State.ActiveRepair(r.ID, dest)
		switch {
		case !running && votes && p.Damage(dest, r) == "" && p.WhyUnusable(dest, r) == "":
		case !running && !votes && !slices.Contains(r.Target, dest) && !req.Add && req.Replaces == "":
			out = append(out, p.rebuildsElsewhere(r, dest, req)...)
		default:
			out = append(out, p.request(r, req))
		}
	}
	for job := range p.State.Repairs() { // a job has no replica on the node until it has copied the segments
		active, _ := p.State.ActiveRepair(job.Range, dest)
		if r, ok := p.State.Range(job.Range); ok && active != nil && active.ID == job.ID {
			if !slices.ContainsFunc(r.Replicas, func(rep fsm.Replica) bool { return rep.Node == dest }) {
				out = append(out, p.request(r, req))
			}
		}
	}
	return out
}

// rebuildsElsewhere returns the requests that join the repairs which replace the lost replica of a node.
func (p *Planner) rebuildsElsewhere(r *fsm.Range, node vtop.NodeName, req adminapi.RepairRequest) (out []request) {
	for job := range p.State.ActiveRepairs(r.ID) {
		if job.Replace == node {
			req.Destination = string(job.Destination)
			out = append(out, p.request(r, req))
		}
	}
	return out
}

// Settled reports whether the destination of a request and the metadata agree about its voters. They differ for a
// moment after the node has started, and while the metadata has yet to record a lost or a new replica.
func (p *Planner) Settled(req adminapi.RepairRequest) bool {
	dest := vtop.NodeName(req.Destination)
	return !slices.ContainsFunc(p.Voted(req), func(r *fsm.Range) bool {
		rep, _ := r.VoterOn(dest)
		return p.OwnReport(r, rep) == nil || p.WhyUnusable(dest, r) != ""
	})
}

// Voted returns the ranges of a request that have a voter on its destination. It returns none if that node does not
// respond: the request is then refused, or its job waits for the node.
func (p *Planner) Voted(req adminapi.RepairRequest) (out []*fsm.Range) {
	dest := vtop.NodeName(req.Destination)
	if p.Locals[dest] == nil {
		return nil
	}
	_, named, _ := lookup.RangeNamed(p.State, adminapi.RangeRequest{Topic: req.Topic, Range: req.Range})
	for r := range p.State.RangesOf(dest) {
		if _, votes := r.VoterOn(dest); votes && (req.All || named != nil && named.ID == r.ID) {
			out = append(out, r)
		}
	}
	return out
}

// request finds out what the replica of a range on the destination needs.
func (p *Planner) request(r *fsm.Range, req adminapi.RepairRequest) request {
	name := p.State.RangeName(r.ID)
	w := request{
		r: r, node: vtop.NodeName(req.Destination), replaces: vtop.NodeName(req.Replaces), add: req.Add,
		by: fsm.Transfer{
			SealTail: req.SealTail, MaxRate: req.MaxRate, Origin: fsm.OriginOperator,
			Reason: fmt.Sprintf("requested at %s", p.node.Self()),
		},
	}
	for _, s := range req.Sources {
		w.by.Sources = append(w.by.Sources, vtop.NodeName(s))
	}
	rep, votes := r.VoterOn(w.node)
	damage, unusable := p.Damage(w.node, r), p.WhyUnusable(w.node, r)
	job, running := p.State.ActiveRepair(r.ID, w.node)
	if votes && damage != "" && slices.Contains(r.Target, w.replaces) && (!running || job.Holes) {
		w.err = adminapi.Errorf(adminapi.CodeConflict,
			"%s already has a replica of %s, which is damaged: it cannot replace %s", w.node, name, w.replaces).
			WithHint("leave --replace out to repair the replica where it is, or choose a node without a replica")
		return w
	}
	w.warning = p.whyNotRemoved(w, name)
	if running {
		w.join(job, req.All, name)
		return w
	}
	if w.err = p.sourcesVote(r, w.by.Sources, name); w.err != nil {
		return w
	}
	switch {
	case votes && p.OwnReport(r, rep) == nil:
		w.err = adminapi.Errorf(adminapi.CodeUnavailable,
			"replica %d of %s on %s is a voter but does not respond: it is not known whether it needs a repair", rep.ID, name,
			rep.Node).
			WithHint("start vtopd there, and it catches up; or move it: vtopctl repair %s --node OTHER --replace %s", name,
				rep.Node)
	case votes && damage != "":
		w.holes, w.by.Reason = true, w.by.Reason+": "+damage
	case votes && w.replaces != "" && w.replaces != rep.Node:
		_, w.err = w.target(r, name)
	case votes && unusable != "":
		w.err = adminapi.Errorf(adminapi.CodeConflict,
			"replica %d of %s on %s is a voter but is currently unusable: %s", rep.ID, name, rep.Node, unusable).
			WithHint("see vtopctl status, or move it: vtopctl repair %s --node OTHER --replace %s", name, rep.Node)
	case votes && p.Unverified[r.ID]:
		w.nothing = fmt.Sprintf("replica %d of %s on %s has no known damage, but is still verifying its records. It "+
			"reports any damage in vtopctl status", rep.ID, name, rep.Node)
	case votes:
		w.nothing = fmt.Sprintf("replica %d of %s on %s is a healthy voter: nothing to repair", rep.ID, name, rep.Node)
	case p.empty(r) && req.All && slices.Contains(r.Target, w.node):
		w.by.SealTail = false // healing rebuilds an empty replica too, and there is no tail to seal
	case p.empty(r):
		w.err = NeverWritten(name)
	case !req.All && !w.add && w.replaces == "":
		w.makeRoom(req.Topic, name)
	}
	return w
}

// whyNotRemoved returns a warning if damage keeps a request from removing the replica that it replaces.
func (p *Planner) whyNotRemoved(w request, name string) string {
	if w.replaces == "" {
		return ""
	}
	_, has := w.r.On(w.replaces)
	if !has && p.Damage(w.node, w.r) != "" {
		return fmt.Sprintf("%s has no replica of %s, so --replace removes nothing. The damaged segments on %s are "+
			"repaired where they are", w.replaces, name, w.node)
	}
	if offset, found := p.FirstUnreadable(w.r); found && has {
		return fmt.Sprintf("no running node has an intact copy of offset %d of %s, so the repair cannot finish, and %s "+
			"keeps its replica, until that segment is restored or deleted. See vtopctl status", offset, name, w.replaces)
	}
	return ""
}

// makeRoom decides how a node gets into a target that is full: in the place of a lost replica, or else as one more.
func (w *request) makeRoom(topic, name string) {
	r := w.r
	if slices.Contains(r.Target, w.node) || len(r.Target) < int(r.Factor) {
		return
	}
	for _, rep := range r.Replicas {
		if rep.Lost != "" && slices.Contains(r.Target, rep.Node) {
			w.replaces = rep.Node
			w.warning = fmt.Sprintf("%[1]s takes the place of the lost replica of %[2]s on %[3]s, as with --replace %[3]s. "+
				"To undo it, run vtopctl repair %[2]s --node %[3]s --replace %[1]s", w.node, name, rep.Node)
			return
		}
	}
	w.add = true
	w.warning = fmt.Sprintf("%s has its %s on %s, so this repair adds one on %s, as with --add. To undo it, run vtopctl "+
		"repair cancel ID while it runs, or vtopctl topic alter %s --replicas %d afterwards", name,
		phrase.Counted(len(r.Target), "replica"), strings.Join(lookup.NodeNames(r.Target), ", "), w.node, topic, r.Factor)
}

// join makes the request wait for a running repair. Options that the request does not set are ignored.
//
// Options that only tune the copy are dropped with a warning, because an operator cannot know which repairs the cluster
// has just started. They are refused only if the request names the range of an operator's own repair.
func (w *request) join(job *fsm.RepairJob, all bool, name string) {
	var flags, other []string
	differs := func(flag, format string, args ...any) {
		flags, other = append(flags, flag), append(other, flag+" "+fmt.Sprintf(format, args...))
	}
	q, movesAnother := w.by, w.replaces != "" && w.replaces != job.Replace
	if movesAnother {
		differs("--replace", "%s (it has %q)", w.replaces, job.Replace)
	}
	if q.SealTail && !job.SealTail {
		differs("--seal-tail", "(it seals nothing)")
	}
	if q.MaxRate != 0 && q.MaxRate != job.MaxRate {
		differs("--max-rate", "%d bytes a second (it has %d)", q.MaxRate, job.MaxRate)
	}
	if len(q.Sources) > 0 && !lookup.SameNodes(q.Sources, job.Sources) {
		differs("--source", "%v (it has %v)", q.Sources, job.Sources)
	}
	switch {
	case len(flags) == 0:
	case movesAnother || !all && job.Origin == fsm.OriginOperator:
		w.err = adminapi.Errorf(adminapi.CodeConflict,
			"repair %d is already copying %s to %s (%s), without %s", job.ID, name, job.Destination, job.Step,
			strings.Join(other, ", ")).
			WithHint("omit those options to join it, or run vtopctl repair cancel %d and retry", job.ID)
	default:
		w.warning = cmp.Or(w.warning, "repairs that are already running continue without "+strings.Join(flags, ", "))
	}
}

// sourcesVote refuses sources without a voter: the repair would wait for them permanently.
func (p *Planner) sourcesVote(r *fsm.Range, sources []vtop.NodeName, name string) error {
	for _, node := range sources {
		_, known := p.State.Node(node)
		if _, votes := r.VoterOn(node); known && !votes {
			return adminapi.Errorf(adminapi.CodeConflict, "--source %s: that node has no voter of %s to copy from", node, name).
				WithHint("vtopctl lease show %s lists its replicas; without --source all voters are sources", name)
		}
	}
	return nil
}

// empty reports whether a range has no record and never had one, as far as is known.
func (p *Planner) empty(r *fsm.Range) bool {
	if !r.EverStarted() {
		return true
	}
	leader := p.LeaderReport(r)
	return r.Floor == 0 && r.CatalogueEnd == 0 && r.LogEnd <= 0 && leader != nil && leader.LogEnd == 0
}

// carryOut proposes the requests that need a change. For each request it returns the repair, and an error if it
// was refused.
func (p *Planner) carryOut(ctx context.Context, requests []request) ([]adminapi.Repair, []error, error) {
	repairs, errs := make([]adminapi.Repair, len(requests)), make([]error, len(requests))
	before := p.State
	var moves []change
	for i, w := range requests {
		end := func(err error) {
			if repairs[i], errs[i] = p.submitted(before, w, err); errs[i] == nil {
				repairs[i].Warning = w.warning
			}
		}
		switch {
		case w.err != nil:
			end(w.err)
		case w.nothing != "":
			repairs[i] = p.alreadyHealthy(w)
		case w.holes:
			out, err := p.propose(ctx, &fsm.FillHoles{Items: []fsm.NodeRange{{Range: w.r.ID, Node: w.node}}, Transfer: w.by,
				At: time.Now().UnixMilli()})
			if err != nil {
				return nil, nil, lookup.Refusal(err)
			}
			end(out.Items[0].Err())
		default:
			moves = append(moves, change{r: w.r.ID, make: w.target, end: end})
		}
	}
	return repairs, errs, p.setTargets(ctx, moves)
}

// maxStale limits how often a target is recomputed after a concurrent change.
const maxStale = 10

// change is a new target for a range.
type change struct {
	r vtop.Range
	// make computes the new target from the current one. It is called again after a concurrent change.
	make func(r *fsm.Range, name string) (fsm.RangeTarget, error)
	// end receives the result.
	end func(error)
}

// setTargets proposes the changes, and retries those that conflict with a concurrent change.
func (p *Planner) setTargets(ctx context.Context, changes []change) error {
	for try := 0; len(changes) > 0; try++ {
		var ask []fsm.RangeTarget
		var asked []change
		for _, c := range changes {
			r, ok := p.State.Range(c.r)
			if !ok {
				return lookup.Refusal(fmt.Errorf("%w: %s", vtop.ErrUnknownRange, c.r))
			}
			target, err := c.make(r, p.State.RangeName(r.ID))
			if err != nil {
				c.end(err)
				continue
			}
			target.Range, target.Expected = r.ID, r.Target
			ask, asked = append(ask, target), append(asked, c)
		}
		if len(ask) == 0 {
			return nil
		}
		items, err := p.node.SetTargets(ctx, ask)
		p.State = p.node.State()
		if err != nil {
			return lookup.Refusal(err)
		}
		changes = nil
		for i, item := range items {
			if errors.Is(item.Err(), &fsm.Refusal{Code: fsm.CodeStaleTarget}) && try < maxStale {
				changes = append(changes, asked[i])
			} else {
				asked[i].end(item.Err())
			}
		}
	}
	return nil
}

// submitted returns the result of a proposed request. before is the metadata before the proposal.
func (p *Planner) submitted(before *fsm.State, w request, err error) (adminapi.Repair, error) {
	var r *fsm.Refusal
	if errors.As(err, &r) {
		err = repairRefusal(r)
	}
	if err != nil {
		out := p.blank(w)
		out.Step, out.Outcome, out.Cause = adminapi.StepFailed, adminapi.OutcomeRefused, err.Error()
		return out, err
	}
	j, ok := p.State.ActiveRepair(w.r.ID, w.node)
	_, joins := before.ActiveRepair(w.r.ID, w.node)
	switch {
	case p.dryRun && joins:
		out := survey.DescribeRepair(j, p.Alive)
		out.Outcome = adminapi.OutcomePlanned
		out.Reason = fmt.Sprintf("repair %d is already under way, and this request would join it; %s", j.ID, out.Reason)
		return out, nil
	case p.dryRun:
		return p.plan(w), nil
	case !ok: // it has already ended
		return p.lastRepair(w), nil
	}
	return survey.DescribeRepair(j, p.Alive), nil
}

// lastRepair returns the newest repair of a range on a node. No repair exists if the node just keeps a replica
// that was about to be removed.
func (p *Planner) lastRepair(w request) adminapi.Repair {
	out := p.blank(w)
	if _, votes := w.r.VoterOn(w.node); votes {
		w.nothing = "the node keeps its replica"
		out = p.alreadyHealthy(w)
	}
	for j := range p.State.Repairs() {
		if j.Range == w.r.ID && j.Destination == w.node {
			out = survey.DescribeRepair(j, p.Alive)
		}
	}
	return out
}

// repairRefusal converts a refusal of the state machine into an API error with a hint.
func repairRefusal(r *fsm.Refusal) error {
	switch r.Code {
	case fsm.CodeNoSource:
		return adminapi.Errorf(adminapi.CodeNoSource, "%s", r.Message).
			WithHint("start a node with a healthy replica; if none is left, see vtopctl range recover --dry-run")
	case fsm.CodeUnknownNode, fsm.CodeNodeGone:
		return adminapi.Errorf(adminapi.CodeNotFound, "%s", r.Message).WithHint("vtopctl node list shows the nodes")
	case fsm.CodeStaleTarget, fsm.CodeUnknownReplica:
		return adminapi.Errorf(adminapi.CodeConflict, "%s", r.Message).
			WithHint("vtopctl lease show lists the replicas of the range; check them and retry")
	case fsm.CodeConflict:
		return adminapi.Errorf(adminapi.CodeConflict, "%s", r.Message).
			WithHint("choose another destination; or vtopctl node drain NODE --cancel, repair cancel, heal resume")
	case fsm.CodeLimit:
		return adminapi.Errorf(adminapi.CodeUnavailable, "%s", r.Message).WithHint("vtopctl repair list shows them")
	}
	return lookup.Refusal(r)
}

func (p *Planner) blank(w request) adminapi.Repair {
	out := survey.DescribeRepair(&fsm.RepairJob{
		Range: w.r.ID, Destination: w.node, Replace: w.replaces, Holes: w.holes, Transfer: w.by,
		Name: p.State.RangeName(w.r.ID), Attempts: 1, RepairProgress: fsm.NewRepairProgress(),
	}, p.Alive)
	out.Step = ""
	if !slices.Contains(w.r.Target, w.replaces) {
		out.Replaces = "" // this request removes nothing: an earlier one may have made the move
	}
	return out
}

// alreadyHealthy describes a request for which nothing had to be done, with the position that the replica reports.
func (p *Planner) alreadyHealthy(w request) adminapi.Repair {
	out := p.blank(w)
	out.Step, out.Outcome, out.Cause = adminapi.StepDone, adminapi.OutcomeNothingToRepair, w.nothing
	out.SealedEnd, out.Floor = int64(w.r.CatalogueEnd), int64(w.r.Floor)
	if rep, ok := w.r.VoterOn(w.node); ok {
		out.ReplicaID, out.Voter = uint64(rep.ID), true
		if own := p.OwnReport(w.r, rep); own != nil {
			out.LogEnd, out.Gap = own.DurableEnd, w.r.AllGaps().Count(vtop.Offset(own.DurableEnd), w.r.Floor)
		}
	}
	if out.Gap > 0 {
		out.Cause = fmt.Sprintf("%s; it is %d behind the floor, and catches up automatically", out.Cause, out.Gap)
	}
	return out
}

// plan describes what a repair would do. It names all sealed segments: only the destination knows which of them it
// still has.
func (p *Planner) plan(w request) adminapi.Repair {
	out := p.blank(w)
	out.Outcome, out.SealedEnd = adminapi.OutcomePlanned, int64(max(w.r.CatalogueEnd, w.r.LogStart))
	for seg := range p.State.Catalogue(w.r.ID) {
		if seg.End > w.r.LogStart && !w.holes {
			out.Segments++
			out.Bytes += seg.Bytes
		}
	}
	out.BytesTotal = out.Bytes
	for _, rep := range w.r.Replicas {
		allowed := len(w.by.Sources) == 0 || slices.Contains(w.by.Sources, rep.Node)
		if allowed && rep.CanVote() && rep.Node != w.node && p.OwnReport(w.r, rep) != nil {
			out.Sources = append(out.Sources, string(rep.Node))
		}
	}
	out.Reason = "segments that are intact on the destination are not copied"
	if w.holes {
		out.Reason = w.by.Reason + "; only that segment is replaced"
	}
	if len(out.Sources) == 0 {
		out.Waiting = "no node with a healthy replica responds"
	}
	return out
}

func NeverWritten(name string) error {
	return adminapi.Errorf(adminapi.CodeNeverWritten,
		"%s was never written: there is no record to seal or to repair from", name).
		WithHint("produce to the range before repairing from it")
}
