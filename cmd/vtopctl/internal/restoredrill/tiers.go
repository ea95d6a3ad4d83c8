package restoredrill

import (
	"context"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/archive"
)

// checkTiers looks for the objects of tiered segments, which a restore does not download. It reads the first of each
// topic that has no other segments, so that no topic passes unread.
func (d *drill) checkTiers(ctx context.Context, p *archive.Point) error {
	rows, stored := map[vtop.TopicID]*Topic{}, archive.NewListing(d.Store)
	for _, t := range p.Contents {
		if i := slices.IndexFunc(d.report.Topics, func(row Topic) bool { return row.From == t.Name }); i >= 0 {
			rows[t.ID] = &d.report.Topics[i]
		}
	}
	var unread, borrowed int64
	for seg := range p.Tiered() {
		row, places := rows[seg.Range.Topic], archive.Places(p.Cluster, seg)
		if row == nil {
			continue
		}
		err := stored.Check(ctx, places, seg.Size)
		if err == nil && stored.Check(ctx, places[:1], seg.Size) != nil {
			borrowed += seg.Bytes
		}
		if err == nil && row.Segments == 0 {
			err = archive.ReadObject(ctx, d.Store, places, archive.ObjectOf(&seg.StoredSegment), func([]byte) {})
			row.Segments, d.report.Segments = 1, d.report.Segments+1
		} else {
			unread += seg.Bytes
		}
		if archive.Lost(err) {
			row.Equal = false
			d.report.differf("tiered offsets %d to %d: %v", seg.Base, seg.End-1, err)
		} else if err != nil {
			return err
		}
	}
	if unread > 0 {
		d.report.note(size(unread) + " of tiered records were not read, only checked for the sizes of their objects: " +
			"vtopctl backup verify --deep reads them")
	}
	if borrowed > 0 {
		d.report.note(size(borrowed) + " of tiered records are only in the backup that they were restored from: keep it")
	}
	return nil
}
