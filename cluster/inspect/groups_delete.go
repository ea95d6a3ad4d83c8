package inspect

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/idle"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// deleteGroups passes each group to its coordinator, all coordinators at the same time.
func (a *Admin) deleteGroups(ctx context.Context, n *cluster.Node,
	req adminapi.DeleteGroupsRequest) (adminapi.GroupDeletions, error) {
	state := n.State()
	if len(req.Groups) == 0 {
		return idleGroups(state, time.Duration(req.IdleMS)*time.Millisecond, n.Now()), nil
	}
	out := make(adminapi.GroupDeletions, len(req.Groups))
	byHolder := map[vtop.NodeName][]int{}
	for i, id := range req.Groups {
		holder := state.CoordinatorOf(string(id)).Holder
		if req.At != "" { // the local coordinator refuses the groups that have moved
			holder = n.Self()
		}
		byHolder[holder] = append(byHolder[holder], i)
	}
	answers, errs := askAll(ctx, slices.Collect(maps.Keys(byHolder)), changeTimeout,
		func(ctx context.Context, holder vtop.NodeName) (adminapi.GroupDeletions, error) {
			part := req
			part.At, part.Groups = string(holder), lookup.Convert(byHolder[holder], func(i int) []byte { return req.Groups[i] })
			return callNode(ctx, a, holder, adminapi.DeleteGroups, whenReady(a, a.deleteLocalGroups), part)
		})
	for holder, indexes := range byHolder {
		for k, i := range indexes {
			if len(answers[holder]) == len(indexes) {
				out[i] = answers[holder][k]
			} else {
				out[i] = unansweredDeletion(state, req.Groups[i], coordinatorFailure(holder, errs[holder]))
			}
		}
	}
	return out, nil
}

func idleGroups(state *fsm.State, d time.Duration, now time.Time) (out adminapi.GroupDeletions) {
	for g := range state.Groups() {
		if idle.Check(state, g, d, now) == nil {
			out = append(out, adminapi.GroupDeletion{Group: []byte(g.ID), IdleSince: idle.Since(state, g)})
		}
	}
	return out
}

// unansweredDeletion is the result for a group that its coordinator may or may not have deleted. IdleSince is from the
// state before the call, so that the caller knows that the group existed if a retry does not find it.
func unansweredDeletion(before *fsm.State, id []byte, err *adminapi.Error) adminapi.GroupDeletion {
	result := adminapi.GroupDeletion{Group: id, Error: err}
	if g, ok := before.Group(string(id)); ok {
		result.IdleSince = idle.Since(before, g)
	}
	return result
}

// coordinatorFailure is the error for the groups of a coordinator that has returned no results.
func coordinatorFailure(holder vtop.NodeName, err error) *adminapi.Error {
	if holder == "" {
		return adminapi.Errorf(adminapi.CodeUnavailable, "the group currently has no coordinator")
	}
	if e, ok := errors.AsType[*adminapi.Error](err); ok && e.Code == adminapi.CodeNotFound {
		return adminapi.Errorf(adminapi.CodeInvalid, "its coordinator %s runs an older release: upgrade that node, or "+
			"delete one group at a time", holder)
	}
	return adminapi.Errorf(adminapi.CodeUnavailable, "its coordinator %s has not answered: %v", holder, err)
}

// deleteLocalGroups deletes groups that this node coordinates.
func (a *Admin) deleteLocalGroups(ctx context.Context, n *cluster.Node,
	req adminapi.DeleteGroupsRequest) (adminapi.GroupDeletions, error) {
	coordinator, err := n.Groups()
	if err != nil {
		return nil, groupRefusal(err)
	}
	state, out := n.State(), make(adminapi.GroupDeletions, len(req.Groups))
	var queues []*fsm.Group
	for i, id := range req.Groups {
		out[i].Group = id
		if g, ok := state.Group(string(id)); ok {
			out[i].IdleSince = idle.Since(state, g)
			if g.Kind == fsm.GroupShare && g.Members == 0 && !req.Force {
				queues = append(queues, g)
			}
		}
	}
	losses := a.backlogLosses(ctx, n, queues)
	var ids []string
	var results []*adminapi.GroupDeletion
	for i, id := range req.Groups {
		if loss := losses[string(id)]; loss != "" {
			out[i].Error = adminapi.Errorf(adminapi.CodeConflict, "%s; use --force to delete it anyway", loss)
		} else {
			ids, results = append(ids, string(id)), append(results, &out[i])
		}
	}
	how := idle.Deletion{IdleFor: time.Duration(req.IdleMS) * time.Millisecond, DryRun: req.DryRun}
	for i, err := range coordinator.DeleteMany(ctx, ids, how) {
		results[i].Error = deletionError(err)
	}
	return out, nil
}

// backlogLosses returns what each of some share groups would lose. It asks the leaders of their ranges once.
func (a *Admin) backlogLosses(ctx context.Context, n *cluster.Node, groups []*fsm.Group) map[string]string {
	if len(groups) == 0 {
		return nil
	}
	sv := a.survey(ctx, n, adminapi.LocalRequest{Topics: survey.TopicsRead(n.State(), groups...), Bounds: true})
	losses := map[string]string{}
	for _, g := range groups {
		_, ranges := sv.DescribeGroup(g, nil, nil)
		losses[g.ID] = queues.BacklogLoss(sv.State.GroupConfig(g.ID), ranges)
	}
	return losses
}

// deletionError converts an error of Coordinator.DeleteMany.
func deletionError(err error) *adminapi.Error {
	code := adminapi.CodeUnavailable
	switch {
	case err == nil:
		return nil
	case errors.Is(err, group.ErrGroupNotFound):
		code = adminapi.CodeNotFound
	case errors.Is(err, group.ErrInvalidGroup):
		code = adminapi.CodeInvalid
	case errors.Is(err, group.ErrNotEmpty), errors.Is(err, idle.ErrInUse),
		errors.Is(err, &fsm.Refusal{Code: fsm.CodePendingOffsets}):
		code = adminapi.CodeConflict
	}
	return adminapi.Errorf(code, "%v", err)
}
