package transport

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// Snapshot is the list of a range's sealed segments in the leader's catalogue (peerpb.Snapshot).
type Snapshot struct {
	// Epoch is the epoch of the lease at that time. Replica is the leader's replica.
	Epoch   vtop.Epoch
	Replica vtop.ReplicaID
	// SealedEnd is the end of the last segment, or LogStart if there are no segments.
	LogStart, SealedEnd   vtop.Offset
	HighWatermark, LogEnd vtop.Offset
	ConfigVersion         uint64
	// Segments have no gaps. They begin with the one that contains LogStart and end at SealedEnd.
	Segments []SealedSegment
	// Producers is the producer state at the base of the first segment.
	Producers []byte
}

// SealedSegment is one entry of the catalogue.
type SealedSegment struct {
	Base, End vtop.Offset
	// Bytes is the size of the segment, from 1 to MaxSegmentSize.
	Bytes     int64
	Root      [32]byte
	SealEpoch vtop.Epoch
}

// SnapshotFrom decodes a snapshot. If it contradicts itself, it is refused with ErrInvalid, which names the field.
func SnapshotFrom(m *peerpb.Snapshot) (*Snapshot, error) {
	if m == nil {
		return nil, refusef(ErrInvalid, "the snapshot is missing")
	}
	s := &Snapshot{
		Epoch: vtop.Epoch(m.GetEpoch()), Replica: vtop.ReplicaID(m.GetReplicaId()),
		LogStart: vtop.Offset(m.GetLogStart()), SealedEnd: vtop.Offset(m.GetSealedEnd()),
		HighWatermark: vtop.Offset(m.GetHighWatermark()), LogEnd: vtop.Offset(m.GetLogEnd()),
		ConfigVersion: m.GetConfigVersion(), Producers: m.GetProducers(),
	}
	if s.Epoch < 1 || s.Replica == 0 {
		return nil, refusef(ErrInvalid, "snapshot: epoch is %d and replica is %d: both must be set", s.Epoch,
			s.Replica)
	}
	if s.LogStart < 0 || s.SealedEnd < s.LogStart || s.LogEnd < s.SealedEnd || s.HighWatermark < 0 ||
		s.HighWatermark > s.LogEnd {
		return nil, refusef(ErrInvalid,
			"snapshot: log start %d, sealed end %d and log end %d must be in order, and high watermark %d must not exceed the "+
				"log end",
			s.LogStart, s.SealedEnd, s.LogEnd, s.HighWatermark)
	}
	var err error
	s.Segments, err = segmentsFrom(m.GetSegments(), s.LogStart, s.SealedEnd)
	return s, err
}

func segmentsFrom(entries []*peerpb.SealedSegment, start, end vtop.Offset) ([]SealedSegment, error) {
	out := make([]SealedSegment, 0, len(entries))
	for i, m := range entries {
		seg := SealedSegment{Base: vtop.Offset(m.GetBase()), End: vtop.Offset(m.GetEnd()), Bytes: m.GetBytes(),
			SealEpoch: vtop.Epoch(m.GetSealEpoch())}
		if seg.Base < 0 || seg.End <= seg.Base || seg.Bytes < 1 || seg.Bytes > MaxSegmentSize || seg.SealEpoch < 1 {
			return nil, refusef(ErrInvalid, "snapshot.segments[%d]: invalid segment [%d, %d) of %d bytes, epoch %d", i, seg.Base,
				seg.End, seg.Bytes, seg.SealEpoch)
		}
		if i == 0 && (seg.Base > start || seg.End <= start) {
			return nil, refusef(ErrInvalid, "snapshot.segments[0]: [%d, %d) does not contain the log start %d", seg.Base,
				seg.End, start)
		}
		if i > 0 && seg.Base != out[i-1].End {
			return nil, refusef(ErrInvalid, "snapshot.segments[%d]: base is %d, but the previous segment ends at %d", i,
				seg.Base, out[i-1].End)
		}
		if len(m.GetRoot()) != len(seg.Root) {
			return nil, refusef(ErrInvalid, "snapshot.segments[%d].root: has %d bytes, must be %d", i, len(m.GetRoot()),
				len(seg.Root))
		}
		copy(seg.Root[:], m.GetRoot())
		out = append(out, seg)
	}
	last := start
	if len(out) > 0 {
		last = out[len(out)-1].End
	}
	if last != end {
		return nil, refusef(ErrInvalid, "snapshot: sealed end is %d, but its %d segments end at %d", end, len(out), last)
	}
	return out, nil
}

// SnapshotTo is the reverse of SnapshotFrom.
func SnapshotTo(s *Snapshot) *peerpb.Snapshot {
	m := &peerpb.Snapshot{
		Epoch: int32(s.Epoch), ReplicaId: uint64(s.Replica), LogStart: int64(s.LogStart), SealedEnd: int64(s.SealedEnd),
		HighWatermark: int64(s.HighWatermark), LogEnd: int64(s.LogEnd), ConfigVersion: s.ConfigVersion,
		Producers: s.Producers, Segments: make([]*peerpb.SealedSegment, len(s.Segments)),
	}
	for i, seg := range s.Segments {
		root := seg.Root
		m.Segments[i] = &peerpb.SealedSegment{Base: int64(seg.Base), End: int64(seg.End), Bytes: seg.Bytes, Root: root[:],
			SealEpoch: int32(seg.SealEpoch)}
	}
	return m
}
