package fsm

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/vtop-log/vtop"
)

// RestoreTopic creates one topic of the running restore, with its catalogue and its committed offsets.
//
//	op            49, since level 3
//	proposed by   the Raft leader, once every node of the restore has its segments on disk
//	precondition  the restore is in the step RestoreCreating; those of CreateTopic
//	effect        creates the topic where the restore has placed it. All records are committed, and count as
//	              acknowledged by every voter, so a voter without them is lost (I10). New epochs skip far ahead of
//	              another cluster's. Groups that don't exist are created without members
//	refused       CodeStaleStep; CodeConflict; CodeLimit; the codes of CreateTopic
//	a repeat      changes nothing, and succeeds during that step
type RestoreTopic struct {
	Restore uint64            `cbor:"1,keyasint,omitempty"`
	ID      vtop.TopicID      `cbor:"2,keyasint,omitempty"`
	Config  map[string]string `cbor:"3,keyasint,omitempty"`
	Factor  int32             `cbor:"4,keyasint,omitempty"`
	Ranges  []RestoredRange   `cbor:"5,keyasint,omitempty"`
	// At is the time from which the offsets expire, in Unix milliseconds.
	At int64 `cbor:"6,keyasint,omitempty"`
}

// RestoredRange is the initial state of one range.
type RestoredRange struct {
	LogStart vtop.Offset     `cbor:"1,keyasint,omitempty"`
	Epochs   vtop.EpochTable `cbor:"2,keyasint,omitempty"`
	// Segments are contiguous. Without any, the log ends at LogStart.
	Segments []RestoredSegment  `cbor:"3,keyasint,omitempty"`
	Progress CompactionProgress `cbor:"4,keyasint,omitempty"`
	Offsets  []RestoredOffset   `cbor:"5,keyasint,omitempty"`
	// Tier has the segments below LogStart, from TierStart on. They get the command's Raft index.
	TierStart vtop.Offset     `cbor:"6,keyasint,omitempty"`
	Tier      []StoredSegment `cbor:"7,keyasint,omitempty"`
}

// RestoredSegment is a Segment without its range and its epoch.
type RestoredSegment struct {
	Base       vtop.Offset `cbor:"1,keyasint,omitempty"`
	End        vtop.Offset `cbor:"2,keyasint,omitempty"`
	Bytes      int64       `cbor:"3,keyasint,omitempty"`
	Root       [32]byte    `cbor:"4,keyasint,omitempty"`
	Generation uint32      `cbor:"5,keyasint,omitempty"`
	SealedAt   int64       `cbor:"6,keyasint,omitempty"`
}

// RestoredOffset is the committed offset of one group.
type RestoredOffset struct {
	Group       string      `cbor:"1,keyasint,omitempty"`
	Offset      vtop.Offset `cbor:"2,keyasint,omitempty"`
	LeaderEpoch vtop.Epoch  `cbor:"3,keyasint,omitempty"`
	Metadata    string      `cbor:"4,keyasint,omitempty"`
}

func (c *RestoreTopic) check(s *shape) {
	s.uuid("topic id", c.ID)
	s.config(c.Config)
	s.must(c.Factor >= 0 && c.Factor <= MaxReplicas, "invalid replication factor %d", c.Factor)
	for i := range c.Ranges {
		c.Ranges[i].check(s)
	}
}

func (r *RestoredRange) check(s *shape) {
	s.offset("log start", r.LogStart)
	s.offset("start of the tier", r.TierStart)
	s.tier(r.Tier, r.TierStart, r.LogStart)
	s.valid(checkEpochs(&Range{Epochs: r.Epochs, LogStart: r.LogStart, LastEpoch: math.MaxInt32 - 2*skippedEpochs,
		Tier: Tier{Start: r.TierStart, Segments: int32(len(r.Tier))}}))
	s.must(len(r.Segments)+len(r.Tier) == 0 || len(r.Epochs) > 0, "a range with records has no epochs")
	s.atMost("marks", len(r.Progress.Marks), MaxCompactionMarks)
	for i, seg := range r.Segments {
		follows := i == 0 && seg.Base <= r.LogStart || i > 0 && seg.Base == r.Segments[i-1].End
		s.must(follows && seg.Base >= 0 && seg.End > max(seg.Base, r.LogStart) && seg.Bytes > 0,
			"segment [%d, %d) is empty or out of order", seg.Base, seg.End)
	}
	groups := map[string]struct{}{}
	for _, o := range r.Offsets {
		s.must(o.Group != "" && addNew(groups, o.Group), "group %q is empty or listed twice", o.Group)
		s.atMost("length of group id", len(o.Group), MaxGroupName)
		s.must(o.LeaderEpoch >= vtop.NoEpoch, "leader epoch %d is negative", o.LeaderEpoch)
		s.atMost("length of offset metadata", len(o.Metadata), MaxOffsetMetadata)
	}
}

func (c *RestoreTopic) apply(d *draft) Outcome {
	r, refusal := d.runningRestore(c.Restore)
	if refusal != nil {
		return Outcome{Refusal: refusal}
	}
	i := slices.IndexFunc(r.Topics, func(t RestoredTopic) bool { return t.ID == c.ID })
	if r.Step != RestoreCreating || i < 0 || len(r.Topics[i].Ranges) != len(c.Ranges) {
		return Outcome{Refusal: refusef(CodeConflict, "the restore does not expect topic %s now", c.ID)}
	}
	if _, exists := d.s.Topic(c.ID); exists {
		return Outcome{}
	}
	items, tiered := c.groupItems(d.s), 0
	for _, rg := range c.Ranges {
		tiered += len(rg.Tier)
	}
	if refusal := cmp.Or(d.s.takesOffsets(items), d.s.takesTiered(c.ID, tiered)); refusal != nil {
		return Outcome{Refusal: refusal}
	}
	create := CreateTopic{ID: c.ID, Name: r.Topics[i].Name, Config: c.Config, Ranges: r.Topics[i].Ranges,
		Factor: c.Factor, At: c.At}
	if out := create.apply(d); out.Refusal != nil {
		return out
	}
	skip := vtop.Epoch(skippedEpochs)
	if strings.HasPrefix(r.Key, d.s.cluster.ID.String()) {
		skip = 0 // new topics begin above the epochs of deleted ones
	}
	for index := range c.Ranges {
		c.Ranges[index].fill(d, vtop.Range{Topic: c.ID, Index: int32(index)}, skip)
	}
	for _, item := range items {
		d.updateGroup(item, c.At) // takesOffsets has checked the limits
	}
	if tiered > 0 {
		r.Topics = slices.Clone(r.Topics)
		r.Topics[i].Tiered = d.index
		d.putRestore(r)
	}
	return Outcome{}
}

// fill gives a range that was just created its records.
func (r *RestoredRange) fill(d *draft, id vtop.Range, skip vtop.Epoch) {
	created, _ := d.s.Range(id)
	rg, end := created.clone(), r.LogStart
	last, _ := r.Epochs.Last()
	for _, seg := range r.Tier {
		rg.Tier.Start, seg.Index = r.TierStart, d.index
		d.addTiered(rg, seg)
	}
	var sealedAt int64
	for _, seg := range r.Segments {
		end, sealedAt = seg.End, max(sealedAt, seg.SealedAt)
		d.s.segments.Set(&Segment{Range: id, Base: seg.Base, End: end, Bytes: seg.Bytes, Root: seg.Root,
			Generation: seg.Generation, Epoch: last.Epoch, SealedAt: sealedAt})
		if rg.CatalogueEnd = end; seg.Generation > 0 {
			rg.Compaction.End = end
		}
	}
	rg.Epochs, rg.LastEpoch = r.Epochs, max(rg.LastEpoch, last.Epoch+skip)
	rg.LogStart, rg.Floor, rg.LogEnd, rg.Compaction.Progress = r.LogStart, end, end, r.Progress
	for _, rep := range rg.Replicas {
		rg.noteAcked(ReplicaEnd{rep.ID, end})
	}
	d.putRange(rg)
}

// groupItems returns the offsets as one item for each group, in order.
func (c *RestoreTopic) groupItems(s *State) (items []*GroupItem) {
	byGroup := map[string][]GroupOffset{}
	for index, r := range c.Ranges {
		for _, o := range r.Offsets {
			byGroup[o.Group] = append(byGroup[o.Group], GroupOffset{Range: vtop.Range{Topic: c.ID, Index: int32(index)},
				Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata})
		}
	}
	for _, group := range slices.Sorted(maps.Keys(byGroup)) {
		item := &GroupItem{Group: group, PutOffsets: byGroup[group]}
		if _, exists := s.Group(group); !exists {
			item.Header = &GroupHeader{Kind: GroupClassic}
		}
		items = append(items, item)
	}
	return items
}

// takesOffsets refuses new offsets if they would exceed a limit together (I13).
func (s *State) takesOffsets(items []*GroupItem) *Refusal {
	groups, bytes := s.GroupCount(), s.groups.bytes
	for _, item := range items {
		if item.Header != nil {
			groups, bytes = groups+1, bytes+item.Header.bytes(item.Group)
		}
		for i := range item.PutOffsets {
			bytes += item.PutOffsets[i].bytes()
		}
	}
	if groups > MaxGroups || bytes > MaxGroupState {
		return refusef(CodeLimit, "%d groups would take %d bytes, at most %d and %d: delete unused groups", groups, bytes,
			MaxGroups, MaxGroupState)
	}
	return nil
}
