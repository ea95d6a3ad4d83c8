package oldbackups

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// checkUnused looks for clusters that write to the folder, because it has the only copy of their tiered records. Only
// missing points show that the old one has stopped. Its interval is not stored, and may be longer than the new one's.
func (c *Check) checkUnused(a *Answer) {
	interval := c.Live.Backups.IntervalMS
	if n := len(c.Points); n > 1 {
		interval = max(interval, c.last().At-c.Points[n-2].At)
	}
	age, quiet := max(c.Now.Sub(time.UnixMilli(c.last().At)), 0), 3*time.Duration(interval)*time.Millisecond
	if age < quiet && !c.Stopped {
		addf(&a.Needed, "the old cluster took a point %s ago, so it may still run. Ask again in %s or, if you know that it "+
			"is gone, with --stopped", phrase.Roughly(age), phrase.Roughly(quiet-age))
	}
	if own := c.Live.Backups.Store; strings.Contains(own, a.ClusterID) {
		addf(&a.Needed, "this cluster's own store %s is inside that folder: move it first", own)
	}
}

// readOwnPoint returns the point that is to replace the old ones, or adds why none exists.
func (c *Check) readOwnPoint(ctx context.Context, a *Answer) (*archive.Point, error) {
	switch b := c.Live.Backups; {
	case c.Live.Restore.State == adminapi.RestoreCopying:
		addf(&a.Needed, "a restore is running: see vtopctl restore status --wait")
	case c.OwnStore == nil:
		addf(&a.Needed, "this cluster has no --store, so it has no backups of its own, and copies no tiered records")
	case b.LastComplete == nil:
		addf(&a.Needed, "this cluster has no complete point yet: run vtopctl backup now")
	default:
		p, err := archive.ReadDescribed(ctx, c.OwnStore, b.LastComplete)
		if err != nil {
			return nil, err
		}
		if text, grave := c.Live.Lacking(p, nil); grave {
			addf(&a.Needed, "%s", text)
		}
		for _, n := range b.OtherStores {
			addf(&a.Needed, "node %s cannot find this cluster's last point: run vtopctl store check", n.Node)
		}
		return p, nil
	}
	return nil, nil
}

func (c *Check) checkCopied(ctx context.Context, own *archive.Point, a *Answer) error {
	topics, err := c.borrowers(ctx, c.OwnStore, own)
	if len(topics) > 0 {
		addf(&a.Needed, "tiered records of %s are not copied yet. Wait while vtopctl status mentions that copy, and then "+
			"run vtopctl backup now", phrase.SomeOf(topics))
	}
	return err
}

// checkThirdClusters looks at the other clusters in the old store, which may have been restored from the same backups.
func (c *Check) checkThirdClusters(ctx context.Context, own *archive.Point, a *Answer) error {
	keys, err := archive.ListPoints(ctx, c.OldStore, vtop.ClusterID{})
	if err != nil {
		return err
	}
	seen := map[vtop.ClusterID]bool{own.Cluster: true, c.last().Cluster: true}
	for _, key := range slices.Backward(keys) {
		if seen[key.Cluster] {
			continue
		}
		seen[key.Cluster] = true
		p, err := archive.ReadPoint(ctx, c.OldStore, key)
		if err != nil {
			return err
		}
		if topics, err := c.borrowers(ctx, c.OldStore, p); err != nil {
			return err
		} else if len(topics) > 0 {
			addf(&a.Needed, "cluster %s has not copied its tiered records of %s. If that cluster is gone, ask about its "+
				"folder first", key.Cluster, phrase.SomeOf(topics))
		}
	}
	return nil
}

// borrowers names the topics of a point that have tiered segments from the old folder, and no copy of them.
func (c *Check) borrowers(ctx context.Context, store objstore.Store, p *archive.Point) ([]string, error) {
	stored, topics, names := archive.NewListing(store), p.TopicsByID(), map[string]bool{}
	for seg := range p.Tiered() {
		for _, lender := range seg.Lenders {
			if lender.Cluster != c.last().Cluster {
				continue
			}
			if err := stored.Check(ctx, archive.Places(p.Cluster, seg)[:1], seg.Size); archive.Lost(err) {
				names[topics[seg.Range.Topic].Name] = true
			} else if err != nil {
				return nil, err
			}
		}
	}
	return slices.Sorted(maps.Keys(names)), nil
}

func (c *Check) checkIntact(ctx context.Context, own *archive.Point, a *Answer) error {
	v, err := archive.Verify(ctx, c.OwnStore, []archive.PointKey{own.Key()}, !c.SizesOnly, c.Progress)
	switch {
	case err != nil:
	case len(v.Problems) > 0:
		addf(&a.Needed, "this cluster's point is broken: %s. See vtopctl backup verify --deep", v.Problems[0].Message)
	case len(v.Intact) == 0:
		addf(&a.Needed, "this cluster's point has expired during the check: ask again")
	case c.SizesOnly:
		addf(&a.Notes, "the objects of this cluster's point were not read, only checked for their sizes")
	}
	return err
}
