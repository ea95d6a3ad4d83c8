package format1

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"google.golang.org/protobuf/proto"

	pb "github.com/vtop-log/vtop/cluster/internal/format1/format1pb"
)

// Formats 1 and 2 have the same frame around the records of a state:
//
//	8 bytes   "VTOPSTAT"
//	2 bytes   format
//	for each record: 1 byte kind, 4 bytes length, and the body
//	1 byte    0
//	8 bytes   number of records
//	4 bytes   CRC32C of everything before
//
// A body is a protobuf message in format 1, and CBOR in format 2.
const (
	stateMagic   = "VTOPSTAT"
	stateHeader  = len(stateMagic) + 2
	stateTrailer = 1 + 8 + 4
	recordHeader = 1 + 4
)

// The kinds of records, in the order of a snapshot. Only format 2 has the group log.
const (
	recordCluster = iota + 1
	recordNode
	recordTopic
	recordRange
	recordSegment
	recordTombstone
	recordRepair
	recordCoordinator
	recordGroup
	recordMember
	recordOffset
	recordQuota
	recordGroupLog
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// frame collects the records of a state, and keeps the first error.
type frame struct {
	data    []byte
	records uint64
	err     error
}

func newFrame(format byte) *frame { return &frame{data: append([]byte(stateMagic), 0, format)} }

func (f *frame) add(kind byte, body []byte, err error) {
	if f.err == nil && err != nil {
		f.err = fmt.Errorf("encode a record of kind %d: %w", kind, err)
	}
	f.data = append(binary.BigEndian.AppendUint32(append(f.data, kind), uint32(len(body))), body...)
	f.records++
}

func (f *frame) finish() ([]byte, error) {
	data := binary.BigEndian.AppendUint64(append(f.data, 0), f.records)
	return binary.BigEndian.AppendUint32(data, crc32.Checksum(data, castagnoli)), f.err
}

func addMessages[M proto.Message](f *frame, kind byte, messages ...M) {
	for _, m := range messages {
		body, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
		f.add(kind, body, err)
	}
}

// Encode returns the state as release 0.1 writes it into a snapshot.
func (s *State) Encode() ([]byte, error) {
	f := newFrame(format)
	addMessages(f, recordCluster, s.cluster)
	addMessages(f, recordNode, s.nodes.Values()...)
	addMessages(f, recordTopic, s.topics.Values()...)
	addMessages(f, recordRange, s.ranges.Values()...)
	for _, key := range s.ranges.Keys() {
		addMessages(f, recordSegment, s.catalogues[key]...)
	}
	addMessages(f, recordTombstone, s.tombstones.Values()...)
	addMessages(f, recordRepair, s.repairs.Values()...)
	addMessages(f, recordCoordinator, s.grantedSlots()...)
	groups := s.groups.Values()
	for _, g := range groups {
		addMessages(f, recordGroup, g.GroupRecord)
	}
	slices.SortFunc(groups, func(a, b *group) int { return bytes.Compare(a.Id, b.Id) })
	for _, g := range groups {
		for _, m := range g.members.Values() {
			addMessages(f, recordMember, &pb.MemberRecord{Group: g.Id, Member: m})
		}
	}
	for _, g := range groups {
		for _, o := range g.offsets.Values() {
			addMessages(f, recordOffset, &pb.OffsetRecord{Group: g.Id, Offset: o})
		}
	}
	addMessages(f, recordQuota, s.quotas.Values()...)
	return f.finish()
}

// grantedSlots returns the coordinator slots that were granted at least once.
func (s *State) grantedSlots() []*pb.CoordinatorRecord {
	return slices.DeleteFunc(slices.Clone(s.coordinators[:]), func(c *pb.CoordinatorRecord) bool { return c.Epoch == 0 })
}

// Hash returns the state hash that a node of release 0.1 reports for this state.
func (s *State) Hash() ([sha256.Size]byte, error) {
	data, err := s.Encode()
	return sha256.Sum256(data), err
}

// IsState reports whether data is, or begins like, a state of format 1.
func IsState(data []byte) bool { return bytes.HasPrefix(data, newFrame(format).data) }

// loaders has one function for each kind of record. A record that refers to nothing is dropped, which Decode detects.
var loaders = map[byte]func(s *State, body []byte) error{
	recordCluster:   decoding(func(s *State, c *pb.ClusterRecord) { s.cluster = c }),
	recordNode:      decoding(func(s *State, n *pb.NodeRecord) { s.nodes.Set(n.Name, n) }),
	recordTopic:     decoding((*State).putTopic),
	recordRange:     decoding(func(s *State, r *pb.RangeRecord) { s.ranges.Set(rangeKey(r.Id), r) }),
	recordSegment:   decoding((*State).putSegment),
	recordTombstone: decoding((*State).putTombstone),
	recordRepair:    decoding((*State).putRepair),
	recordCoordinator: decoding(func(s *State, c *pb.CoordinatorRecord) {
		if c.Slot >= 0 && c.Slot < groupSlots {
			s.coordinators[c.Slot] = c
		}
	}),
	recordGroup: decoding(func(s *State, record *pb.GroupRecord) {
		g := &group{GroupRecord: record, bytes: headerBytes(record.Id, record.Header)}
		s.groups.Set(groupKey(g.Id), g)
		s.groupBytes += g.bytes
	}),
	recordMember: decoding(func(s *State, m *pb.MemberRecord) {
		if g, ok := s.groups.Get(groupKey(m.Group)); ok && m.Member != nil {
			g.members.Set(string(m.Member.Id), m.Member)
			g.bytes += memberBytes(m.Member)
			s.groupBytes += memberBytes(m.Member)
		}
	}),
	recordOffset: decoding(func(s *State, o *pb.OffsetRecord) {
		if g, ok := s.groups.Get(groupKey(o.Group)); ok && o.Offset != nil {
			g.offsets.Set(rangeKey(o.Offset.Range), o.Offset)
			s.groupBytes += offsetBytes(o.Offset)
		}
	}),
	recordQuota: decoding(func(s *State, q *pb.QuotaRecord) { s.quotas.Set(quotaKey(q.Default, q.Client), q) }),
}

// Decode reads a state of format 1. It accepts only the bytes that Encode writes for that state, so it also verifies
// the order of the records, their number and the checksum.
func Decode(data []byte) (*State, error) {
	if !IsState(data) || len(data) < stateHeader+stateTrailer {
		return nil, fmt.Errorf("%d bytes are not a state of format %d", len(data), format)
	}
	s := NewState()
	for rest := data[stateHeader : len(data)-stateTrailer]; len(rest) > 0; {
		at := len(data) - stateTrailer - len(rest)
		load, known := loaders[rest[0]]
		if !known || len(rest) < recordHeader || int64(binary.BigEndian.Uint32(rest[1:])) > int64(len(rest)-recordHeader) {
			return nil, fmt.Errorf("state of format %d: the record at byte %d has an unknown kind or is cut off", format, at)
		}
		end := recordHeader + int(binary.BigEndian.Uint32(rest[1:]))
		if err := load(s, rest[recordHeader:end]); err != nil {
			return nil, fmt.Errorf("state of format %d: record at byte %d: %w", format, at, err)
		}
		rest = rest[end:]
	}
	again, err := s.Encode()
	if err == nil && !bytes.Equal(again, data) {
		err = errors.New("its checksum does not match, or a record is missing, repeated or out of order")
	}
	if err != nil {
		return nil, fmt.Errorf("state of format %d: %w", format, err)
	}
	return s, nil
}
