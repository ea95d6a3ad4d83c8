//go:build cluster

package kafkadiff

import (
	"math/rand/v2"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// commit stores an offset for the group, without being a member. With Member, it claims to be one.
type commit struct {
	target
	Offset   int64
	Epoch    epoch
	Metadata int // bytes, or -1 for null
	Member   bool
}

func anyCommit(r *rand.Rand, ranges int) action {
	return commit{anyTarget(r, ranges), r.Int64N(30) - 2, anyEpoch(r), sometimes(r, 50, -1, 3, 3, 4096, 4097),
		chance(r, 10)}
}

func (c commit) request(s *side) *kmsg.OffsetCommitRequest {
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Partition, p.Offset, p.LeaderEpoch = c.Range, c.Offset, s.epoch(c.Range, c.Epoch)
	if c.Metadata >= 0 {
		p.Metadata = kmsg.StringPtr(strings.Repeat("m", c.Metadata))
	}
	name, id := s.topic(c.target)
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = s.name(theGroup)
	req.Topics = []kmsg.OffsetCommitRequestTopic{
		{Topic: name, TopicID: id, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}
	if c.Member {
		req.MemberID, req.Generation = "member", 3
	}
	return req
}

func (c commit) run(s *side) answer {
	a := s.ask(c.request(s))
	if s.committed == nil && !c.Member {
		s.committed = map[int32]bool{}
	}
	if a.succeeded() && !c.Member {
		s.committed[c.Range] = true
	}
	return a
}

// fetchOffsets reads one offset of the group, or All of them.
type fetchOffsets struct {
	target
	All, Stable bool
}

func anyFetchOffsets(r *rand.Rand, ranges int) action {
	return fetchOffsets{anyTarget(r, ranges), chance(r, 30), chance(r, 30)}
}

func (f fetchOffsets) run(s *side) answer {
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group = s.name(theGroup)
	req := &kmsg.OffsetFetchRequest{Group: group.Group, RequireStable: f.Stable}
	if name, id := s.topic(f.target); !f.All || s.step.version < 2 {
		req.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: name, Partitions: []int32{f.Range}}}
		group.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: name, TopicID: id, Partitions: []int32{f.Range}}}
	}
	req.Groups = []kmsg.OffsetFetchRequestGroup{group}
	return s.ask(req)
}

// deleteOffset deletes one offset of the group.
type deleteOffset struct{ target }

func anyDeleteOffset(r *rand.Rand, ranges int) action { return deleteOffset{anyTarget(r, ranges)} }

func (d deleteOffset) run(s *side) answer {
	name, _ := s.topic(d.target)
	a := s.ask(&kmsg.OffsetDeleteRequest{Group: s.name(theGroup), Topics: []kmsg.OffsetDeleteRequestTopic{
		{Topic: name, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: d.Range}}}}})
	if a.succeeded() {
		delete(s.committed, d.Range)
	}
	return a
}
