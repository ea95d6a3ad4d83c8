package archive

import (
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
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
