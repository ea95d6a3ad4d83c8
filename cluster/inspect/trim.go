package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/planner"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// addRanges succeeds without a change if the topic has that number of ranges, so that it can be repeated.
func addRanges(ctx context.Context, n *cluster.Node, req adminapi.AddRangesRequest) (*adminapi.Topic, error) {
	t, err := lookup.TopicNamed(n.State(), req.Topic)
	switch {
	case err != nil:
		return nil, err
	case req.Ranges < int(t.Ranges):
		return nil, adminapi.Errorf(adminapi.CodeConflict, "topic %s has %s, and ranges can't be removed", t.Name,
			phrase.Counted(t.Ranges, "range")).
			WithHint("create a topic with %s, and copy the records with topic consume and produce",
				phrase.Counted(req.Ranges, "range"))
	case req.Ranges > fsm.MaxRangesPerTopic:
		return nil, adminapi.Errorf(adminapi.CodeInvalid, "%d ranges: the limit is %d", req.Ranges, fsm.MaxRangesPerTopic)
	case req.Ranges > int(t.Ranges):
		ctx, cancel := context.WithTimeout(ctx, changeTimeout)
		defer cancel()
		err = n.CreateRanges(ctx, t.ID, t.Ranges, int32(req.Ranges), nil)
	}
	if few := new(placement.TooFewNodesError); errors.As(err, &few) {
		return nil, adminapi.Errorf(adminapi.CodeUnavailable, "%v", err)
	} else if err != nil {
		return nil, lookup.Refusal(err)
	}
	out := diagnosis.DescribeTopic(n.State(), t)
	out.Ranges = req.Ranges
	return &out, nil
}

// trimTopic checks all ranges before it changes any. The leaders then trim their ranges independently.
func (a *Admin) trimTopic(ctx context.Context, n *cluster.Node, req adminapi.TrimRequest) (*adminapi.Trimmed, error) {
	locals := make(chan map[vtop.NodeName]*adminapi.LocalUsage, 1)
	go func() { locals <- a.usages(ctx, n, req.Topic) }()
	p := a.plan(ctx, n, adminapi.LocalRequest{Topics: req.Topic})
	t, err := trimmable(p.State, req.Topic, req.TopicID)
	if err != nil {
		return nil, err
	}
	ranges, err := lookup.RangesNamed(p.State, t.Name, req.Range)
	if err := cmp.Or(err, checkRangeGiven(ctx, p.State, t.Name, orAllRanges), refuseFuture(req.Time)); err != nil {
		return nil, err
	}
	for _, index := range slices.Sorted(maps.Keys(req.Offsets)) {
		if index < 0 || index >= t.Ranges {
			return nil, adminapi.Errorf(adminapi.CodeInvalid, `"offsets" has range %d, but topic %s has the ranges 0 to %d`,
				index, t.Name, t.Ranges-1).WithHint("nothing was changed; leave that range out")
		}
	}
	if req.To == adminapi.ToTime && req.Time.UnixMilli() >= 0 {
		req.To, req.Offsets = adminapi.ToOffsets, map[int32]int64{}
		at := a.timesOf(ctx, ranges, req.Time)
		p = a.plan(ctx, n, adminapi.LocalRequest{Topics: req.Topic}) // an end that was found may be a later one
		for _, r := range ranges {
			offset, ok := at[r.ID]
			if !ok && r.Tiered() {
				return nil, planner.NoTimeInTier(p.State, r)
			} else if !ok {
				return nil, planner.NoLeaderToTrim(p.State, r)
			}
			req.Offsets[r.ID.Index] = offset
		}
	}
	out, err := p.PlanTrim(t, ranges, req)
	if err != nil {
		return nil, err
	}
	usage, _ := usageOf(p.State, t, <-locals)
	out.Gaps = usage.Compacted || usage.Gaps
	unread := a.unreadByRange(ctx, p.State, t, out.Ranges)
	if !req.DryRun {
		a.trimOnLeaders(ctx, p.State, t, out)
	}
	out.Unread = sumUnread(unread, out.Ranges)
	return out, nil
}

func trimmable(state *fsm.State, name, id string) (*fsm.Topic, error) {
	t, err := lookup.TopicNamed(state, name)
	if err != nil {
		return nil, err
	}
	if id != "" && id != t.ID.String() {
		return nil, adminapi.Errorf(adminapi.CodeConflict, "topic %s was deleted and created again meanwhile", name)
	}
	if err := imports.CheckOpen(t, "trim"); err != nil {
		return nil, adminapi.Errorf(adminapi.CodeConflict, "%v", err).WithHint("delete the records at the source")
	}
	if cfg := topicconfig.Parse(t.Settings()); cfg.Compact && !cfg.Delete {
		return nil, adminapi.Errorf(adminapi.CodeConflict,
			"topic %s is compacted, so its keys would lose their values", name).
			WithHint("to trim it anyway, first run vtopctl topic alter %s --config cleanup.policy=compact,delete", name)
	}
	return t, nil
}

// trimOnLeaders carries out a plan, and puts the outcomes into it.
func (a *Admin) trimOnLeaders(ctx context.Context, state *fsm.State, t *fsm.Topic, plan *adminapi.Trimmed) {
	byLeader, leaders := map[vtop.NodeName]map[int32]int64{}, map[int32]vtop.NodeName{}
	for _, planned := range plan.Ranges {
		if r, ok := state.Range(vtop.Range{Topic: t.ID, Index: planned.Range}); ok && planned.After > planned.Before {
			if byLeader[r.Lease.Holder] == nil {
				byLeader[r.Lease.Holder] = map[int32]int64{}
			}
			byLeader[r.Lease.Holder][planned.Range], leaders[planned.Range] = planned.After, r.Lease.Holder
		}
	}
	results, errs := askAll(ctx, slices.Collect(maps.Keys(byLeader)), changeTimeout,
		func(ctx context.Context, name vtop.NodeName) (*adminapi.Trimmed, error) {
			return callNode(ctx, a, name, adminapi.TrimLocal, whenReady(a, trimLocal), adminapi.LocalTrimRequest{
				TopicRequest: adminapi.TopicRequest{Topic: t.Name}, TopicID: plan.TopicID, Offsets: byLeader[name]})
		})
	failures := map[int32]string{}
	for _, result := range results {
		for _, r := range result.Ranges {
			failures[r.Range] = r.Error
		}
	}
	for i := range plan.Ranges {
		r := &plan.Ranges[i]
		if r.Error = failures[r.Range]; errs[leaders[r.Range]] != nil {
			r.Error = fmt.Sprintf("%s: %v", leaders[r.Range], errs[leaders[r.Range]])
		}
		if r.Error != "" {
			r.After = adminapi.Unknown
		}
	}
}

func trimLocal(ctx context.Context, n *cluster.Node, req adminapi.LocalTrimRequest) (*adminapi.Trimmed, error) {
	t, err := trimmable(n.State(), req.Topic, req.TopicID)
	if err != nil {
		return nil, err
	}
	out := &adminapi.Trimmed{Topic: t.Name, TopicID: req.TopicID, Ranges: make([]adminapi.TrimmedRange, len(req.Offsets))}
	var work errgroup.Group
	work.SetLimit(32)
	for i, index := range slices.Sorted(maps.Keys(req.Offsets)) {
		work.Go(func() error {
			start, err := trimRange(ctx, n, vtop.Range{Topic: t.ID, Index: index}, vtop.Offset(max(0, req.Offsets[index])))
			out.Ranges[i] = adminapi.TrimmedRange{Range: index, Before: adminapi.Unknown, After: int64(start)}
			if err != nil {
				out.Ranges[i].Error = err.Error()
			}
			return nil
		})
	}
	return out, work.Wait()
}

// trimRange also seals the open segment if the new log start is in it or at its end. Otherwise the space would stay in
// use until that segment is full or old, and a later trim could not free it either.
func trimRange(ctx context.Context, n *cluster.Node, r vtop.Range, before vtop.Offset) (vtop.Offset, error) {
	segments, _ := n.Segments(r) // DeleteRecords reports a missing replica
	if last := len(segments) - 1; last >= 0 && segments[last].State == storage.SegmentTail &&
		segments[last].Base < before {
		limited, cancel := context.WithTimeout(ctx, changeTimeout/4)
		_, _, _, _ = n.SealTail(limited, r, 0) // the records can be deleted without it
		cancel()
	}
	return n.Engine().DeleteRecords(ctx, r, before)
}
