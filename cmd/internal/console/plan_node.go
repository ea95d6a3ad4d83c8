package console

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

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
