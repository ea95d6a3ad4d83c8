package restore

import (
	"maps"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/internal/service/archive"
)

const (
	// partBytes is the estimated size at which a part ends. One item may exceed it, but not fsm.MaxCommand.
	partBytes = 1 << 20
	// itemBytes is more than the encoding of an item's numbers and ids.
	itemBytes = 128
)

// parts splits the metadata of a point.
type parts struct {
	list  []fsm.RestorePart
	bytes int
}

// next returns the part for an item whose texts and lists have some bytes.
func (p *parts) next(bytes int) *fsm.RestorePart {
	if p.bytes += itemBytes + bytes; p.bytes > partBytes {
		p.list, p.bytes = append(p.list, fsm.RestorePart{}), itemBytes+bytes
	}
	return &p.list[len(p.list)-1]
}

// partsOf returns the metadata that a restore brings. topics are in the order of the restore's, and have their new
// settings. ownStore is the URL of the cluster's store.
func partsOf(job *fsm.Restore, point *archive.Point, topics []*archive.Topic, users []fsm.User,
	ownStore string) []fsm.RestorePart {
	p := &parts{list: make([]fsm.RestorePart, 1)}
	if job.Cluster {
		p.addSettings(point, users)
	} else if job.Offsets {
		p.addShareSettings(point, topics)
	}
	for i, t := range topics {
		bytes := configBytes(t.Config)
		if t.Source != nil {
			bytes += 3*fsm.MaxName + configBytes(t.Source.Settings)
		}
		part := p.next(bytes)
		part.Topics = append(part.Topics, fsm.RestoredTopic{ID: job.Topics[i].ID, Config: t.Config, Source: t.Source})
		for index := range t.Ranges {
			id := vtop.Range{Topic: job.Topics[i].ID, Index: int32(index)}
			p.addRange(id, &t.Ranges[index])
			for _, seg := range t.Ranges[index].Tier {
				from := &fsm.TieredSegment{Range: vtop.Range{Topic: t.ID, Index: id.Index}, StoredSegment: seg}
				seg.Lenders = lendersOf(job.Source, from, job.Store, ownStore)
				p.addTiered(fsm.TieredSegment{Range: id, StoredSegment: seg})
			}
			if job.Offsets {
				p.addOffsets(id, &t.Ranges[index])
			}
		}
	}
	return p.list
}

func configBytes(config map[string]string) (bytes int) {
	for key, value := range config {
		bytes += len(key) + len(value) + 8
	}
	return bytes
}

// cutOverOf is for a stale range too, which can end below its cut-over. The first leader fills the log up to the end of
// a gap. Without one, new records follow the last restored one.
func cutOverOf(r *archive.Range) fsm.RangeCutOver {
	cut := r.CutOver
	if cut.Next == cut.Copied {
		return fsm.RangeCutOver{Copied: min(cut.Copied, r.End()), Next: min(cut.Next, r.End())}
	}
	cut.Copied = min(cut.Copied, max(r.End(), cut.Next-limits.CutOverGap))
	return cut
}

func (p *parts) addRange(id vtop.Range, r *archive.Range) {
	part := p.next(24*(len(r.Epochs)+len(r.Progress.Marks)+len(r.Gaps)) + len(r.Copy.Stopped))
	tier := r.TierSums()
	tier.Borrowed = tier.Bytes
	part.Ranges = append(part.Ranges,
		fsm.RestoredRange{ID: id, LogStart: r.LogStart, Epochs: r.Epochs, Progress: r.Progress, Tier: tier, Copy: r.Copy,
			CutOver: cutOverOf(r), Gaps: r.Gaps})
	for _, o := range r.Objects { // a slice becomes an ordinary segment
		part = p.next(0)
		part.Segments = append(part.Segments, fsm.Segment{Range: id, Base: o.Base, End: o.End, Bytes: o.Bytes, Root: o.Root,
			Generation: o.Generation, SealedAt: o.SealedAt})
	}
	for _, due := range r.Due {
		due.Range, part = id, p.next(0)
		part.Markers = append(part.Markers, due)
	}
}

func (p *parts) addTiered(seg fsm.TieredSegment) {
	bytes := itemBytes
	for _, l := range seg.Lenders {
		bytes += itemBytes + len(l.Store)
	}
	part := p.next(bytes)
	part.Tiered = append(part.Tiered, seg)
}

func (p *parts) addOffsets(id vtop.Range, r *archive.Range) {
	for _, o := range r.Offsets {
		part := p.next(len(o.Group) + len(o.Metadata))
		part.Offsets = append(part.Offsets, fsm.RestoredOffset{Group: o.Group,
			GroupOffset: fsm.GroupOffset{Range: id, Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata}})
	}
	for _, s := range r.Shares {
		part := p.next(len(s.Group) + 32*len(s.Runs))
		part.Shares = append(part.Shares, fsm.ShareProgress{Group: s.Group, Range: id, Progress: s.Progress})
	}
}

// addShareSettings brings the settings of the topics' share groups, which decide what their members get.
func (p *parts) addShareSettings(point *archive.Point, topics []*archive.Topic) {
	groups := map[string]bool{}
	for _, t := range topics {
		for _, r := range t.Ranges {
			for _, s := range r.Shares {
				groups[s.Group] = true
			}
		}
	}
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		p.addGroupConfig(group, point.GroupConfigs[group])
	}
}

func (p *parts) addGroupConfig(group string, config map[string]string) {
	if len(config) > 0 {
		part := p.next(len(group) + configBytes(config))
		part.GroupConfigs = append(part.GroupConfigs, fsm.AlterGroupConfig{Group: group, Set: config})
	}
}

func (p *parts) addSettings(point *archive.Point, users []fsm.User) {
	part := p.next(configBytes(point.Defaults))
	part.Defaults, part.ACLMode = point.Defaults, point.ACLMode
	for _, group := range slices.Sorted(maps.Keys(point.GroupConfigs)) {
		p.addGroupConfig(group, point.GroupConfigs[group])
	}
	for _, q := range point.Quotas {
		part = p.next(2 * fsm.MaxName)
		part.Quotas = append(part.Quotas, q)
	}
	for _, u := range users {
		part = p.next(4 * fsm.MaxName)
		part.Users = append(part.Users, u)
	}
	for _, e := range point.ACLs {
		part = p.next(len(e.String()))
		part.ACLs = append(part.ACLs, e)
	}
}
