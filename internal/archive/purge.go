package archive

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/objstore"
)

// Purge removes a topic from all points of a cluster up to a Raft index. Points never change, so it is an empty object
// of its own, which ReadPoint applies.
type Purge struct {
	Cluster vtop.ClusterID
	Topic   vtop.TopicID
	Index   uint64
}

// String returns the key.
func (p Purge) String() string { return fmt.Sprintf("%s/purges/%s_%d", p.Cluster, p.Topic, p.Index) }

// parsePurge reads what String wrote, and nothing else.
func parsePurge(key string) (p Purge, ok bool) {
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
	return putBytes(ctx, store, p.String(), nil)
}

// ListPurges returns the purges of a cluster.
func ListPurges(ctx context.Context, store objstore.Store, cluster vtop.ClusterID) ([]Purge, error) {
	return listParsed(ctx, store, cluster.String()+"/purges", parsePurge)
}

// dropPurged moves the purged topics from Contents to Purged.
func (p *Point) dropPurged(ctx context.Context, store objstore.Store) error {
	purges, err := ListPurges(ctx, store, p.Cluster)
	p.Contents = slices.DeleteFunc(p.Contents, func(t Topic) bool {
		gone := slices.ContainsFunc(purges, func(by Purge) bool { return by.Topic == t.ID && by.Index >= p.Index })
		if gone {
			p.Purged = append(p.Purged, t.Name)
		}
		return gone
	})
	return err
}

// listParsed returns the keys in a folder that parse accepts.
func listParsed[K any](ctx context.Context, store objstore.Store, folder string,
	parse func(string) (K, bool)) (keys []K, _ error) {
	entries, err := store.List(ctx, folder)
	for _, e := range entries {
		if key, ok := parse(e.Key); ok {
			keys = append(keys, key)
		}
	}
	return keys, err
}

func putBytes(ctx context.Context, store objstore.Store, key string, b []byte) error {
	return store.Put(ctx, key, int64(len(b)), func() io.Reader { return bytes.NewReader(b) })
}
