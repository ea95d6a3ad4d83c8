package archive

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

// Purge removes a topic from all points of a cluster up to a Raft index. Points never change, so it is an empty object
// of its own, which ReadPoint applies.
type Purge struct {
	Cluster vtop.ClusterID `cbor:"1,keyasint,omitempty"`
	Topic   vtop.TopicID   `cbor:"2,keyasint,omitempty"`
	Index   uint64         `cbor:"3,keyasint,omitempty"`
}

// PurgesFolder has the purges of a cluster.
func PurgesFolder(cluster vtop.ClusterID) string { return cluster.String() + "/purges" }

// String returns the key.
func (p Purge) String() string {
	return fmt.Sprintf("%s/%s_%d", PurgesFolder(p.Cluster), p.Topic, p.Index)
}

// ParsePurge reads what String wrote, and nothing else.
func ParsePurge(key string) (p Purge, ok bool) {
	cluster, name, _ := strings.Cut(key, "/purges/")
	topic, index, _ := strings.Cut(name, "_")
	// A part that fails to parse makes the comparison fail.
	p.Cluster, _ = vtop.ParseUUID(cluster)
	p.Topic, _ = vtop.ParseUUID(topic)
	p.Index, _ = strconv.ParseUint(index, 10, 64)
	return p, p.String() == key
}

// Write stores the purge.
func (p Purge) Write(ctx context.Context, store objstore.Store) error {
	return objstore.PutBytes(ctx, store, p.String(), nil)
}

// ListPurges returns the purges of a cluster.
func ListPurges(ctx context.Context, store objstore.Store, cluster vtop.ClusterID) ([]Purge, error) {
	return listParsed(ctx, store, PurgesFolder(cluster), ParsePurge)
}

// dropPurged removes the purged topics from Contents.
func (p *Point) dropPurged(ctx context.Context, store objstore.Store) error {
	purges, err := ListPurges(ctx, store, p.Cluster)
	purges = slices.DeleteFunc(purges, func(purge Purge) bool { return slices.Contains(p.Outlived, purge) })
	p.Contents = slices.DeleteFunc(p.Contents, func(t Topic) bool {
		return slices.ContainsFunc(purges, func(by Purge) bool { return by.Topic == t.ID && by.Index >= p.Index })
	})
	return err
}
