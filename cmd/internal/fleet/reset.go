package fleet

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/vtop-log/vtop/internal/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// RefuseTimeAsOffset refuses an offset that is also a Unix time, unless a dry run shows that a range has reached it.
// The reset would otherwise skip all unread records.
func (f *Fleet) RefuseTimeAsOffset(ctx context.Context, req adminapi.ResetRequest, now time.Time) error {
	at, suspect := input.LooksLikeTime(req.Offset, now)
	if req.To != adminapi.ToOffset || !suspect {
		return nil
	}
	req.DryRun = true
	resets, err := adminapi.ResetOffsets.Call(ctx, f.Ready(ctx), req)
	if slices.ContainsFunc(resets, func(r adminapi.OffsetReset) bool { return r.After >= req.Offset }) {
		return nil
	}
	return errors.Join(adminapi.Errorf(adminapi.CodeInvalid, "--to %d looks like a time, not an offset: write --to %s "+
		"or --to @%[1]d for that time, or --to latest for the end", req.Offset, at.Format(time.RFC3339Nano)), err)
}
