package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/zeebo/blake3"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Encode returns the object of a point.
func (p *Point) Encode() ([]byte, error) {
	body, err := Marshal(p)
	if err = cmp.Or(err, p.check()); err != nil {
		return nil, fmt.Errorf("encode the point: %w", err)
	}
	if len(body) > maxBody {
		return nil, fmt.Errorf("the point has %d bytes, at most %d: use fewer and larger segments", len(body), maxBody)
	}
	summary := &Summary{Cluster: p.Cluster, Point: p.Point, Names: map[string]vtop.TopicID{}}
	for _, t := range p.Contents {
		summary.Names[t.Name] = t.ID
	}
	head, err := Marshal(summary)
	version := uint32(firstVersion)
	for range p.Tiered() {
		version = tieredVersion
		break
	}
	if len(p.Outlived) > 0 {
		version = outlivedVersion
	}
	for _, t := range p.Contents {
		if t.Source != nil {
			version = importVersion
		}
	}
	if p.hasPacks() {
		version = packedVersion
	}
	if version = max(version, p.shareVersion(), p.gapVersion()); version >= packedVersion {
		body = compress(body)
	}
	return appendFrame(appendFrame(nil, summaryMagic, firstVersion, head), pointMagic, version, body), err
}

// WriteAndCompare stores an object, and reads it back.
func WriteAndCompare(ctx context.Context, store objstore.Store, key string, object []byte) error {
	if err := objstore.PutBytes(ctx, store, key, object); err != nil {
		return err
	}
	body, err := store.Get(ctx, key, 0, int64(len(object)))
	if err != nil {
		return err
	}
	defer body.Close()
	read := blake3.New()
	if _, err := io.Copy(read, body); err != nil {
		return fmt.Errorf("%w (read %s)", err, key)
	}
	if [hashSize]byte(read.Sum(nil)) != blake3.Sum256(object) {
		return fmt.Errorf("the store returns other bytes than were written to %s", key)
	}
	return nil
}

// ReadPoint reads and verifies a point, without its purged topics.
//
// Errors: objstore.ErrNotFound, vtop.ErrDamaged, feature.ErrNewer, the store's.
func ReadPoint(ctx context.Context, store objstore.Store, key PointKey) (*Point, error) {
	p, err := ReadUnpurged(ctx, store, key)
	if err != nil {
		return nil, err
	}
	return p, p.dropPurged(ctx, store)
}

// At most pointsAhead points are read at a time, with about objectsAhead objects together.
const pointsAhead, objectsAhead = 16, 200_000

// EachPoint calls take with the results of ReadPoint, in the order of the keys, until take returns an error. It reads
// several points at a time, unless they are large.
func EachPoint(ctx context.Context, store objstore.Store, keys []PointKey,
	take func(PointKey, *Point, error) error) error {
	for n := 1; len(keys) > 0; {
		some, largest := keys[:min(n, len(keys))], 1
		points, errs := make([]*Point, len(some)), make([]error, len(some))
		parallel.For(len(some), len(some), func(i int) { points[i], errs[i] = ReadPoint(ctx, store, some[i]) })
		for i, key := range some {
			if errs[i] == nil {
				largest = max(largest, points[i].Weight())
			}
			if err := take(key, points[i], errs[i]); err != nil {
				return err
			}
		}
		keys, n = keys[len(some):], max(min(2*n, pointsAhead, objectsAhead/largest), 1)
	}
	return nil
}

// Weight counts the ranges and the objects of a point.
func (p *Point) Weight() (n int) {
	for _, r := range p.Ranges() {
		n += 1 + len(r.Objects) + len(r.Tier)
	}
	return n
}

// ReadUnpurged is ReadPoint with the purged topics, whose objects may be gone.
func ReadUnpurged(ctx context.Context, store objstore.Store, key PointKey) (*Point, error) {
	return readAt(ctx, store, key, decodePoint)
}

func readAt[T interface{ Key() PointKey }](ctx context.Context, store objstore.Store, key PointKey,
	decode func(io.Reader) (T, error)) (none T, _ error) {
	r, err := store.Get(ctx, key.String(), 0, objstore.All)
	if err != nil {
		return none, err
	}
	defer r.Close()
	found, err := decode(r)
	if err == nil && found.Key() != key {
		err = fmt.Errorf("%w: it contains the point %s", vtop.ErrDamaged, found.Key())
	}
	if err != nil {
		return none, fmt.Errorf("point %s: %w", key, err)
	}
	return found, nil
}

func decodeSummary(r io.Reader) (*Summary, error) { return decodeFrame[Summary](r, summaryMagic) }

func decodePoint(r io.Reader) (*Point, error) {
	if _, err := readFrame(r, summaryMagic); err != nil {
		return nil, err
	}
	p, err := decodeFrame[Point](r, pointMagic)
	if err != nil {
		return nil, err
	}
	if err := p.check(); err != nil {
		return nil, fmt.Errorf("%w: %w", vtop.ErrDamaged, err)
	}
	return p, nil
}

// Lost reports whether an error means that an object is missing or damaged, so that trying again does not help.
func Lost(err error) bool {
	return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, vtop.ErrDamaged)
}

// ReadSummaries reads the summaries of points, in their order. It leaves out those that have expired meanwhile. After
// an error, it still returns the others.
func ReadSummaries(ctx context.Context, store objstore.Store, keys []PointKey) ([]*Summary, error) {
	found, errs := make([]*Summary, len(keys)), make([]error, len(keys))
	parallel.For(len(keys), downloads, func(i int) {
		if found[i], errs[i] = readAt(ctx, store, keys[i], decodeSummary); errors.Is(errs[i], objstore.ErrNotFound) {
			errs[i] = nil
		}
	})
	return slices.DeleteFunc(found, func(s *Summary) bool { return s == nil }), cmp.Or(errs...)
}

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
