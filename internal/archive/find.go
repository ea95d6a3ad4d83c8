package archive

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/objstore"
)

// ListPoints returns the points of a cluster, or of all clusters if the id is zero, oldest first.
func ListPoints(ctx context.Context, store objstore.Store, cluster vtop.ClusterID) (keys []PointKey, err error) {
	folders := []string{cluster.String()}
	if cluster.IsZero() {
		if folders, err = store.Folders(ctx); err != nil {
			return nil, err
		}
	}
	for _, folder := range folders {
		if _, err := vtop.ParseUUID(folder); err != nil {
			continue
		}
		more, err := listParsed(ctx, store, folder+"/points", ParsePointKey)
		if err != nil {
			return nil, err
		}
		keys = append(keys, more...)
	}
	slices.SortFunc(keys, func(a, b PointKey) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Index, b.Index))
	})
	return keys, nil
}

// Sizes returns the size of each segment object of a cluster, by key.
func Sizes(ctx context.Context, store objstore.Store, cluster vtop.ClusterID) (map[string]int64, error) {
	entries, err := store.List(ctx, cluster.String()+"/segments")
	sizes := make(map[string]int64, len(entries))
	for _, e := range entries {
		sizes[e.Key] = e.Size
	}
	return sizes, err
}

// Choose returns the point with the given name. Without a name, it returns the last complete point that is not after
// at, or the last of all if at is zero. keys are in the order of ListPoints, and must then be of one cluster.
func Choose(keys []PointKey, name string, at time.Time) (PointKey, error) {
	if name != "" {
		if i := slices.IndexFunc(keys, func(k PointKey) bool { return k.Name() == name }); i >= 0 {
			return keys[i], nil
		}
		return PointKey{}, fmt.Errorf("the store has no point %q: see vtopctl backup list", name)
	}
	if len(keys) == 0 {
		return PointKey{}, fmt.Errorf("the store has no point to restore: check the URL, its prefix and the cluster id")
	}
	newest := map[vtop.ClusterID]int64{}
	for _, k := range keys {
		newest[k.Cluster] = k.At
	}
	if len(newest) > 1 {
		var clusters []string
		for id, at := range newest {
			clusters = append(clusters, fmt.Sprintf("%s (last point %s)", id, timeText(at)))
		}
		slices.Sort(clusters)
		return PointKey{}, fmt.Errorf("the store has points of %d clusters; choose one with --cluster: %s", len(newest),
			strings.Join(clusters, ", "))
	}
	for _, k := range slices.Backward(keys) {
		if !k.Partial && (at.IsZero() || k.At <= at.UnixMilli()) {
			return k, nil
		}
	}
	return PointKey{}, fmt.Errorf("no complete point is that old: the first point is from %s; see vtopctl backup list",
		timeText(keys[0].At))
}

func timeText(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
