package fsm

import (
	"cmp"
	"slices"

	"github.com/vtop-log/vtop"
)

// BeginRestore starts a restore.
//
//	op            48, since level 7
//	proposed by   any node for an operator; the proposer chooses the topic ids and the placement
//	precondition  no restore is running; the names and ids are free, and every node is registered and not gone. With
//	              Cluster, the cluster is empty
//	effect        replaces the last restore. The names and the replica ids are reserved, and no producer id below
//	              NextProducerID is allocated any more
//	refused       CodeConflict; CodeTopicExists; CodeUnknownNode; CodeNodeGone; CodeLimit
//	a repeat      changes nothing and succeeds
type BeginRestore struct {
	RestorePlan `cbor:"1,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"2,keyasint,omitempty"`
}

func (c *BeginRestore) check(s *shape) {
	s.must(c.ID != 0, "restore id is 0")
	s.text("store", c.Store)
	s.uuid("cluster id", c.Source)
	s.point(c.Point)
	s.config(c.Set)
	s.atMost("topics", len(c.Topics), MaxTopics)
	s.must(c.NextProducerID >= 0 && c.NextProducerID < 1<<62, "invalid producer id %d", c.NextProducerID)
	names := make(map[string]struct{}, len(c.Topics))
	for i, t := range c.Topics {
		(&CreateTopic{ID: t.ID, Name: t.Name, Ranges: t.Ranges, Factor: t.Factor}).check(s)
		s.must(addNew(names, t.Name), "the restore names topic %q twice", t.Name)
		s.must(i == 0 || compareUUID(c.Topics[i-1].ID, t.ID) < 0, "topic id %s is out of order", t.ID)
	}
}

func (c *BeginRestore) apply(d *draft) Outcome {
	if old := d.s.restore; old != nil && old.ID == c.ID {
		return Outcome{}
	}
	if refusal := c.fits(d); refusal != nil {
		return Outcome{Refusal: refusal}
	}
	r := &Restore{RestorePlan: c.RestorePlan, StartedAt: c.At}
	r.Topics = slices.Clone(c.Topics)
	for i, t := range r.Topics {
		r.Topics[i].FirstReplica = d.s.lastReplica + 1
		for _, nodes := range t.Ranges {
			d.s.lastReplica += vtop.ReplicaID(len(nodes))
		}
	}
	d.s.nextProducerID = max(d.s.nextProducerID, c.NextProducerID)
	d.s.restore, d.restore = r, true
	return Outcome{}
}

func (c *BeginRestore) fits(d *draft) *Refusal {
	if d.s.restore.Running() {
		return refusef(CodeConflict, "another restore is running: wait for it with vtopctl restore status --wait, or end it "+
			"with vtopctl restore cancel")
	}
	if found := d.s.whyNotEmpty(); c.Cluster && found != "" {
		return refusef(CodeConflict, "the cluster is not empty: it has %s. Restore into a new cluster, or restore single "+
			"topics with --topic", found)
	}
	var placement [][]vtop.NodeName
	for _, t := range c.Topics {
		if refusal := cmp.Or(d.s.nameFree(t.Name), d.s.idFree(t.ID)); refusal != nil {
			return refusal
		}
		placement = append(placement, t.Ranges...)
	}
	return cmp.Or(d.s.admitsTopics(len(c.Topics)), d.admitsPlacement(placement))
}

// ReportRestore records the progress of a restore.
//
//	op            49, since level 7
//	proposed by   the Raft leader, every second while the progress changes
//	precondition  none
//	effect        replaces Restore.Copied and Waiting, if that restore is running
//	refused       never
//	a repeat      changes nothing
type ReportRestore struct {
	ID      uint64 `cbor:"1,keyasint,omitempty"`
	Copied  int64  `cbor:"2,keyasint,omitempty"`
	Waiting string `cbor:"3,keyasint,omitempty"`
}

func (c *ReportRestore) check(s *shape) { s.text("reason", c.Waiting) }

func (c *ReportRestore) apply(d *draft) Outcome {
	if r, refusal := d.runningRestore(c.ID); refusal == nil {
		r.Copied, r.Waiting = c.Copied, c.Waiting
		d.s.restore = r
	}
	return Outcome{}
}

// runningRestore returns a copy of the running restore, which must have the id.
func (d *draft) runningRestore(id uint64) (*Restore, *Refusal) {
	if !d.s.restore.Running() || d.s.restore.ID != id {
		return nil, refusef(CodeConflict, "restore %x is not running", id)
	}
	return new(*d.s.restore), nil
}

// LoadRestore adds a part of a point's metadata, which can be larger than one command. It has no effect on the cluster
// until FinishRestore.
//
//	op            50, since level 7
//	proposed by   the Raft leader, once the replicas are on the disks
//	precondition  the restore is running. Number is 0, or follows the parts of the same Load
//	effect        adds the part. Number 0 discards the parts of another Load
//	refused       CodeConflict
//	a repeat      changes nothing and succeeds
type LoadRestore struct {
	ID uint64 `cbor:"1,keyasint,omitempty"`
	// Load is random, so that the parts of two Raft leaders never mix.
	Load   uint64      `cbor:"2,keyasint,omitempty"`
	Number int         `cbor:"3,keyasint,omitempty"`
	Part   RestorePart `cbor:"4,keyasint,omitempty"`
}

func (c *LoadRestore) check(s *shape) {
	s.must(c.Load != 0 && c.Number >= 0, "invalid part %d of load %x", c.Number, c.Load)
	p := &c.Part
	for _, t := range p.Topics {
		if s.config(t.Config); t.Source != nil {
			s.topicSource(t.Source)
		}
	}
	for _, r := range p.Ranges {
		s.restoredRange(r)
	}
	for _, seg := range p.Segments {
		s.must(seg.Base >= 0 && seg.End > seg.Base && seg.Bytes > 0, "invalid segment [%d, %d) of %d bytes", seg.Base,
			seg.End, seg.Bytes)
	}
	for i := range p.Tiered {
		s.stored(&p.Tiered[i].StoredSegment)
	}
	for _, o := range p.Offsets {
		s.groupItem(&GroupItem{Group: o.Group, Epoch: 1, PutOffsets: []GroupOffset{o.GroupOffset}})
		s.committed(o.GroupOffset)
	}
	for _, progress := range p.Shares {
		s.groupItem(&GroupItem{Group: progress.Group, Epoch: 1})
		s.valid(progress.Check())
	}
	s.config(p.Defaults)
	for i := range p.GroupConfigs {
		p.GroupConfigs[i].check(s)
	}
	for _, q := range p.Quotas {
		s.quota(q)
	}
	for _, u := range p.Users {
		s.userName(u.Name)
		s.credentials(u.Credentials)
	}
	for _, e := range p.ACLs {
		s.valid(e.Check())
	}
	s.aclMode(p.ACLMode)
}

func (s *shape) restoredRange(r RestoredRange) {
	s.offset("log start", r.LogStart)
	s.text("reason", r.Copy.Stopped)
	s.cutOver(r.CutOver)
	s.valid(r.Gaps.Check())
	s.atMost("marks", len(r.Progress.Marks), MaxCompactionMarks)
	previous := vtop.EpochStart{Start: -1}
	for _, e := range r.Epochs {
		s.must(e.Epoch > previous.Epoch && e.Start > previous.Start, "epoch %+v cannot follow %+v", e, previous)
		previous = e
	}
}

func (c *LoadRestore) checkValues(level Level) error {
	for _, r := range c.Part.Ranges {
		if err := checkCutOver(r.CutOver, level); err != nil {
			return err
		}
	}
	return nil
}

func (c *LoadRestore) apply(d *draft) Outcome {
	r, refusal := d.runningRestore(c.ID)
	switch {
	case refusal != nil:
	case r.Load != c.Load && c.Number == 0:
		r.Load = c.Load
		d.s.restore, d.s.parts = r, []*RestorePart{&c.Part}
	case r.Load != c.Load || c.Number > len(d.s.parts):
		refusal = refusef(CodeConflict, "part %d of the restore does not follow the loaded ones", c.Number)
	case c.Number == len(d.s.parts):
		d.s.parts = append(slices.Clip(d.s.parts), &c.Part)
	}
	return Outcome{Refusal: refusal}
}

// FailRestore ends a restore without creating anything.
//
//	op            51, since level 7
//	proposed by   the Raft leader after an error that a retry cannot mend; any node for an operator who cancels
//	precondition  none
//	effect        ends the restore, if it is running. The names are free again, and the nodes delete what they have
//	              copied
//	refused       never
//	a repeat      changes nothing
type FailRestore struct {
	ID      uint64 `cbor:"1,keyasint,omitempty"`
	Failure string `cbor:"2,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"3,keyasint,omitempty"`
}

func (c *FailRestore) check(s *shape) {
	s.must(c.Failure != "", "reason is empty")
	s.text("reason", c.Failure)
}

func (c *FailRestore) apply(d *draft) Outcome {
	r, refusal := d.runningRestore(c.ID)
	if refusal != nil {
		return Outcome{}
	}
	for _, t := range r.Topics {
		for id := range t.replicas() {
			d.ranges[id] = struct{}{} // so that the nodes look at its directory
		}
	}
	r.Failure = c.Failure
	d.endRestore(r, c.At)
	return Outcome{}
}

func (d *draft) endRestore(r *Restore, at int64) {
	r.Ended, r.EndedAt, r.Waiting, r.Load = d.index, at, "", 0
	d.s.restoreTables, d.restore = restoreTables{restore: r}, true
}
