package console

import (
	"cmp"
	"context"
	"net/url"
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
