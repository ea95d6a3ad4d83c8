package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/objstore"
)

// HoldTime is how long a hold lasts, so that a restoring cluster that was destroyed does not keep objects permanently.
const HoldTime = 24 * time.Hour

// Hold is a copy of a point that a restore reads. The point's cluster keeps its objects even if the point expires.
type Hold struct {
	Point PointKey
	// Restore is the id of the restore, and At the time of the hold in Unix milliseconds.
	Restore uint64
	At      int64
}

// String returns the key.
func (h Hold) String() string {
	return fmt.Sprintf("%s/holds/%016x_%d_%s", h.Point.Cluster, h.Restore, h.At, h.Point.Name())
}

// parseHold reads what String wrote, and nothing else.
func parseHold(key string) (h Hold, ok bool) {
	cluster, name, _ := strings.Cut(key, "/holds/")
	parts := strings.Split(name, "_")
	if len(parts) != 3 {
		return h, false
	}
	// A part that fails to parse makes the comparison fail.
	h.Restore, _ = strconv.ParseUint(parts[0], 16, 64)
	h.At, _ = strconv.ParseInt(parts[1], 10, 64)
	h.Point, _ = ParsePointKey(cluster + "/points/" + parts[2])
	return h, h.String() == key
}

// ListHolds returns the holds on the points of a cluster.
func ListHolds(ctx context.Context, store objstore.Store, cluster vtop.ClusterID) ([]Hold, error) {
	return listParsed(ctx, store, cluster.String()+"/holds", parseHold)
}

// Expired reports whether the hold has ended.
func (h Hold) Expired(now time.Time) bool { return now.Sub(time.UnixMilli(h.At)) > HoldTime }

// Write stores the hold as a copy of the object from, which is the point or an earlier hold. It succeeds only if that
// still exists afterwards. A sweep lists the holds after its deletions, so it has either kept from or sees this hold.
func (h Hold) Write(ctx context.Context, store objstore.Store, from string) error {
	b, err := getBytes(ctx, store, from)
	if err == nil {
		err = putBytes(ctx, store, h.String(), b)
	}
	if err != nil {
		return err
	}
	if _, err = getBytes(ctx, store, from); err != nil {
		_ = store.Delete(ctx, h.String()) // or it expires
	}
	return err
}

func getBytes(ctx context.Context, store objstore.Store, key string) ([]byte, error) {
	r, err := store.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(io.LimitReader(r, frameHead+maxBody+hashSize))
}

// Read returns the held point. The errors are those of ReadPoint.
func (h Hold) Read(ctx context.Context, store objstore.Store) (*Point, error) {
	return readPointAt(ctx, store, h.String(), h.Point)
}

// ReadHeldPoint is like ReadPoint, but also finds a point that has expired during a restore.
func ReadHeldPoint(ctx context.Context, store objstore.Store, key PointKey) (*Point, error) {
	p, missing := ReadPoint(ctx, store, key)
	if !errors.Is(missing, objstore.ErrNotFound) {
		return p, missing
	}
	holds, err := ListHolds(ctx, store, key.Cluster)
	if err != nil {
		return nil, err
	}
	for _, h := range holds {
		if h.Point != key {
			continue
		}
		if p, err := h.Read(ctx, store); !errors.Is(err, objstore.ErrNotFound) {
			return p, err
		}
	}
	return nil, missing
}
