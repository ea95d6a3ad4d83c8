package planner

import (
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (p *Planner) PlanTrim(t *fsm.Topic, ranges []*fsm.Range, req adminapi.TrimRequest) (*adminapi.Trimmed, error) {
	out := &adminapi.Trimmed{Topic: t.Name, TopicID: t.ID.String(), DryRun: req.DryRun}
	for _, r := range ranges {
		start, end := p.Bounds(r.ID)
		to := req.Offset
		switch req.To {
		case adminapi.ToOffset:
		case adminapi.ToLatest:
			to = end
		case adminapi.ToOffsets:
			to = req.Offsets[r.ID.Index]
		default:
			return nil, adminapi.Errorf(adminapi.CodeInvalid, "invalid target %q: expected %s, %s, %s or a %s from 1970",
				req.To, adminapi.ToLatest, adminapi.ToOffset, adminapi.ToOffsets, adminapi.ToTime)
		}
		if end == adminapi.Unknown {
			return nil, NoLeaderToTrim(p.State, r)
		}
		if to < 0 || to > end {
			err := adminapi.Errorf(adminapi.CodeInvalid, "offset %d is not in %s, which ends at offset %d: nothing was changed",
				to, p.State.RangeName(r.ID), end)
			if at, ok := input.LooksLikeTime(to, time.Now()); ok {
				return nil, err.WithHint("%s", input.TimeAdvice(to, at))
			}
			return nil, err.WithHint("each range has its own offsets: name one range, or use a time or end (latest in the API)")
		}
		out.Ranges = append(out.Ranges, adminapi.TrimmedRange{Range: r.ID.Index, Before: start, After: max(start, to),
			InGaps: r.AllGaps().Skipped(vtop.Offset(start), vtop.Offset(to))})
	}
	return out, nil
}

func NoLeaderToTrim(state *fsm.State, r *fsm.Range) error {
	return adminapi.Errorf(adminapi.CodeUnavailable, "%s has no leader that responds", state.RangeName(r.ID)).
		WithHint("nothing was changed; retry, or see vtopctl lease show %s", state.RangeName(r.ID))
}

// NoTimeInTier is the error for a failed search by time in a tiered range.
func NoTimeInTier(state *fsm.State, r *fsm.Range) error {
	return adminapi.Errorf(adminapi.CodeUnavailable, "cannot search %s by time: its leader did not respond, or cannot "+
		"read the tiered records", state.RangeName(r.ID)).
		WithHint("nothing was changed; see vtopctl status. An offset works without the store")
}
