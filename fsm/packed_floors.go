package fsm

import (
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/floorpack"
)

// A packed report has the same effect as the FloorReport that it was made from. It omits what the state knows:
//
//   - The ids of the replicas, because the configuration version identifies their list.
//   - All but four bytes of the topic's id, if no other topic begins with them. If another one appears before the report
//     is applied, the report is refused, and the next one has the whole id.
//   - Marked, if no marker up to that index is still due.

// PackFloors returns the shortest command for the reports that the cluster's level allows. s must not be older than the
// reports. Reports in the order of their ranges need the fewest bytes.
func (s *State) PackFloors(reports []FloorReport) *ReportFloors {
	if !feature.Enabled(feature.PackedFloors, s.cluster.Level) {
		return &ReportFloors{Items: reports}
	}
	items := make([]floorpack.Item, len(reports))
	var topic vtop.TopicID
	for i, f := range reports {
		if i == 0 || f.Range.Topic != reports[i-1].Range.Topic {
			topic = s.shortestID(f.Range.Topic)
		}
		items[i] = floorpack.Item{Range: vtop.Range{Topic: topic, Index: f.Range.Index}, Epoch: f.Epoch, Config: f.Config,
			Floor: f.Floor, Details: s.detailsOf(f)}
	}
	return &ReportFloors{Packed: floorpack.Encode(items)}
}

func (t *topicTables) shortestID(id vtop.TopicID) vtop.TopicID {
	if short := floorpack.Short(id); t.wholeID(short) == id {
		return short
	}
	return id
}

// wholeID returns the topic that a short id stands for. It returns its argument if that is not short, or if there is
// not exactly one such topic. Deleted topics count, so that a delayed report cannot reach their successor.
func (t *topicTables) wholeID(short vtop.TopicID) vtop.TopicID {
	if floorpack.Short(short) != short {
		return short
	}
	var found []vtop.TopicID
	note := func(id vtop.TopicID) (more bool) {
		matches := floorpack.Short(id) == short
		if matches && !slices.Contains(found, id) {
			found = append(found, id)
		}
		return matches && len(found) < 2
	}
	t.topics.Ascend(keyedTopic{id: short}, func(e keyedTopic) bool { return note(e.id) })
	t.tombstones.Ascend(&Tombstone{Topic: short}, func(e *Tombstone) bool { return note(e.Topic) })
	if len(found) != 1 {
		return short
	}
	return found[0]
}

// detailsOf returns what a report says beyond its floor, or nil.
func (s *State) detailsOf(f FloorReport) *floorpack.Details {
	r, ok := s.Range(f.Range)
	if !ok || r.ConfigVersion > f.Config {
		return nil // the report will be refused
	}
	d := floorpack.Details{LogEnd: f.LogEnd, Quorum: f.QuorumPosition}
	for m := range s.DueMarkers(f.Range) {
		if m.Index <= f.Marked {
			d.Marked = f.Marked
			break
		}
	}
	atFloor := f.LogEnd == f.Floor && f.QuorumPosition == f.Floor
	for i, rep := range r.Replicas {
		end := floorpack.None
		if at := slices.IndexFunc(f.Acked, func(a ReplicaEnd) bool { return a.ID == rep.ID }); at >= 0 {
			end = f.Acked[at].End
		}
		atFloor = atFloor && (end == f.Floor || !rep.CanVote())
		if d.Acked = append(d.Acked, end); slices.Contains(f.Lagging, rep.ID) {
			d.Lagging |= 1 << i
		}
	}
	if atFloor && d.Marked == 0 && d.Lagging == 0 {
		return nil
	}
	return &d
}

// applyPacked applies the items of ReportFloors.Packed. Their results name no range, to keep the outcome short too.
func (d *draft) applyPacked(packed []byte) Outcome {
	items, _ := floorpack.Decode(packed, MaxItems) // check has accepted them
	var named vtop.TopicID
	topic := d.s.wholeID(named)
	return eachItem(items, func(item floorpack.Item) Item {
		if item.Range.Topic != named {
			named, topic = item.Range.Topic, d.s.wholeID(item.Range.Topic)
		}
		r, refusal := d.leading(vtop.Range{Topic: topic, Index: item.Range.Index}, item.Epoch, item.Config)
		if refusal == nil {
			var room [MaxReplicas]ReplicaEnd
			unpack(item, r, room[:0]).applyTo(d, r)
		}
		return Item{Refusal: refusal}
	})
}

// unpack returns the report of an item. r has the item's configuration version. acked is memory for the result.
func unpack(item floorpack.Item, r *Range, acked []ReplicaEnd) FloorReport {
	f := FloorReport{Range: r.ID, Floor: item.Floor, QuorumPosition: item.Floor, LogEnd: item.Floor, Acked: acked}
	d := item.Details
	if d != nil {
		f.QuorumPosition, f.LogEnd, f.Marked = d.Quorum, d.LogEnd, d.Marked
	}
	for i, rep := range r.Replicas {
		switch {
		case d == nil:
			f.Acked = append(f.Acked, ReplicaEnd{rep.ID, item.Floor})
		case i < len(d.Acked) && d.Acked[i] != floorpack.None:
			f.Acked = append(f.Acked, ReplicaEnd{rep.ID, d.Acked[i]})
		}
		if d != nil && d.Lagging&(1<<i) != 0 {
			f.Lagging = append(f.Lagging, rep.ID)
		}
	}
	return f
}
