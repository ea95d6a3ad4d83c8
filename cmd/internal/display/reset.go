package display

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// This file keeps a reset of offsets from skipping records unnoticed.

// DryReset returns what a reset would do. If no range has reached the offset, and that is also a date or a Unix time,
// the error says how to write that time.
func DryReset(ctx context.Context, nodes *fleet.Fleet, req adminapi.ResetRequest,
	typed string) ([]adminapi.OffsetReset, error) {
	req.DryRun = true
	resets, err := adminapi.ResetOffsets.Call(ctx, nodes.Ready(ctx), req)
	at, suspect := input.TextLooksLikeTime(typed, time.Now())
	if !suspect || err != nil && !fleet.HasCode(err, adminapi.CodeInvalid) ||
		slices.ContainsFunc(resets, func(r adminapi.OffsetReset) bool { return r.After >= req.Offset }) {
		return resets, err
	}
	return nil, adminapi.Errorf(adminapi.CodeInvalid, "--to %s looks like a time or a date, not an offset: write "+
		"--to %s for that time, or --to latest for the end", input.Clean(typed), at.Format(time.RFC3339Nano))
}

// Clamping names the ranges that end before the requested offset. It is empty if none does.
func Clamping(req adminapi.ResetRequest, resets []adminapi.OffsetReset) string {
	short := slices.DeleteFunc(slices.Clone(resets), func(r adminapi.OffsetReset) bool { return r.After >= req.Offset })
	if req.To != adminapi.ToOffset || len(short) == 0 {
		return ""
	}
	where := fmt.Sprintf("%s (offset %d)", RangeName(req.Topic, short[0].Range), short[0].After)
	if len(short) > 1 {
		where += " and of " + Counted(int64(len(short)-1), "other range")
	}
	return fmt.Sprintf("offset %d is beyond the end of %s: using the end instead", req.Offset, where)
}

// Skipping says how far a reset moves the group forward. It is empty if it does not. As in a group's lag, deleted
// records don't count, and a range without a committed offset counts from its start.
func Skipping(ctx context.Context, nodes *fleet.Fleet, req adminapi.ResetRequest,
	resets []adminapi.OffsetReset) string {
	if req.To == adminapi.ToEarliest || skippedOffsets(resets, nil) == 0 {
		return ""
	}
	verb := "skips"
	if req.DryRun {
		verb = "would skip"
	}
	leases, err := fleet.Ask(ctx, nodes, fleet.AskTime, adminapi.ListLeases, adminapi.OfTopic{Topic: req.Topic})
	if err != nil {
		verb += " up to"
	}
	n := skippedOffsets(resets, leases)
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("group %s %s %s of %s that it has not read", plain.Text(req.Group), verb, Counted(n, "offset"),
		req.Topic)
}

func skippedOffsets(resets []adminapi.OffsetReset, leases []adminapi.Lease) (n int64) {
	starts := map[int32]int64{}
	for _, l := range leases {
		starts[l.Range] = l.LogStart
	}
	for _, r := range resets {
		n += max(0, r.After-max(0, r.Before, starts[r.Range])-r.Finished-r.DueLetters-r.InGaps)
	}
	return n
}
