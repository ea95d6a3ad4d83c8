package format1

import (
	"hash/fnv"
	"math"

	"github.com/tidwall/btree"

	pb "github.com/vtop-log/vtop/cluster/internal/format1/format1pb"
)

// The commands about consumer groups and their coordinators.

// group has the members of a group by id, and its offsets by rangeKey. bytes is the size of the header and members.
type group struct {
	*pb.GroupRecord
	members btree.Map[string, *pb.GroupMember]
	offsets btree.Map[string, *pb.GroupOffset]
	bytes   int64
}

func slotOf(id []byte) byte {
	h := fnv.New32a()
	_, _ = h.Write(id) // writing to a hash never fails
	return byte(h.Sum32() % groupSlots)
}

func groupKey(id []byte) string { return string([]byte{slotOf(id)}) + string(id) }

// The sizes that count for the limits. Each is 0 for nil.

func headerBytes(id []byte, h *pb.GroupHeader) int64 {
	if h == nil {
		return 0
	}
	return int64(256 + len(id) + len(h.ProtocolType) + len(h.Protocol) + len(h.Leader) + len(h.Data))
}

func memberBytes(m *pb.GroupMember) int64 {
	if m == nil {
		return 0
	}
	return int64(256 + len(m.Id) + len(m.InstanceId) + len(m.ClientId) + len(m.ClientHost) + len(m.Rack) +
		len(m.Subscription) + len(m.Assignment) + len(m.Target))
}

func offsetBytes(o *pb.GroupOffset) int64 {
	if o == nil {
		return 0
	}
	return int64(160 + len(o.Metadata))
}

func (s *State) grantCoordinators(c *pb.GrantCoordinators) {
	for _, g := range c.Items {
		if g.Slot < 0 || g.Slot >= groupSlots {
			continue
		}
		last := s.coordinators[g.Slot].Epoch
		if last == g.Expected && last < math.MaxInt32 && s.present(g.Holder, g.Incarnation) {
			s.coordinators[g.Slot] = &pb.CoordinatorRecord{Slot: g.Slot, Holder: g.Holder, Incarnation: g.Incarnation,
				Epoch: last + 1, GrantIndex: s.Index(), GrantedAt: c.At, GrantReason: g.Reason}
		}
	}
}

func (s *State) releaseCoordinators(c *pb.ReleaseCoordinators) {
	s.endCoordinators(c.Node, c.Incarnation)
}

// endCoordinators releases the slots that a node holds in one incarnation, or in any if that is 0.
func (s *State) endCoordinators(node string, incarnation uint64) {
	for slot, c := range s.coordinators {
		if c.Holder == node && (incarnation == 0 || c.Incarnation == incarnation) {
			s.coordinators[slot] = &pb.CoordinatorRecord{Slot: c.Slot, Epoch: c.Epoch}
		}
	}
}

func (s *State) updateGroups(c *pb.UpdateGroups) {
	if s.node(c.Node, c.Incarnation) == nil {
		return
	}
	var changed []*pb.CoordinatorRecord
	for _, item := range c.Items {
		held := s.coordinators[slotOf(item.Group)]
		if held.Holder == c.Node && held.Incarnation == c.Incarnation && held.Epoch == item.Epoch &&
			held.Sequence < c.Sequence && s.updateGroup(item, c.At) {
			changed = append(changed, held)
		}
	}
	for _, held := range changed {
		held.Sequence = c.Sequence
	}
}

// updateGroup applies one item, and reports whether it was accepted.
func (s *State) updateGroup(item *pb.UpdateGroups_Item, at int64) bool {
	key := groupKey(item.Group)
	g, exists := s.groups.Get(key)
	switch {
	case item.Delete && exists:
		s.groups.Delete(key)
		s.groupBytes -= g.bytes
		for _, o := range g.offsets.Values() {
			s.groupBytes -= offsetBytes(o)
		}
		return true
	case item.Delete:
		return true
	case !exists && (item.Header == nil || s.groups.Len() >= maxGroups):
		return false
	case !exists:
		g = &group{GroupRecord: &pb.GroupRecord{Id: item.Group, CreatedAt: at}}
	}
	if item.Header != nil && item.Header.Epoch < g.Header.GetEpoch() {
		return false
	}
	// The item is applied to a copy, because the limits are those of the result.
	next := &group{GroupRecord: g.GroupRecord, members: *g.members.Copy(), offsets: *g.offsets.Copy()}
	next.bytes = g.bytes + next.changeMembers(item)
	grown := next.bytes - g.bytes + s.changeOffsets(next, item)
	if exceeds(next.members.Len(), g.members.Len(), maxGroupMembers) || exceeds(next.bytes, g.bytes, maxGroupBytes) ||
		exceeds(next.offsets.Len(), g.offsets.Len(), maxGroupOffsets) ||
		exceeds(s.groupBytes+grown, s.groupBytes, maxGroupState) {
		return false
	}
	if item.Header != nil {
		next.Header = item.Header
	}
	if item.Header != nil || len(item.RemoveMembers)+len(item.PutMembers) > 0 {
		next.UpdatedAt, next.Index = at, s.Index()
	}
	s.groups.Set(key, next)
	s.groupBytes += grown
	return true
}

// exceeds reports whether a number grows beyond its limit. A number that shrinks is always accepted.
func exceeds[N int | int64](now, before, limit N) bool { return now > limit && now > before }

// changeMembers returns by how many bytes the header and the members grow.
func (g *group) changeMembers(item *pb.UpdateGroups_Item) (grown int64) {
	if item.Header != nil {
		grown = headerBytes(g.Id, item.Header) - headerBytes(g.Id, g.Header)
	}
	for _, id := range item.RemoveMembers {
		old, _ := g.members.Delete(string(id))
		grown -= memberBytes(old)
	}
	for _, m := range item.PutMembers {
		old, _ := g.members.Set(string(m.Id), m)
		grown += memberBytes(m) - memberBytes(old)
	}
	return grown
}

// changeOffsets returns by how many bytes the offsets grow. It ignores the offsets of unknown ranges.
func (s *State) changeOffsets(g *group, item *pb.UpdateGroups_Item) (grown int64) {
	for _, id := range item.DropOffsets {
		old, _ := g.offsets.Delete(rangeKey(id))
		grown -= offsetBytes(old)
	}
	for _, o := range item.PutOffsets {
		if s.rangeOf(o.Range) != nil {
			old, _ := g.offsets.Set(rangeKey(o.Range), o)
			grown += offsetBytes(o) - offsetBytes(old)
		}
	}
	return grown
}
