package restoredrill

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/drill"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
	"github.com/vtop-log/vtop/internal/plain"
	"github.com/vtop-log/vtop/storage/producers"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// maxBreaches is the number of breaches that the report lists for each check.
	maxBreaches = 10
	// scrubRate is more bytes per second than a disk reads: the scratch cluster has no clients to spare.
	scrubRate = 1 << 36
)

// comparison compares a restored cluster with its point.
type comparison struct {
	point *archive.Point
	store objstore.Store
	admin *adminapi.Client
	// began is before the restore began.
	began time.Time
	// hasKey is set if the scratch cluster has a key for the users' credentials.
	hasKey bool

	roots, ranges, groups, access drill.Check
	inStore                       int64
	// hashed has the scrub of the restored cluster.
	hashed map[segmentID]adminapi.ScrubVerdict
	// offsets has the point's committed offsets, by group and range.
	offsets map[string]map[string]fsm.RestoredOffset
}

type segmentID struct {
	inRange string
	base    int64
}

// note counts one item of a check, and describes it unless it is ok.
func note(c *drill.Check, ok bool, format string, args ...any) {
	if c.Looked++; ok {
		return
	}
	if c.Count, c.Held = c.Count+1, false; c.Count <= maxBreaches {
		c.Breaches = append(c.Breaches, fmt.Sprintf(format, args...))
	}
}

func newCheck(name, of, promise string) drill.Check {
	return drill.Check{Name: name, Of: of, Promise: promise, Held: true, Breaches: []string{}}
}

// run returns the checks, and the number of segments that it has verified in the store.
func (c *comparison) run(ctx context.Context, plan *adminapi.RestorePlan) ([]drill.Check, int64, error) {
	c.roots = newCheck("R1", "segments", "the bytes of every segment have the root hash that the point lists")
	c.ranges = newCheck("R2", "ranges", "every range serves, with the offsets and the settings of the point")
	c.groups = newCheck("R3", "offsets", "every group has exactly the committed offsets of the point")
	c.access = newCheck("R4", "entries", "the users, the ACLs, their mode and the quotas are those of the point")
	c.hashed, c.offsets = map[segmentID]adminapi.ScrubVerdict{}, map[string]map[string]fsm.RestoredOffset{}
	if _, err := adminapi.ScrubRanges.Call(ctx, c.admin, adminapi.ScrubRequest{Range: adminapi.AllRanges,
		MaxRate: scrubRate}, func(v adminapi.ScrubVerdict) error {
		c.hashed[segmentID{v.Range, v.Base}] = v
		return nil
	}); err != nil {
		return nil, 0, err
	}
	for i, t := range c.point.Contents {
		got, err := call(ctx, c.admin, adminapi.GetTopic, adminapi.TopicRequest{Topic: plan.Topics[i].Name})
		if err == nil {
			err = c.compareTopic(ctx, t, got)
		}
		if err != nil {
			return nil, 0, err
		}
	}
	restored := map[string][]adminapi.GroupOffset{}
	for id := range c.offsets {
		g, err := call(ctx, c.admin, adminapi.GetGroup, adminapi.GroupRequest{ID: id})
		if err != nil {
			return nil, 0, err
		}
		restored[id] = g.CommittedDetail
	}
	c.compareOffsets(restored)
	got, err := askAccess(ctx, c.admin)
	if err != nil {
		return nil, 0, err
	}
	c.compareAccess(accessOf(c.point, c.hasKey), got)
	return []drill.Check{c.roots, c.ranges, c.groups, c.access}, c.inStore, nil
}

func (c *comparison) compareTopic(ctx context.Context, t archive.Topic, got *adminapi.TopicDetail) error {
	if len(got.Leases) != len(t.Ranges) {
		note(&c.ranges, false, "%s has %d ranges, want %d", got.Name, len(got.Leases), len(t.Ranges))
		return nil
	}
	config := topicconfig.Parse(t.Config)
	for i, lease := range got.Leases {
		r, name := &t.Ranges[i], display.RangeName(got.Name, lease.Range)
		id := vtop.Range{Topic: t.ID, Index: int32(i)}
		segments, err := c.segmentsOf(ctx, id, r)
		if err != nil {
			return err
		}
		start, err := c.compareTier(ctx, id, r, name, lease.LogStart, config)
		if err != nil {
			return err
		}
		end := int64(r.LogStart)
		for j, s := range segments {
			expired := int64(s.End) <= lease.LogStart && c.mayHaveExpired(config, s)
			if end = int64(s.End); expired {
				start = end
			}
			if !c.compareRoot(name, s, expired || config.Compact) && j < len(r.Objects) {
				if err := c.noteObject(ctx, id, r.Objects[j], name); err != nil {
					return err
				}
			}
		}
		note(&c.ranges, lease.LogStart == start && lease.HighWatermark == end && maps.Equal(got.Config, t.Config),
			"%s is %s with the offsets %d to %d and the settings %v, want %d to %d and %v", name, lease.State, lease.LogStart,
			lease.HighWatermark, got.Config, start, end, t.Config)
		for _, o := range r.Offsets {
			if c.offsets[o.Group] == nil {
				c.offsets[o.Group] = map[string]fsm.RestoredOffset{}
			}
			c.offsets[o.Group][name] = o
		}
	}
	return nil
}

// compareTier verifies the tiered segments of a range in the store. It returns the log start that the range must have
// unless retention has deleted local segments too. found is the one that it has.
func (c *comparison) compareTier(ctx context.Context, id vtop.Range, r *archive.Range, name string, found int64,
	config topicconfig.Config) (start int64, _ error) {
	start = int64(r.Start())
	for i, s := range r.Tier {
		if expired := int64(s.End) <= found && c.mayHaveExpired(config, s.RestoredSegment); expired && i+1 < len(r.Tier) {
			start = int64(s.End)
		} else if expired {
			start = int64(r.LogStart)
		}
		if err := c.noteObject(ctx, id, archive.ObjectOf(s), name); err != nil {
			return 0, err
		}
	}
	return start, nil
}

// noteObject counts an object that is verified in the store. An error means that the store has failed.
func (c *comparison) noteObject(ctx context.Context, id vtop.Range, o archive.Object, name string) error {
	err := c.verifyObject(ctx, id, o)
	if err != nil && !archive.Lost(err) {
		return err
	}
	note(&c.roots, err == nil, "%s: %v", name, err)
	c.inStore++
	return nil
}

// segmentsOf returns the segments that a restore must produce. The last one ends the open transactions.
func (c *comparison) segmentsOf(ctx context.Context, id vtop.Range, r *archive.Range) ([]fsm.RestoredSegment, error) {
	if len(r.Objects) == 0 {
		return nil, nil
	}
	last := r.Objects[len(r.Objects)-1]
	header, err := archive.ReadHeader(ctx, c.store, last.Key(c.point.Cluster, id), last)
	if err != nil {
		return nil, err
	}
	// An ending forgets all producers, so it is the same with any limits that hold them.
	ending, err := r.Ending(header.Manifest, c.point.At, producers.Limits{Max: math.MaxInt32, Expiry: math.MaxInt64})
	if err != nil {
		return nil, err
	}
	return ending.Apply(r.Restored().Segments, c.point.At), nil
}

// mayHaveExpired reports whether the scratch cluster's retention may have deleted a segment since the restore.
func (c *comparison) mayHaveExpired(config topicconfig.Config, s fsm.RestoredSegment) bool {
	age := time.Duration(c.point.At-s.SealedAt)*time.Millisecond + time.Since(c.began)
	return config.RetentionBytes >= 0 || config.RetentionTime >= 0 && age >= config.RetentionTime
}

// compareRoot checks the hash of a restored segment. It returns false, and checks nothing, if the segment may be gone
// and is: the scratch cluster deletes and compacts like any other.
func (c *comparison) compareRoot(name string, s fsm.RestoredSegment, mayBeGone bool) (compared bool) {
	v, want := c.hashed[segmentID{name, int64(s.Base)}], fmt.Sprintf("%x", s.Root)
	if mayBeGone && v.Found != want && v.Verdict != adminapi.ScrubBad {
		return false
	}
	note(&c.roots, v.Found == want && v.Verdict == adminapi.ScrubOK, "%s: the segment at offset %d has the root %q, "+
		"want %s. %s", name, s.Base, v.Found, want, v.Reason)
	return true
}

// verifyObject checks every byte of an object against the root in the point.
func (c *comparison) verifyObject(ctx context.Context, id vtop.Range, o archive.Object) error {
	r, err := archive.OpenObject(ctx, c.store, o.Key(c.point.Cluster, id), o)
	if err != nil {
		return err
	}
	defer r.Close()
	return r.Chunks(r.Manifest.VerifyChunk)
}

func (c *comparison) compareOffsets(restored map[string][]adminapi.GroupOffset) {
	for _, id := range slices.Sorted(maps.Keys(c.offsets)) {
		missing := maps.Clone(c.offsets[id])
		for _, got := range restored[id] {
			name := display.RangeName(got.Topic, got.Range)
			want, listed := missing[name]
			delete(missing, name)
			note(&c.groups, listed && got.Offset == int64(want.Offset) && got.LeaderEpoch == int32(want.LeaderEpoch) &&
				got.Metadata == plain.Valid(want.Metadata), "group %q has offset %d of %s with epoch %d and metadata %q, "+
				"want %d, %d and %q", id, got.Offset, name, got.LeaderEpoch, got.Metadata, want.Offset, want.LeaderEpoch,
				want.Metadata)
		}
		for _, name := range slices.Sorted(maps.Keys(missing)) {
			note(&c.groups, false, "group %q has no offset of %s, want %d", id, name, missing[name].Offset)
		}
	}
}
