package format1

import (
	"fmt"
	"math"
	"slices"

	pb "github.com/vtop-log/vtop/cluster/internal/format1/format1pb"
)

// The commands about leases, and those with which a leader reports on its log.

// rangeOf returns a range, or nil.
func (s *State) rangeOf(id *pb.RangeID) *pb.RangeRecord {
	r, _ := s.ranges.Get(rangeKey(id))
	return r
}

// leased returns a range if its lease has that epoch, or nil.
func (s *State) leased(id *pb.RangeID, epoch int32) *pb.RangeRecord {
	if r := s.rangeOf(id); r.GetHolder() != "" && r.Epoch == epoch {
		return r
	}
	return nil
}

// leading is like leased, but the epoch must have started. Unless config is 0, it must be the configuration version.
func (s *State) leading(id *pb.RangeID, epoch int32, config uint64) *pb.RangeRecord {
	if r := s.leased(id, epoch); r.GetStarted() && (config == 0 || config == r.ConfigVersion) {
		return r
	}
	return nil
}

// note adds an event of the present lease to the history.
func (s *State) note(r *pb.RangeRecord, event uint32, reason string, at int64) {
	r.Changes = appendCapped(r.Changes, &pb.RangeRecord_LeaseChange{Event: event, Epoch: r.Epoch, Holder: r.Holder,
		Incarnation: r.Incarnation, Reason: reason, Index: s.Index(), At: at}, maxLeaseChanges)
}

func (s *State) endLease(r *pb.RangeRecord, event uint32, reason string, at int64) {
	s.note(r, event, reason, at)
	r.Holder, r.Incarnation, r.Epoch, r.Started = "", 0, 0, false
	r.GrantIndex, r.GrantedAt, r.GrantReason, r.QuorumPosition = 0, 0, "", noOffset
}

func (s *State) grantLeases(c *pb.GrantLeases) {
	for _, g := range c.Items {
		r := s.rangeOf(g.Range)
		if r == nil || r.LastEpoch != g.Expected || !s.present(g.Holder, g.Incarnation) || voterOn(r, g.Holder) == nil {
			continue
		}
		last := max(r.LastEpoch, g.Minimum-1)
		if last == math.MaxInt32 {
			continue
		}
		r.LastEpoch = last + 1
		r.Holder, r.Incarnation, r.Epoch, r.Started = g.Holder, g.Incarnation, r.LastEpoch, false
		r.GrantIndex, r.GrantedAt, r.GrantReason, r.QuorumPosition = s.Index(), c.At, g.Reason, noOffset
		s.note(r, leaseGranted, g.Reason, c.At)
	}
}

func lastEpoch(r *pb.RangeRecord) *pb.RangeRecord_EpochStart {
	if len(r.Epochs) == 0 {
		return nil
	}
	return r.Epochs[len(r.Epochs)-1]
}

// trimEpochs drops the epochs that end at or below the log start.
func trimEpochs(table []*pb.RangeRecord_EpochStart, logStart int64) []*pb.RangeRecord_EpochStart {
	for len(table) > 1 && table[1].Start <= logStart {
		table = table[1:]
	}
	return table
}

func (s *State) startEpochs(c *pb.StartEpochs) {
	for _, e := range c.Items {
		r := s.leased(e.Range, e.Epoch)
		if r == nil || s.node(r.Holder, r.Incarnation) == nil || r.Started || e.Start < r.Floor ||
			e.Epoch <= lastEpoch(r).GetEpoch() {
			continue
		}
		keep := len(r.Epochs)
		for keep > 0 && r.Epochs[keep-1].Start >= e.Start {
			keep--
		}
		table := append(slices.Clone(r.Epochs[:keep]), &pb.RangeRecord_EpochStart{Epoch: e.Epoch, Start: e.Start})
		if table = trimEpochs(table, r.LogStart); len(table) > maxEpochs {
			continue
		}
		r.Epochs, r.Started, r.SettleMark, r.LogEnd = table, true, e.Start, e.Start
		s.note(r, leaseStarted, fmt.Sprintf(textStarted, e.Start), c.At)
	}
}

func (s *State) releaseLeases(c *pb.ReleaseLeases) {
	for _, item := range c.Items {
		if r := s.leased(item.Range, item.Epoch); r != nil {
			s.endLease(r, leaseReleased, item.Reason, c.At)
		}
	}
}

func (s *State) reportFloors(c *pb.ReportFloors) {
	for _, f := range c.Items {
		if r := s.leading(f.Range, f.Epoch, f.Config); r != nil {
			r.Floor, r.LogEnd = max(r.Floor, f.Floor), max(r.LogEnd, f.LogEnd)
			r.QuorumPosition = max(r.QuorumPosition, f.QuorumPosition)
		}
	}
}

func (s *State) moveLogStart(c *pb.MoveLogStart) {
	r := s.leading(c.Range, c.Epoch, 0)
	if r == nil || c.Start > r.Floor || c.Start <= r.LogStart {
		return
	}
	r.LogStart, r.Epochs = c.Start, trimEpochs(r.Epochs, c.Start)
	key := rangeKey(r.Id)
	s.catalogues[key] = slices.DeleteFunc(s.catalogues[key], func(seg *pb.SegmentRecord) bool {
		return seg.End <= c.Start
	})
}

// registerSegment needs no rule for a repeat, because its base is below the end of the catalogue.
func (s *State) registerSegment(c *pb.RegisterSegment) {
	r := s.leading(c.Range, c.Epoch, c.Config)
	if r == nil || c.Base < r.CatalogueEnd || c.Base > max(r.CatalogueEnd, r.LogStart) {
		return
	}
	r.CatalogueEnd, r.Floor, r.LogEnd = c.End, max(r.Floor, c.End), max(r.LogEnd, c.End)
	if c.End > r.LogStart {
		s.putSegment(&pb.SegmentRecord{Range: c.Range, Base: c.Base, End: c.End, Bytes: c.Bytes, Root: c.Root,
			Epoch: c.Epoch, SealedAt: c.SealedAt})
	}
}

func (s *State) putSegment(seg *pb.SegmentRecord) {
	key := rangeKey(seg.Range)
	s.catalogues[key] = append(s.catalogues[key], seg)
}
