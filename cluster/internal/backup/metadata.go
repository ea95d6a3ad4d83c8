package backup

import (
	"crypto/cipher"
	"fmt"
	"maps"
	"slices"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/service/archive"
)

// metadataOf returns the open point of a state, without its records. key may be nil.
func metadataOf(st *fsm.State, key cipher.AEAD) (*archive.Point, error) {
	access := st.Access()
	p := &archive.Point{
		Cluster: st.Cluster().ID, Point: st.Backups().Open,
		Defaults: st.Defaults(), GroupConfigs: maps.Collect(st.GroupConfigs()), Quotas: slices.Collect(st.ClientQuotas()),
		ACLs: slices.Collect(access.ACLs().All()), ACLMode: access.Mode(),
	}
	for t := range st.StoredTopics() {
		p.Contents = append(p.Contents, topicOf(st, t))
	}
	users := slices.Collect(access.Users())
	for _, u := range users {
		p.Users = append(p.Users, u.Name)
	}
	if key == nil || len(users) == 0 {
		return p, nil
	}
	return p, p.SealUsers(key, users)
}

func topicOf(st *fsm.State, t *fsm.Topic) archive.Topic {
	out := archive.Topic{ID: t.ID, Name: t.Name, Config: t.Config, Source: t.Source,
		Ranges: make([]archive.Range, t.Ranges)}
	add := func(group string, o *fsm.GroupOffset) {
		r := &out.Ranges[o.Range.Index]
		r.Offsets = append(r.Offsets, archive.GroupOffset{Group: group, Offset: o.Offset, LeaderEpoch: o.LeaderEpoch,
			Metadata: o.Metadata, CommittedAt: o.CommittedAt})
	}
	for rg := range st.RangesOfTopic(t.ID) {
		out.Factor, out.Ranges[rg.ID.Index].Copy = max(out.Factor, rg.Factor), rg.Copy
		out.Ranges[rg.ID.Index].Due = slices.Collect(st.DueMarkers(rg.ID))
		out.Ranges[rg.ID.Index].Gaps = rg.Gaps
		if feature.Enabled(feature.CutOverPoints, st.Cluster().Level) {
			out.Ranges[rg.ID.Index].CutOver = rg.CutOver
		}
		for group, o := range st.OffsetsOn(rg.ID) {
			add(group, o)
		}
	}
	for _, o := range st.HiddenOffsets(t.ID) {
		add(o.Group, &o.GroupOffset)
	}
	for p := range st.Shares().OnTopic(t.ID) {
		r := &out.Ranges[p.Range.Index]
		r.Shares = append(r.Shares, archive.Share{Group: p.Group, Progress: p.Progress})
	}
	return out
}

// summarize drops the deleted topics that it lacks a part of, and counts the rest. It takes the counters
// from the present state, because the point can have records that are newer than its own.
func summarize(p *archive.Point, now *fsm.State) {
	p.Level, p.NextProducerID = now.Cluster().Level, now.NextProducerID()
	p.Contents = slices.DeleteFunc(p.Contents, func(t archive.Topic) bool {
		_, exists := now.ReadableTopic(t.ID)
		return !exists && !t.Complete()
	})
	p.Topics = int32(len(p.Contents))
	for id, r := range p.Ranges() {
		if rg, exists := now.Range(id); exists {
			r.Copy = rg.Copy
			addLaterGaps(r, rg, p.Index)
		}
		if r.Stale != "" {
			p.Stale++
		}
		p.Bytes += r.TierSums().Bytes
		for _, o := range r.Objects {
			p.Bytes += o.Bytes
		}
	}
}

// addLaterGaps adds the gaps that have got their beginning since the point's state at a Raft index. The point keeps the
// gaps that a trim has dropped since. It gets none from a later recovery, because those can cover its records.
func addLaterGaps(r *archive.Range, now *fsm.Range, index uint64) {
	if r.Stale == "" && !recoveredAfter(now, index) {
		for _, g := range now.Gaps {
			r.Gaps = r.Gaps.With(g)
		}
	}
}

// partialFailure begins the failure of an attempt whose point is partial.
const partialFailure = "the point is partial"

// whyPartial names the first stale range of a point. It is empty for a complete one.
func whyPartial(p *archive.Point) string {
	for _, t := range p.Contents {
		for i, r := range t.Ranges {
			if r.Stale != "" {
				return fsm.Clip(fmt.Sprintf("%s: %d of its ranges could not be read, such as %s/%d: %s",
					partialFailure, p.Stale, t.Name, i, r.Stale))
			}
		}
	}
	return ""
}
