package restoredrill

import (
	"context"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
)

// tierReads is the number of tiered objects that are read at the same time.
const tierReads = 16

// tierCheck is a tiered segment that is to be read, or one that err says is lost.
type tierCheck struct {
	object archive.Object
	row    *Topic
	places []archive.Place
	err    error
}

// readTiered reads the objects of checks, and reports the lost ones.
func (d *drill) readTiered(ctx context.Context, checks []*tierCheck) error {
	if err := parallel.Each(ctx, checks, tierReads, func(ctx context.Context, c *tierCheck) error {
		if c.err == nil {
			c.err = archive.ReadObject(ctx, d.Store, c.places, c.object, func([]byte) {})
		}
		if archive.Lost(c.err) {
			return nil
		}
		return c.err
	}); err != nil {
		return err
	}
	for _, c := range checks {
		if c.err != nil {
			c.row.Equal = false
			d.report.differf("tiered offsets %d to %d: %v", c.object.Base, c.object.End-1, c.err)
		}
	}
	return nil
}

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
	var checks []*tierCheck
	for seg := range p.Tiered() {
		c := &tierCheck{object: archive.ObjectOf(&seg.StoredSegment), row: rows[seg.Range.Topic],
			places: archive.Places(p.Cluster, seg)}
		if c.row == nil {
			continue
		}
		c.err = stored.Check(ctx, c.places, seg.Size)
		if c.err == nil && stored.Check(ctx, c.places[:1], seg.Size) != nil {
			borrowed += seg.Bytes
		}
		switch {
		case c.err != nil && !archive.Lost(c.err):
			return c.err
		case c.err == nil && c.row.Segments == 0:
			c.row.Segments, d.report.Segments, checks = 1, d.report.Segments+1, append(checks, c)
		case c.err != nil:
			checks = append(checks, c)
			fallthrough
		default:
			unread += seg.Bytes
		}
	}
	if err := d.readTiered(ctx, checks); err != nil {
		return err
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
