package main

import (
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// drawQueue lists the ranges of a share group, each with its oldest unfinished record.
func drawQueue(w io.Writer, offsets []adminapi.GroupOffset) {
	table(w, "RANGE END LAG IN-PROGRESS OLDEST AGE DELIVERIES HELD-BY", offsets, func(p adminapi.GroupOffset) row {
		name, u := display.RangeName(p.Topic, p.Range), p.Oldest
		switch {
		case p.Offset < 0:
			return row{name, p.HighWatermark, p.Lag, "", "not begun", "", "", ""}
		case u == nil && p.Lag == 0:
			return row{name, p.HighWatermark, p.Lag, 0, "", "", "", ""}
		case u == nil:
			return row{name, p.HighWatermark, p.Lag, "?", p.Offset, "?", "?", "?"}
		}
		return row{name, p.HighWatermark, p.Lag, u.InProgress, p.Offset, display.Age(u, time.Now()), u.Deliveries,
			display.HeldBy(u)}
	})
}

// refuseLosingBacklog refuses to delete the progress of a share group in some ranges, if dead letters are due there, or
// if its members would then begin at their ends, and skip records. A group that cannot be described is left to the
// deletion, which reports why.
func refuseLosingBacklog(o *options, cmd *cobra.Command, id string, in adminapi.RangeRequest, force bool) error {
	if force {
		return nil
	}
	g, err := call(o, cmd, adminapi.GetGroup, adminapi.GroupRequest{ID: id})
	if err != nil || g.Kind != adminapi.KindShare || g.Members > 0 {
		return nil //nolint:nilerr // see above
	}
	ranges := slices.DeleteFunc(g.CommittedDetail, func(p adminapi.GroupOffset) bool {
		return in.Topic != "" && (in.Topic != p.Topic || in.Range != adminapi.AllRanges && in.Range != p.Range)
	})
	if loss := queues.BacklogLoss(g.Config, ranges); loss != "" {
		return exitf(exitRefused, "%s: nothing was changed; use --force to delete it anyway", loss)
	}
	return nil
}

const forceBacklogHelp = "also if a share group would then skip unfinished records, or drop dead letters"
