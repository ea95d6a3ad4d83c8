package fsm

import (
	"cmp"
	"math"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// FinishRestore creates everything that a restore brings, in one entry. So no client sees a topic without the offsets
// of its groups, without its ACLs, or without the other topics of a transaction.
//
//	op            52, since level 7
//	proposed by   the Raft leader, once all replicas are on their disks, except those of the nodes Absent
//	precondition  the restore is running, and has this many parts of Load; a majority of each range is on nodes that are
//	              neither absent nor gone. If tiered segments borrow from the cluster's own folder, the point is kept
//	effect        creates the topics with their tiers, catalogues, epoch tables, due markers, offsets and progress. Adds
//	              those settings, users and quotas that don't exist by now, and all ACLs. A whole cluster gets the
//	              point's ACL mode, but keeps a stricter one if it has ACLs by now, or is below level 19. The time from
//	              the point until At counts for no retention. Topics with Gap get one
//	refused       CodeConflict for other parts; CodeNoMajority; CodeInvalid if the parts contradict one another;
//	              CodeLimit
//	a repeat      changes nothing and succeeds
type FinishRestore struct {
	ID    uint64 `cbor:"1,keyasint,omitempty"`
	Load  uint64 `cbor:"2,keyasint,omitempty"`
	Parts int    `cbor:"3,keyasint,omitempty"`
	// Absent lists nodes that may lack records. They catch up as after an outage.
	Absent []vtop.NodeName `cbor:"4,keyasint,omitempty"`
	// At is the time from which retention and the expiry of offsets continue, in Unix milliseconds.
	At int64 `cbor:"5,keyasint,omitempty"`
}

func (c *FinishRestore) check(s *shape) { s.atMost("absent nodes", len(c.Absent), MaxNodes) }

func (c *FinishRestore) apply(d *draft) Outcome {
	if old := d.s.restore; old != nil && old.ID == c.ID && old.Ended != 0 && old.Failure == "" {
		return Outcome{}
	}
	job, refusal := d.runningRestore(c.ID)
	if refusal != nil {
		return Outcome{Refusal: refusal}
	}
	if job.Load != c.Load || len(d.s.parts) != c.Parts {
		return Outcome{Refusal: refusef(CodeConflict, "another node has loaded parts of the restore")}
	}
	before := d.s
	d.s = before.fork()
	r := &restoring{draft: d, FinishRestore: c, job: job, created: map[vtop.Range]*Range{}}
	if refusal := r.run(); refusal != nil {
		d.s = before
		return Outcome{Refusal: refusal}
	}
	job.Topics, job.Copied = slices.Clone(job.Topics), job.Bytes
	for i := range job.Topics {
		job.Topics[i].Ranges = nil
	}
	d.endRestore(job, c.At)
	return Outcome{}
}

// restoring is one run of FinishRestore. After a refusal, its state must be discarded.
type restoring struct {
	*draft
	*FinishRestore
	job *Restore
	// created has the new ranges, which are not published yet.
	created map[vtop.Range]*Range
	// owners has the transactional ids by their producer ids.
	owners map[int64]*Transaction
}

func (r *restoring) run() *Refusal {
	r.owners = map[int64]*Transaction{}
	for t := range r.s.Transactions() {
		r.owners[t.Producer.ID] = t
	}
	if r.job.Cluster && r.s.access.acls.Len() == 0 && feature.Enabled(feature.InitialACLMode, r.s.cluster.Level) {
		r.changeAccess().mode = acl.Off // addSettings raises it to the point's
	}
	loaded := map[vtop.TopicID]RestoredTopic{}
	for _, part := range r.s.parts {
		for _, t := range part.Topics {
			loaded[t.ID] = t
		}
		if refusal := cmp.Or(r.addSettings(part), firstRefused(part.Ranges, r.addRange)); refusal != nil {
			return refusal
		}
	}
	for _, part := range r.s.parts {
		refusal := cmp.Or(firstRefused(part.Segments, r.addSegment), firstRefused(part.Tiered, r.addTiered))
		if refusal != nil {
			return refusal
		}
	}
	refusal := firstRefused(r.job.Topics, func(t RestoreTopic) *Refusal { return r.addTopic(t, loaded[t.ID]) })
	return cmp.Or(refusal, firstRefused(r.s.parts, func(part *RestorePart) *Refusal {
		return cmp.Or(firstRefused(part.Markers, r.addMarker), firstRefused(part.Offsets, r.addOffset),
			firstRefused(part.Shares, r.addShare))
	}), r.checkTotals())
}

// firstRefused applies items until one is refused.
func firstRefused[T any](items []T, apply func(T) *Refusal) *Refusal {
	for _, item := range items {
		if refusal := apply(item); refusal != nil {
			return refusal
		}
	}
	return nil
}

// postponed moves a time of the point to the present.
func (r *restoring) postponed(at int64) int64 { return min(at+max(r.At-r.job.Point.At, 0), r.At) }

func (r *restoring) addRange(in RestoredRange) *Refusal {
	last, _ := in.Epochs.Last()
	if !r.job.has(in.ID.Topic) || r.created[in.ID] != nil || last.Epoch > math.MaxInt32-2*skippedEpochs {
		return refusef(CodeInvalid, "range %s is unexpected, or its epoch %d is too high", in.ID, last.Epoch)
	}
	if r.job.Source != r.s.cluster.ID || r.isOfACopy(in.ID, last.Epoch) { // clients may know later epochs of the source
		last.Epoch += skippedEpochs
	}
	rg := &Range{ID: in.ID, ConfigVersion: 1, QuorumPosition: NoOffset, LastEpoch: max(last.Epoch, r.s.firstEpoch),
		LogStart: in.LogStart, CatalogueEnd: in.LogStart, RestoredIndex: r.index, Tier: in.Tier, Copy: in.Copy,
		CutOver: in.CutOver, Gaps: in.Gaps}
	rg.Epochs, rg.RestoredEpoch, rg.Compaction.Progress = in.Epochs.Trim(rg.Start()), rg.LastEpoch, in.Progress
	marks := slices.Clone(in.Progress.Marks)
	for i := range marks {
		marks[i].At = r.postponed(marks[i].At)
	}
	rg.Compaction.Progress.Marks, r.created[in.ID] = marks, rg
	return nil
}

// isOfACopy reports whether this cluster never had the source of a new range, or not up to its last epoch. The point is
// then of a copy of the cluster, or from before a rollback.
func (r *restoring) isOfACopy(id vtop.Range, last vtop.Epoch) bool {
	if !feature.Enabled(feature.CopyEpochs, r.s.cluster.Level) {
		return false
	}
	i, _ := r.job.find(id.Topic)
	from := vtop.Range{Topic: r.job.Topics[i].From, Index: id.Index}
	if source, exists := r.s.Range(from); exists {
		return last > source.LastEpoch
	}
	return !r.s.Deleted(from.Topic) || last > r.s.firstEpoch
}

func (r *restoring) addSegment(seg Segment) *Refusal {
	rg := r.created[seg.Range]
	if rg == nil {
		return refusef(CodeInvalid, "segment %d of unknown range %s", seg.Base, seg.Range)
	}
	previous, follows := r.s.LastSegment(seg.Range)
	if seg.Base > rg.CatalogueEnd || seg.End <= rg.CatalogueEnd || follows && seg.Base != previous.End ||
		len(rg.Epochs) == 0 {
		return refusef(CodeInvalid, "segment [%d, %d) of %s does not follow offset %d, or has no epoch", seg.Base, seg.End,
			seg.Range, rg.CatalogueEnd)
	}
	owner, _ := rg.Epochs.At(seg.End - 1) // the history below the table's first entry is unknown
	if seg.Epoch, seg.SealedAt = max(owner, rg.Epochs[0].Epoch), r.postponed(seg.SealedAt); follows {
		seg.SealedAt = max(seg.SealedAt, previous.SealedAt)
	}
	if rg.CatalogueEnd = seg.End; seg.Generation > 0 {
		rg.Compaction.End = seg.End
	}
	r.s.segments.Set(&seg)
	return nil
}

func (r *restoring) addTiered(seg TieredSegment) *Refusal {
	if r.created[seg.Range] == nil {
		return refusef(CodeInvalid, "tiered segment %d of unknown range %s", seg.Base, seg.Range)
	}
	own := func(l Lender) bool { return l.Store == "" && l.Cluster == r.s.cluster.ID }
	if r.job.Source == r.s.cluster.ID && slices.ContainsFunc(seg.Lenders, own) && !r.s.Backups().Keeps(r.job.Point.ID) {
		return refusef(CodeInvalid, "the cluster does not keep the point, so its tiered segments may be deleted: restore a "+
			"later one. If the store and the cluster disagree, run vtopctl store claim first")
	}
	seg.Index, seg.SealedAt = r.index, r.postponed(seg.SealedAt)
	r.s.tiered.Set(&seg)
	return nil
}

func (r *restoring) addTopic(t RestoreTopic, in RestoredTopic) *Refusal {
	r.putTopic(&Topic{ID: t.ID, Name: t.Name, Config: in.Config, ConfigVersion: 1, Ranges: int32(len(t.Ranges)),
		CreatedAt: r.At, Source: in.Source.detached()})
	r.s.names.Set(t.Name, t.ID)
	for id, replicas := range t.replicas() {
		rg := r.created[id]
		if delete(r.created, id); rg == nil {
			return refusef(CodeInvalid, "the parts of the restore lack range %s", r.s.RangeName(id))
		}
		if err := r.s.checkTier(rg); err != nil {
			return refusef(CodeInvalid, "range %s: %v", r.s.RangeName(id), err)
		}
		rg.Target, rg.Factor = t.Ranges[id.Index], max(t.Factor, int32(len(replicas)))
		if rg.Floor, rg.LogEnd = rg.CatalogueEnd, rg.CatalogueEnd; t.Gap {
			planGap(r.draft, rg, rg.LogEnd, r.At)
		}
		if refusal := r.addReplicas(rg, replicas); refusal != nil {
			return refusal
		}
		r.putRange(rg)
	}
	return nil
}

// addReplicas records which voters have the records, so that one that loses them is not taken for a new one (I10).
func (r *restoring) addReplicas(rg *Range, replicas []vtop.Replica) *Refusal {
	var complete []ReplicaEnd
	for _, rep := range replicas {
		voter := Replica{Replica: rep, Role: Voter}
		if n, _ := r.s.Node(rep.Node); n.State == NodeGone {
			voter.Lost = "the node was removed during the restore"
		} else if !slices.Contains(r.Absent, rep.Node) {
			complete = append(complete, ReplicaEnd{rep.ID, rg.LogEnd})
		}
		rg.Replicas = append(rg.Replicas, voter)
	}
	if len(complete) <= len(replicas)/2 {
		return refusef(CodeNoMajority, "only %d of the %d nodes of %s are left: restore again", len(complete), len(replicas),
			r.s.RangeName(rg.ID))
	}
	rg.noteAcked(complete...)
	return nil
}

func (r *restoring) addMarker(due DueMarker) *Refusal {
	var last DueMarker
	earlier := r.s.DueMarkersOf(due.Range, due.ProducerID)
	if len(earlier) > 0 {
		last = earlier[len(earlier)-1]
	}
	owner := r.owners[due.ProducerID]
	undecided := owner != nil && (due.Epoch > owner.Producer.Epoch || due.Number > owner.Number ||
		due.Number == owner.Number && owner.Open != nil)
	if !r.isNew(due.Range) || due.ProducerID < 1 || due.ProducerID >= r.s.nextProducerID || due.Number <= last.Number ||
		due.Epoch < last.Epoch || undecided {
		return refusef(CodeInvalid, "transaction %d of producer %d in %s contradicts this cluster's: restore into a new "+
			"cluster", due.Number, due.ProducerID, r.s.RangeName(due.Range))
	}
	due.Index = r.index
	r.s.txns.setMarkers(producerMarkers{due.Range, due.ProducerID, append(slices.Clip(earlier), due)})
	return nil
}

func (r *restoring) isNew(id vtop.Range) bool { return r.job.has(id.Topic) && r.s.readable(id) }

func (r *restoring) addOffset(o RestoredOffset) *Refusal {
	if !r.isNew(o.Range) {
		return refusef(CodeInvalid, "offset of group %q for unknown range %s", o.Group, o.Range)
	}
	return r.restoreOffset(o, r.At)
}

func (r *restoring) addShare(p ShareProgress) *Refusal {
	if !r.isNew(p.Range) {
		return refusef(CodeInvalid, "progress of group %q for unknown range %s", p.Group, p.Range)
	}
	return restoreShare(r.draft, p, r.At)
}

// restoreOffset commits an offset for a range that no consumer has seen yet. It creates the group if necessary.
func (d *draft) restoreOffset(o RestoredOffset, at int64) *Refusal {
	item := &GroupItem{Group: o.Group, PutOffsets: []GroupOffset{o.GroupOffset}}
	if _, exists := d.s.Group(o.Group); !exists {
		item.Header = &GroupHeader{Kind: GroupClassic}
	}
	return d.updateGroup(item, at)
}

// addSettings overwrites nothing that was created during the restore.
func (r *restoring) addSettings(p *RestorePart) *Refusal {
	access := r.changeAccess()
	access.mode = max(access.mode, p.ACLMode)
	refusal := cmp.Or((&AlterACLs{Add: p.ACLs}).apply(r.draft).Refusal, firstRefused(p.Users, func(u User) *Refusal {
		if _, exists := r.s.access.User(u.Name); exists {
			return nil
		}
		return UserChange{Name: u.Name, Set: u.Credentials}.apply(r.s.access)
	}), firstRefused(p.Quotas, func(q ClientQuota) *Refusal {
		if _, exists := r.s.quotas.Get(q); exists {
			return nil
		}
		return QuotaChange{q.Entity, true, true, q.Produce, q.Fetch}.apply(r.draft)
	}), firstRefused(p.GroupConfigs, func(c AlterGroupConfig) *Refusal {
		set := changedConfig(c.Set, r.s.GroupConfig(c.Group), nil)
		return (&AlterGroupConfig{Group: c.Group, Set: set}).apply(r.draft).Refusal
	}))
	if refusal != nil || len(p.Defaults) == 0 {
		return refusal
	}
	return (&AlterDefaults{Set: changedConfig(p.Defaults, r.s.defaults, nil)}).apply(r.draft).Refusal
}

// checkTotals runs last. Other topics may have been created since the restore began.
func (r *restoring) checkTotals() *Refusal {
	if len(r.created) > 0 {
		return refusef(CodeInvalid, "the parts of the restore have %d ranges too many", len(r.created))
	}
	if r.s.txns.unmarked > MaxUnmarkedRanges {
		return refusef(CodeLimit, "%d ranges would wait for a marker, at most %d", r.s.txns.unmarked, MaxUnmarkedRanges)
	}
	return cmp.Or(r.s.admitsTopics(0), r.admitsPlacement(nil), r.s.admitsTiered(0))
}
