package diagnosis

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (d Diagnosis) ListLeases(_ context.Context, req adminapi.OfTopic) (out []adminapi.Lease, _ error) {
	if req.Topic != "" {
		t, err := lookup.TopicNamed(d.State, req.Topic)
		if err != nil {
			return nil, err
		}
		return d.leasesOf(t), nil
	}
	for t := range d.State.Topics() {
		out = append(out, d.leasesOf(t)...)
	}
	return out, nil
}

func (d Diagnosis) leasesOf(t *fsm.Topic) []adminapi.Lease {
	var out []adminapi.Lease
	for r := range d.State.RangesOfTopic(t.ID) {
		out = append(out, d.Lease(t, r))
	}
	return out
}

// Lease combines the metadata of a range with the report of its leader.
func (d Diagnosis) Lease(t *fsm.Topic, r *fsm.Range) adminapi.Lease {
	out := adminapi.Lease{
		Topic: t.Name, Range: r.ID.Index, Holder: string(r.Lease.Holder), Epoch: int32(r.LastEpoch),
		Floor: int64(r.Floor), LogStart: int64(r.Start()), HighWatermark: adminapi.Unknown, LogEnd: adminapi.Unknown,
	}
	for _, g := range r.AllGaps() {
		if g.From < g.To {
			out.Gaps = append(out.Gaps, adminapi.OffsetSpan{From: int64(g.From), To: int64(g.To)})
		}
	}
	leader := d.LeaderReport(r)
	out.State, out.Reason = d.StateOf(r, leader)
	if o := d.outageOf(r); o != nil {
		out.Needs, out.Uncertain = o.needs, o.unknown
		if o.noMajority && out.State != "serving" {
			out.State, out.Reason = "unavailable", cmp.Or(out.Reason, o.reason())
		}
	}
	if leader != nil && leader.Role == "leading" {
		out.HighWatermark, out.LogEnd = leader.HighWatermark, leader.LogEnd
		out.LogStart = max(out.LogStart, leader.LogStart)
	}
	out.Replicas = d.Replicas(r, leader, out.LogEnd)
	return out
}

func (d Diagnosis) GetLease(_ context.Context, req adminapi.RangeRequest) (*adminapi.LeaseDetail, error) {
	t, r, err := lookup.RangeNamed(d.State, req)
	if err != nil {
		return nil, err
	}
	return d.leaseDetail(t, r), nil
}

func (d Diagnosis) GetTopicLeases(_ context.Context, req adminapi.TopicRequest) (out []*adminapi.LeaseDetail, _ error) {
	t, err := lookup.TopicNamed(d.State, req.Topic)
	if err != nil {
		return nil, err
	}
	for r := range d.State.RangesOfTopic(t.ID) {
		out = append(out, d.leaseDetail(t, r))
	}
	return out, nil
}

func (d Diagnosis) leaseDetail(t *fsm.Topic, r *fsm.Range) *adminapi.LeaseDetail {
	out := &adminapi.LeaseDetail{
		Lease: d.Lease(t, r), TopicID: t.ID.String(), Incarnation: uint64(r.Lease.Incarnation),
		Why: r.GrantReason, TimeLeftMS: adminapi.Unknown, ConfigVersion: r.ConfigVersion,
		Since: lookup.TimeOf(r.GrantedAt), Changes: ChangesOf(r), Epochs: []adminapi.EpochStart{},
	}
	if leader := d.LeaderReport(r); leader != nil {
		out.TimeLeftMS = leader.TimeLeftMS
	}
	for _, e := range r.Epochs {
		out.Epochs = append(out.Epochs, adminapi.EpochStart{Epoch: int32(e.Epoch), Start: int64(e.Start)})
	}
	for _, l := range r.LostOffsets {
		out.Losses = append(out.Losses, adminapi.Loss{
			From: int64(l.From), To: int64(l.To), Floor: int64(l.Floor), Epoch: int32(l.Epoch), Kept: string(l.Kept.Node),
			Reason: l.Reason, At: time.UnixMilli(l.At).UTC(),
		})
	}
	return out
}

// ChangesOf lists the recent changes of a lease, newest first, with the start offset of each epoch if it is
// known.
func ChangesOf(r *fsm.Range) []adminapi.LeaseChange {
	starts := map[vtop.Epoch]vtop.Offset{}
	for _, c := range r.Changes {
		if start, ok := c.Start(); ok {
			starts[c.Epoch] = start
		}
	}
	for _, e := range r.Epochs {
		starts[e.Epoch] = e.Start
	}
	out := []adminapi.LeaseChange{}
	for _, c := range slices.Backward(r.Changes) {
		change := adminapi.LeaseChange{Epoch: int32(c.Epoch), Holder: string(c.Holder), Why: c.Event.String(),
			At: lookup.TimeOf(c.At), Start: adminapi.Unknown}
		if c.Reason != "" {
			change.Why += ": " + c.Reason
		}
		if start, ok := starts[c.Epoch]; ok {
			change.Start = int64(start)
		}
		out = append(out, change)
	}
	return out
}

// Outages names the ranges that the status does not count as serving. It needs only the summaries of the leases.
func (d Diagnosis) Outages() (out []adminapi.Outage) {
	for t := range d.State.Topics() {
		for r := range d.State.RangesOfTopic(t.ID) {
			if d.outageOf(r) != nil {
				out = append(out, adminapi.Outage{Topic: t.Name, Range: r.ID.Index})
			}
		}
	}
	return out
}
