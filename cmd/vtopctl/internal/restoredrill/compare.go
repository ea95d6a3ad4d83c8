package restoredrill

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// unlimitedRate is a rate of scrub that no disk reaches, in bytes per second.
const unlimitedRate = 1 << 40

// observed is what the scratch cluster says about its data. Ranges are named TOPIC/N.
type observed struct {
	// roots has the hash of the bytes on each replica's disk, and ends the offset after each segment.
	roots   map[segmentID][]string
	ends    map[segmentID]vtop.Offset
	leases  map[string]adminapi.Lease
	offsets map[offsetID]adminapi.GroupOffset
}

type segmentID struct {
	name string
	base int64
}

type offsetID struct{ group, name string }

func rangeName[N int | int32](topic string, index N) string {
	return fmt.Sprintf("%s/%d", topic, index)
}

// compare adds the topics of a plan to the report, and a failure for each difference from the point.
func (d *drill) compare(ctx context.Context, p *archive.Point, plan *adminapi.RestorePlan) error {
	stored, groups := map[string]*archive.Topic{}, map[string]bool{}
	for i, t := range p.Contents {
		stored[t.Name] = &p.Contents[i]
	}
	for _, t := range plan.Topics {
		if stored[t.From] == nil {
			return fmt.Errorf("the point has no topic %s any more", t.From)
		}
		for _, rg := range stored[t.From].Ranges {
			for _, o := range rg.Offsets {
				groups[o.Group] = true
			}
			for _, s := range rg.Shares {
				groups[s.Group] = true
			}
		}
	}
	found, err := observe(ctx, d.admin, slices.Sorted(maps.Keys(groups)))
	if err != nil {
		return err
	}
	if err := d.joinSlices(ctx, p.Cluster, plan.Topics, stored, found); err != nil {
		return err
	}
	found.check(plan.Topics, stored, d.report)
	return nil
}

// observe has every replica read and hash its segments again.
func observe(ctx context.Context, admin *adminapi.Client, groups []string) (*observed, error) {
	o := &observed{map[segmentID][]string{}, map[segmentID]vtop.Offset{}, map[string]adminapi.Lease{},
		map[offsetID]adminapi.GroupOffset{}}
	all := adminapi.ScrubRequest{Range: adminapi.AllRanges, MaxRate: unlimitedRate}
	_, err := adminapi.ScrubRanges.Call(ctx, admin, all, func(v adminapi.ScrubVerdict) error {
		id := segmentID{v.Range, v.Base}
		o.roots[id], o.ends[id] = append(o.roots[id], cmp.Or(v.Found, v.Reason)), vtop.Offset(v.End)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("scrub: %w", err)
	}
	leases, err := adminapi.ListLeases.Call(ctx, admin, adminapi.OfTopic{})
	if err != nil {
		return nil, err
	}
	for _, l := range leases {
		o.leases[rangeName(l.Topic, l.Range)] = l
	}
	for _, group := range groups {
		g, err := adminapi.GetGroup.Call(ctx, admin, adminapi.GroupRequest{ID: group})
		if err != nil {
			return nil, fmt.Errorf("group %q: %w", group, err)
		}
		for _, committed := range g.CommittedDetail {
			o.offsets[offsetID{group, rangeName(committed.Topic, committed.Range)}] = committed
		}
	}
	return o, nil
}

func (o *observed) check(topics []adminapi.RestoredTopic, stored map[string]*archive.Topic, r *Report) {
	for _, t := range topics {
		row, before := Topic{RestoredTopic: t}, r.Differences
		for i := range stored[t.From].Ranges {
			rg := &stored[t.From].Ranges[i]
			o.checkRange(rangeName(t.Name, i), rg, t.Replicas, r)
			row.Segments, row.GroupOffsets = row.Segments+len(rg.Objects), row.GroupOffsets+len(rg.Offsets)+len(rg.Shares)
		}
		row.Equal = r.Differences == before
		r.Topics, r.Segments, r.GroupOffsets = append(r.Topics, row), r.Segments+row.Segments, r.GroupOffsets+row.GroupOffsets
	}
	for id := range o.offsets { // checkRange has removed the expected ones
		r.differf("group %q has an offset for %s, but the point has none", id.group, id.name)
	}
}

func (o *observed) checkRange(name string, want *archive.Range, replicas int, r *Report) {
	// The log may be longer, by the markers of the transactions that the point has left open.
	if l, ok := o.leases[name]; !ok || l.LogStart != int64(want.Start()) || l.Floor < int64(want.End()) {
		r.differf("%s has the offsets from %d to %d, want %d to %d", name, l.LogStart, l.Floor, want.Start(), want.End())
	}
	for _, object := range want.Objects {
		root, found := hex.EncodeToString(object.Root[:]), o.roots[segmentID{name, int64(object.Base)}]
		if !slices.Equal(found, slices.Repeat([]string{root}, replicas)) {
			r.differf("segment %d of %s has the roots %q, want %s on %s", object.Base, name, found, root,
				phrase.Counted(replicas, "replica"))
		}
	}
	shared := o.checkShares(name, want, r)
	for _, offset := range want.Offsets {
		id := offsetID{offset.Group, name}
		if shared[id.group] {
			continue // the description of a group that has both shows its progress
		}
		got, ok := o.offsets[id]
		switch delete(o.offsets, id); {
		case !ok:
			r.differf("group %q has no offset for %s, want %d", id.group, name, offset.Offset)
		case got.Offset != int64(offset.Offset), got.Metadata != offset.Metadata && utf8.ValidString(offset.Metadata):
			r.differf("group %q is at offset %d (%q) of %s, want %d (%q)", id.group, got.Offset, got.Metadata, name,
				offset.Offset, offset.Metadata)
		}
	}
}

// checkShares compares the progress of the share groups in a range, and returns their ids.
func (o *observed) checkShares(name string, want *archive.Range, r *Report) map[string]bool {
	groups := map[string]bool{}
	for _, s := range want.Shares {
		id, p := offsetID{s.Group, name}, s.From(want.Start()).Below(want.End())
		got, ok := o.offsets[id]
		groups[s.Group] = true
		switch delete(o.offsets, id); {
		case !ok:
			r.differf("share group %q has no progress for %s, want offset %d", s.Group, name, p.Start)
		case got.Offset != int64(p.Start) || got.Finished != p.Finished(p.End()):
			r.differf("share group %q is at offset %d of %s and has finished %d above it, want %d and %d", s.Group,
				got.Offset, name, got.Finished, p.Start, p.Finished(p.End()))
		}
	}
	return groups
}
