package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Describe returns a point as operators see it, whether it was read from a cluster or from its store.
func Describe(cluster vtop.ClusterID, p fsm.Point) adminapi.Point {
	state := "complete"
	if p.Stale > 0 {
		state = "partial"
	}
	return adminapi.Point{Name: KeyOf(cluster, p).Name(), ClusterID: cluster.String(), Time: time.UnixMilli(p.At).UTC(),
		Index: p.Index, Topics: p.Topics, Bytes: p.Bytes, State: state, StaleRanges: p.Stale}
}

// ReadDescribed is ReadPoint for a point that a node has described.
func ReadDescribed(ctx context.Context, store objstore.Store, p *adminapi.Point) (*Point, error) {
	cluster, _ := vtop.ParseUUID(p.ClusterID) // an error makes the next one
	key, ok := ParsePointKey(PointsFolder(cluster) + "/" + p.Name)
	if !ok {
		return nil, fmt.Errorf("vtopd has named the unknown point %q: use the same version of vtopd and vtopctl", p.Name)
	}
	return ReadPoint(ctx, store, key)
}

// TimeText returns a time in Unix milliseconds as operators see and type it.
func TimeText(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z") }

// ErrNoPoint means that a store has no point.
var ErrNoPoint = errors.New("no point")

// NoPoint returns ErrNoPoint with advice. cluster is the id that was searched for, or empty.
func NoPoint(url, cluster string) error {
	return fmt.Errorf("%s has %w below %s/points: either no backup was taken yet, or this is not the value of "+
		"vtopd's --store, which has no cluster id", url, ErrNoPoint, cmp.Or(cluster, "CLUSTER-ID"))
}
