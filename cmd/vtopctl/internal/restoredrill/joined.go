package restoredrill

import (
	"context"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// joinedRanges is the number of ranges whose slices are read at the same time.
const joinedRanges = 8

// joinSlices changes the point: it replaces the slices that the restore has joined by the segment that they must form.
// No point has that segment's root, so it is computed from the store.
func (d *drill) joinSlices(ctx context.Context, cluster vtop.ClusterID, topics []adminapi.RestoredTopic,
	stored map[string]*archive.Topic, found *observed) error {
	type source struct {
		*archive.Range
		id   vtop.Range
		name string
	}
	var sources []source
	for _, t := range topics {
		from := stored[t.From]
		for i := range from.Ranges {
			id := vtop.Range{Topic: from.ID, Index: int32(i)}
			sources = append(sources, source{&from.Ranges[i], id, rangeName(t.Name, i)})
		}
	}
	return parallel.Each(ctx, sources, joinedRanges, func(ctx context.Context, s source) error {
		for i := 0; i < len(s.Objects); i++ {
			n := joinedCount(s.Objects[i:], found.ends[segmentID{s.name, int64(s.Objects[i].Base)}])
			if n < 2 {
				continue
			}
			m, _, err := archive.Join(ctx, d.Store, cluster, s.id, s.Objects[i:i+n])
			if err != nil {
				return err
			}
			joined := archive.Object{Base: m.Base, End: m.End, Bytes: m.Size, Root: m.Root}
			s.Objects = slices.Replace(s.Objects, i, i+n, joined)
		}
		return nil
	})
}

// joinedCount returns the number of slices with which objects begin, up to an offset.
func joinedCount(objects []archive.Object, end vtop.Offset) (n int) {
	for n < len(objects) && objects[n].IsSlice() && objects[n].End <= end {
		n++
	}
	return n
}
