package backup

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
)

// A pack stays in the store while a point refers to any of its slices, and every point lists each slice. So a range soon
// merges its packed slices: it uploads their records again, as an ordinary slice.
const (
	// A merge is due after mergeAfter to twice as many slices, or after sliceAge for each of them.
	mergeAfter, sliceAge = 32, 5 * time.Minute
	// packRangesLimit is the most ranges in one order.
	packRangesLimit = 256
)

// mergeDue reports whether the chain of a range is to be merged at a time, in Unix milliseconds. The number of slices
// looks random, so that each point merges only some ranges.
func mergeDue(id vtop.Range, chain []archive.Object, now int64, least int) bool {
	chain = chain[len(beforePacks(chain)):]
	if len(chain) == 0 {
		return false
	}
	source := rand.NewPCG(binary.BigEndian.Uint64(id.Topic[:])+uint64(id.Index), uint64(chain[0].Base))
	limit := least + int(source.Uint64()%uint64(least+1))
	age := time.UnixMilli(now).Sub(time.UnixMilli(chain[0].SealedAt)).Abs()
	return len(chain) >= limit || age >= time.Duration(limit)*sliceAge
}

// beforePacks returns the slices that a merge keeps.
func beforePacks(chain []archive.Object) []archive.Object {
	if i := slices.IndexFunc(chain, archive.Object.IsPacked); i >= 0 {
		return chain[:i]
	}
	return chain
}

// packMember is a range that waits for a pack. chain has the slices that it continues.
type packMember struct {
	*rangeBackup
	cut   *cutOrder
	chain []archive.Object
}

// packRanges has the leaders upload the new records of ranges in packs. Any range that is left without a result sends an
// order of its own afterwards.
func (a *attempt) packRanges(ctx context.Context, st *fsm.State, ranges []*rangeBackup) error {
	if !feature.Enabled(feature.Packs, st.Cluster().Level) {
		return nil
	}
	type source struct {
		topic  vtop.TopicID
		leader vtop.NodeName
	}
	var groups [][]packMember
	filling, now := map[source]int{}, a.Machine.State()
	for _, b := range ranges {
		m := packMember{rangeBackup: b, cut: b.cutOrder(b.rg, len(st.SegmentsIn(b.rg.ID, 0, b.rg.CatalogueEnd)) > 0)}
		m.chain = m.cut.reusable(b.rg.Epochs, math.MaxInt64)
		m.cut.Slices = m.chain[max(len(m.chain)-1, 0):]
		current, exists := now.Range(b.rg.ID)
		if mergeDue(b.rg.ID, m.chain, st.Backups().Open.At, cmp.Or(a.MergeAfter, mergeAfter)) {
			b.slices = beforePacks(m.chain)
		} else if exists && current.Started {
			from := source{b.rg.ID.Topic, current.Lease.Holder}
			if i, ok := filling[from]; !ok || len(groups[i]) == packRangesLimit {
				filling[from], groups = len(groups), append(groups, nil)
			}
			groups[filling[from]] = append(groups[filling[from]], m)
		}
	}
	return parallel.Each(ctx, groups, rangesInFlight(st), a.packGroup)
}

// packGroup sends orders for ranges of one topic and leader, until all are answered.
func (a *attempt) packGroup(ctx context.Context, group []packMember) error {
	for len(group) > 0 {
		o := &order{Range: group[0].rg.ID, Index: group[0].st.Index(), Anchor: a.anchor}
		for _, m := range group {
			o.Pack = append(o.Pack, packCut{m.rg.ID.Index, m.cut})
		}
		var res *result
		err := a.rideOut(ctx, func() (err error) {
			res, err = a.sendToLeader(ctx, o)
			return err
		})
		if errors.Is(err, errStore) {
			return err
		} else if err != nil || len(res.Packed) == 0 || len(res.Packed) > len(group) {
			return nil
		}
		for i, cut := range res.Packed {
			group[i].take(res.node, cut)
		}
		group = group[len(res.Packed):]
	}
	return nil
}

func (m packMember) take(node vtop.NodeName, cut packedCut) {
	switch {
	case cut.Done:
		m.slices, m.end = append(m.chain, cut.Slices...), cut.End // the chain has no spare capacity
		m.packed = &result{Slices: m.slices, Epochs: cut.Epochs, End: cut.End, node: node}
	case cut.Large: // a later merge would have to upload the large slice again
		m.slices = beforePacks(m.chain)
	}
}
