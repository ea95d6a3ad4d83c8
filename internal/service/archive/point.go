package archive

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/internal/base/share"
)

// Summary is the first frame of a point. It is small, so that all points of a store can be listed quickly.
type Summary struct {
	Cluster   vtop.ClusterID `cbor:"1,keyasint,omitempty"`
	fsm.Point `cbor:"2,keyasint,omitempty"`
	// Names has the id of each topic, also of a purged one.
	Names map[string]vtop.TopicID `cbor:"3,keyasint,omitempty"`
}

// Point is one backup of a cluster: its metadata at one Raft index, and the objects that have its records.
type Point struct {
	Cluster   vtop.ClusterID `cbor:"1,keyasint,omitempty"`
	fsm.Point `cbor:"2,keyasint,omitempty"`
	// Level is the cluster's feature level, which its segments and settings may need.
	Level          fsm.Level `cbor:"3,keyasint,omitempty"`
	NextProducerID int64     `cbor:"4,keyasint,omitempty"`
	// Contents are the topics, in order of their names.
	Contents     []Topic                      `cbor:"5,keyasint,omitempty"`
	Defaults     map[string]string            `cbor:"6,keyasint,omitempty"`
	GroupConfigs map[string]map[string]string `cbor:"7,keyasint,omitempty"`
	Quotas       []fsm.ClientQuota            `cbor:"8,keyasint,omitempty"`
	ACLs         []acl.Entry                  `cbor:"9,keyasint,omitempty"`
	ACLMode      acl.Mode                     `cbor:"10,keyasint,omitempty"`
	// Users names all users. Credentials is empty unless the cluster had a key to encrypt them with.
	Users       []string `cbor:"11,keyasint,omitempty"`
	Credentials []byte   `cbor:"12,keyasint,omitempty"`
	// Outlived are purges that don't apply to the point, although its index is not above theirs.
	Outlived []Purge `cbor:"13,keyasint,omitempty"`
}

// Topic is one topic of a point.
type Topic struct {
	ID     vtop.TopicID      `cbor:"1,keyasint,omitempty"`
	Name   string            `cbor:"2,keyasint,omitempty"`
	Config map[string]string `cbor:"3,keyasint,omitempty"`
	Factor int32             `cbor:"4,keyasint,omitempty"`
	Ranges []Range           `cbor:"5,keyasint,omitempty"`
	// Source is set for an imported topic.
	Source *fsm.TopicSource `cbor:"6,keyasint,omitempty"`
}

// Range is one range of a point.
type Range struct {
	// LogStart is that of the replicas. Clients see Start.
	LogStart vtop.Offset     `cbor:"1,keyasint,omitempty"`
	Epochs   vtop.EpochTable `cbor:"2,keyasint,omitempty"`
	// Objects are contiguous, and the first contains LogStart: sealed segments, then slices. An empty range has none.
	Objects  []Object               `cbor:"3,keyasint,omitempty"`
	Progress fsm.CompactionProgress `cbor:"4,keyasint,omitempty"`
	// Due are the decisions whose markers the objects may lack. Any other transaction without a marker is aborted.
	Due     []fsm.DueMarker `cbor:"5,keyasint,omitempty"`
	Offsets []GroupOffset   `cbor:"6,keyasint,omitempty"`
	// Stale says why the range is as in an earlier point; empty if it is up to date.
	Stale string `cbor:"7,keyasint,omitempty"`
	// Tier has the segments below LogStart that only the store has. The first ends above TierStart.
	TierStart vtop.Offset         `cbor:"8,keyasint,omitempty"`
	Tier      []fsm.StoredSegment `cbor:"9,keyasint,omitempty"`
	// Copy is at least as new as the records.
	Copy fsm.RangeCopy `cbor:"10,keyasint,omitempty,omitzero"`
	// Shares may reach above End. The first epoch after a restore cuts them.
	Shares []Share `cbor:"11,keyasint,omitempty"`
	// CutOver is set for a range that was imported. It may reach above End.
	CutOver fsm.RangeCutOver `cbor:"12,keyasint,omitempty,omitzero"`
	// Gaps may reach above End too.
	Gaps gap.List `cbor:"13,keyasint,omitempty"`
}

// Share is the progress of one share group in a range.
type Share struct {
	Group          string `cbor:"1,keyasint,omitempty"`
	share.Progress `cbor:"2,keyasint,omitempty"`
}

// GroupOffset is what one group has committed for a range. The fields are those of fsm.GroupOffset.
type GroupOffset struct {
	Group       string      `cbor:"1,keyasint,omitempty"`
	Offset      vtop.Offset `cbor:"2,keyasint,omitempty"`
	LeaderEpoch vtop.Epoch  `cbor:"3,keyasint,omitempty"`
	Metadata    string      `cbor:"4,keyasint,omitempty"`
	CommittedAt int64       `cbor:"5,keyasint,omitempty"`
}

// Object refers to one uploaded segment. The first six fields are those of fsm.Segment.
type Object struct {
	Base       vtop.Offset `cbor:"1,keyasint,omitempty"`
	End        vtop.Offset `cbor:"2,keyasint,omitempty"`
	Bytes      int64       `cbor:"3,keyasint,omitempty"`
	Root       [32]byte    `cbor:"4,keyasint,omitempty"`
	SealedAt   int64       `cbor:"5,keyasint,omitempty"`
	Generation uint32      `cbor:"6,keyasint,omitempty"`
	// SliceEpoch is set for a slice, which is a part of a segment that was not sealed yet: the epoch of its last record.
	SliceEpoch vtop.Epoch `cbor:"7,keyasint,omitempty"`
	// These complete the key. Size is the length of the object, including its header.
	Index uint64 `cbor:"8,keyasint,omitempty"`
	Nonce uint64 `cbor:"9,keyasint,omitempty"`
	Size  int64  `cbor:"10,keyasint,omitempty"`
	// PackSize is set for a slice that is a part of a pack: the Size bytes from At on. Index and Nonce are the pack's.
	PackSize int64 `cbor:"11,keyasint,omitempty"`
	At       int64 `cbor:"12,keyasint,omitempty"`
}

// IsPacked reports whether the object is a slice that shares its key with others.
func (o Object) IsPacked() bool { return o.PackSize != 0 }

// StoredSize returns the size that the store lists for the object's key.
func (o Object) StoredSize() int64 { return cmp.Or(o.PackSize, o.Size) }

// IsSlice reports whether the object is a slice.
func (o Object) IsSlice() bool { return o.SliceEpoch != vtop.NoEpoch }

// Key returns the key of an object of a range.
func (o Object) Key(cluster vtop.ClusterID, r vtop.Range) string {
	return ObjectKey{cluster, r, o.Base, o.Root, o.StoredSize(), o.Index, o.Nonce, o.IsSlice(), o.IsPacked()}.String()
}

// End returns the offset after the last record.
func (r *Range) End() vtop.Offset {
	if n := len(r.Objects); n > 0 {
		return r.Objects[n-1].End
	}
	return r.LogStart
}

// Count counts the offsets from from to before end that are in no gap.
func (r *Range) Count(from, end vtop.Offset) int64 { return r.CutOver.OrGaps(r.Gaps).Count(from, end) }

// Key returns the point's key.
func (p *Point) Key() PointKey { return KeyOf(p.Cluster, p.Point) }

// Key returns the key of the summary's point.
func (s *Summary) Key() PointKey { return KeyOf(s.Cluster, s.Point) }

// Ranges iterates over all ranges.
func (p *Point) Ranges() iter.Seq2[vtop.Range, *Range] {
	return func(yield func(vtop.Range, *Range) bool) {
		for _, t := range p.Contents {
			for i := range t.Ranges {
				if !yield(vtop.Range{Topic: t.ID, Index: int32(i)}, &t.Ranges[i]) {
					return
				}
			}
		}
	}
}

// Objects iterates over the objects that a restore copies to the disks, with their keys. Tiered has the others.
// The key of a pack comes once for each of its slices.
func (p *Point) Objects() iter.Seq2[string, Object] {
	return func(yield func(string, Object) bool) {
		for id, r := range p.Ranges() {
			for _, o := range r.Objects {
				if !yield(o.Key(p.Cluster, id), o) {
					return
				}
			}
		}
	}
}

// check returns an error unless the objects of each range continue one another from its log start.
func (p *Point) check() error {
	for id, r := range p.Ranges() {
		if err := cmp.Or(r.checkTier(), r.Gaps.Check()); err != nil {
			return fmt.Errorf("range %s: %w", id, err)
		}
		for _, s := range r.Shares {
			if err := s.Check(); err != nil {
				return fmt.Errorf("range %s, group %q: %w", id, s.Group, err)
			}
		}
		next := r.LogStart
		for i, o := range r.Objects {
			if o.Base > next || i > 0 && o.Base < next || o.End <= next || o.Bytes <= 0 || o.Size <= o.Bytes {
				return fmt.Errorf("range %s continues at offset %d with [%d, %d), which has %d of %d bytes", id, next, o.Base,
					o.End, o.Bytes, o.Size)
			}
			if (o.IsPacked() || o.At != 0) && (!o.IsSlice() || o.At < 0 || o.PackSize < o.Size || o.At > o.PackSize-o.Size) {
				return fmt.Errorf("range %s has %d bytes at position %d of a pack with %d", id, o.Size, o.At, o.PackSize)
			}
			next = o.End
		}
	}
	return nil
}

// shareVersion returns the version that the progress of share groups needs, or 0.
func (p *Point) shareVersion() (version uint32) {
	for _, r := range p.Ranges() {
		for _, s := range r.Shares {
			if version = shareVersion; s.Letters() > 0 {
				return letterVersion
			}
		}
	}
	return version
}

// gapVersion returns the version that cut-overs and gaps need, or 0.
func (p *Point) gapVersion() (version uint32) {
	for _, r := range p.Ranges() {
		if len(r.Gaps) > 0 {
			return gapsVersion
		}
		if r.CutOver != (fsm.RangeCutOver{}) {
			version = cutOverVersion
		}
	}
	return version
}

// Complete reports whether no range of the topic is stale.
func (t *Topic) Complete() bool {
	return !slices.ContainsFunc(t.Ranges, func(r Range) bool { return r.Stale != "" })
}
