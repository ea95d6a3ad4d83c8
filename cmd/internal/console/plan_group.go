package console

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (pl *planner) planReset(ctx context.Context, form url.Values) (*plan, error) {
	r, err := rangeOf(form)
	req := adminapi.ResetRequest{Group: form.Get("group"), Topic: r.Topic, Range: r.Range}
	to := withZone(form.Get("to"))
	if err := cmp.Or(err, records.ParseReset(&req, to, time.Now())); err != nil {
		return nil, err
	}
	if err := display.RefuseTimeAsOffset(ctx, pl.source.fleet, req, to); err != nil {
		return nil, err
	}
	p := &plan{Table: [][]string{{"Range (partition)", "Before", "After"}},
		Command: pl.shell.command("group offsets reset", []string{req.Group, rangeArg(r)}, "to", input.Clean(to)),
		apply:   calling(pl.source, adminapi.ResetOffsets, req, link("/group", "group", req.Group))}
	req.DryRun = true
	resets, err := once(ctx, pl.source, adminapi.ResetOffsets, req)
	if err != nil {
		return nil, err
	}
	var again int64
	for _, r := range resets {
		before := "none"
		if r.Before >= 0 {
			before, again = count(r.Before), again+max(0, r.Before-r.After)
		}
		p.Table = append(p.Table, []string{display.RangeName(r.Topic, r.Range), before, count(r.After)})
	}
	p.say("Group %s reads %s again.", req.Group, display.Counted(again, "offset"))
	if g, err := once(ctx, pl.source, adminapi.GetGroup, adminapi.GroupRequest{ID: req.Group}); err == nil &&
		g.Kind == adminapi.KindShare {
		p.say("As a share group, it also gets the later records again that it has finished.")
	}
	if req.To == adminapi.ToTime {
		p.say("It continues with the first record at or after %s UTC.", instant(req.Time))
	}
	p.quote(display.Clamping(req, resets), display.Skipping(ctx, pl.source.fleet, req, resets),
		display.DroppingLetters(req, resets), display.LeavingRanges(ctx, pl.source.fleet, req, resets))
	if req.To != adminapi.ToOffset {
		p.say("The offsets are looked up again when you confirm. They can be higher by then, if records were written or " +
			"deleted, or if the time is relative.")
	}
	return p, nil
}

func (pl *planner) planDrain(_ context.Context, form url.Values) (*plan, error) {
	node := adminapi.NodeRequest{Node: form.Get("node")}
	d, err := query(pl.source, adminapi.GetDrain, node) // this is also the answer to --dry-run
	if err != nil {
		return nil, err
	}
	p := &plan{Table: [][]string{{"Can't move", "Reason"}}, Command: pl.shell.command("node drain", []string{d.Node}),
		apply: calling(pl.source, adminapi.DrainNode, adminapi.DrainRequest{NodeRequest: node}, "/")}
	p.say("%s and %s are due to move off %s. It takes no leases until you cancel the drain.",
		display.Counted(int64(d.LeasesLeft), "lease"), display.Counted(int64(d.ReplicasLeft), "replica"), d.Node)
	subjects := map[string][]string{}
	for _, stuck := range d.Stuck {
		subjects[stuck.Message] = append(subjects[stuck.Message], stuck.Subject)
	}
	for _, reason := range slices.Sorted(maps.Keys(subjects)) {
		names := subjects[reason]
		if len(names) > 4 {
			names = append(names[:3:3], "and "+count(int64(len(names)-3))+" more")
		}
		p.Table = append(p.Table, []string{strings.Join(names, ", "), reason})
	}
	return p, nil
}

func (pl *planner) planUndrain(_ context.Context, form url.Values) (*plan, error) {
	node := adminapi.NodeRequest{Node: form.Get("node")}
	if _, err := query(pl.source, adminapi.GetDrain, node); err != nil {
		return nil, err
	}
	p := &plan{Command: pl.shell.command("node drain --cancel", []string{node.Node}),
		apply: calling(pl.source, adminapi.DrainNode, adminapi.DrainRequest{NodeRequest: node, Cancel: true}, "/")}
	p.say("%s becomes active again. Completed moves are not undone.", node.Node)
	return p, nil
}

func (pl *planner) planRepair(ctx context.Context, form url.Values) (*plan, error) {
	r, err := oneRangeOf(form)
	if err != nil {
		return nil, err
	}
	req := adminapi.RepairRequest{Topic: r.Topic, Range: r.Range, Destination: input.Clean(form.Get("node")),
		Replaces: input.Clean(form.Get("replace"))}
	p := &plan{Command: pl.shell.command("repair", []string{rangeArg(r)},
		"node", req.Destination, "replace", req.Replaces),
		apply: calling(pl.source, adminapi.SubmitRepairs, req, "/repairs")}
	req.DryRun = true
	jobs, err := once(ctx, pl.source, adminapi.SubmitRepairs, req)
	for _, j := range jobs {
		if j.Outcome != adminapi.OutcomePlanned {
			return nil, invalid("%s on %s: %s: %s", j.Range, j.Destination, cmp.Or(j.Outcome, j.Step),
				cmp.Or(j.Cause, "no new repair is needed"))
		}
		p.say("%s repairs its replica of %s.", j.Destination, j.Range)
		if j.Segments > 0 {
			p.say("It copies up to %s (%s), and later records from the leader.",
				display.Counted(int64(j.Segments), "sealed segment"), display.Size(j.BytesTotal))
		}
		if len(j.Sources) > 0 {
			p.say("Sources: %s.", strings.Join(j.Sources, ", "))
		}
		p.quote(j.Reason, j.Waiting)
		if j.Replaces != "" {
			p.say("The replica on %s is removed, once the new one is complete and votes.", j.Replaces)
			p.Confirm = j.Range
		}
		if j.Warning != "" {
			p.say("Warning: %s.", j.Warning)
		}
	}
	return p, err
}
