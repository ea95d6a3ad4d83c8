package planner

import (
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Resets computes the new offsets, within the bounds of the leaders' logs. times asks the leaders for the offsets at
// the requested time. That makes them read from disk, so it is called only after all other checks have passed.
func (p *Planner) Resets(req adminapi.ResetRequest, times func([]*fsm.Range) map[vtop.Range]int64) (
	resets []adminapi.OffsetReset, offsets []fsm.GroupOffset, _ error) {
	t, ranges, err := p.resettable(req)
	if err != nil {
		return nil, nil, err
	}
	at := map[vtop.Range]int64{}
	for _, r := range ranges {
		switch l := p.Lease(t, r); {
		case l.HighWatermark == adminapi.Unknown:
			return nil, nil, adminapi.Errorf(adminapi.CodeUnavailable, "the end of %s/%d is not known: it is %s: %s", t.Name,
				r.ID.Index, l.State, l.Reason).
				WithHint("nothing was changed; see vtopctl lease show %s/%d", t.Name, r.ID.Index)
		case req.To == adminapi.ToEarliest:
			at[r.ID] = l.LogStart
		case req.To == adminapi.ToLatest:
			at[r.ID] = l.HighWatermark
		case req.To == adminapi.ToOffset:
			at[r.ID] = min(max(req.Offset, l.LogStart), l.HighWatermark)
		}
	}
	if req.To == adminapi.ToTime {
		at = times(ranges)
	} else if end := slices.Max(slices.Collect(maps.Values(at))); req.To == adminapi.ToOffset && end < req.Offset {
		return nil, nil, adminapi.Errorf(adminapi.CodeInvalid, "offset %d is beyond the end, which is at offset %d",
			req.Offset, end).WithHint("nothing was changed; to skip all unread records, reset the group to latest")
	}
	for _, r := range ranges {
		to, ok := at[r.ID]
		if !ok && r.Tiered() {
			return nil, nil, NoTimeInTier(p.State, r)
		} else if !ok {
			return nil, nil, adminapi.Errorf(adminapi.CodeUnavailable, "no offset for %s/%d at %s: its leader did not respond",
				t.Name, r.ID.Index, req.Time.Format(time.RFC3339Nano)).
				WithHint("nothing was changed; retry, or see vtopctl lease show %s/%d", t.Name, r.ID.Index)
		}
		reset := adminapi.OffsetReset{Topic: t.Name, Range: r.ID.Index, Before: adminapi.Unknown, After: to}
		if o, ok := p.State.Offset(req.Group, r.ID); ok {
			reset.Before = int64(o.Offset)
		} else if progress, ok := p.State.Shares().Get(req.Group, r.ID); ok {
			passed := progress.Below(vtop.Offset(to))
			reset.Before = int64(progress.Start)
			reset.Finished, reset.DueLetters = passed.FinishedOutside(passed.End(), r.AllGaps()), passed.Letters()
		}
		from := max(vtop.Offset(reset.Before), r.Start())
		reset.InGaps = r.AllGaps().Skipped(min(from, vtop.Offset(to)), max(from, vtop.Offset(to)))
		resets = append(resets, reset)
		offsets = append(offsets, fsm.GroupOffset{Range: r.ID, Offset: vtop.Offset(to), LeaderEpoch: vtop.NoEpoch})
	}
	return resets, offsets, nil
}

// resettable performs the checks that need only the metadata, and returns the ranges to reset.
func (p *Planner) resettable(req adminapi.ResetRequest) (*fsm.Topic, []*fsm.Range, error) {
	g, err := lookup.GroupNamed(p.State, req.Group)
	if err != nil {
		return nil, nil, err
	}
	t, err := lookup.TopicNamed(p.State, req.Topic)
	if err != nil {
		return nil, nil, err
	}
	if g.Members > 0 {
		return nil, nil, adminapi.Errorf(adminapi.CodeConflict,
			"group %q has %s, which would overwrite the new offsets", g.ID, phrase.Counted(g.Members, "member")).
			WithHint("stop its members first; vtopctl group describe shows them")
	}
	switch req.To {
	case adminapi.ToEarliest, adminapi.ToLatest, adminapi.ToOffset:
	case adminapi.ToTime:
		if req.Time.UnixMilli() < 0 {
			return nil, nil, adminapi.Errorf(adminapi.CodeInvalid, "invalid time %s: expected 1970 or later",
				req.Time.Format(time.RFC3339Nano))
		}
	default:
		return nil, nil, adminapi.Errorf(adminapi.CodeInvalid, "invalid target %q: expected %s, %s, %s or %s", req.To,
			adminapi.ToEarliest, adminapi.ToLatest, adminapi.ToOffset, adminapi.ToTime)
	}
	ranges, err := lookup.RangesNamed(p.State, t.Name, req.Range)
	return t, ranges, err
}
