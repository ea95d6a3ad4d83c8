package kafka

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
)

// OffsetFetch: v1-10
//
//   - A request has one group up to v7, and several from v8. A null topic list (from v2) returns all committed
//     offsets.
//   - A range that has no committed offset, or does not exist, gets offset -1 and no error.
//   - A leader epoch that the range has not reached is returned as -1 (foreign_epochs.go).
//   - A group gets COORDINATOR_LOAD_IN_PROGRESS if it names an imported topic before its move (early_groups.go).
//   - v10 refers to topics by id. An unknown one gets UNKNOWN_TOPIC_ID.
//   - The response includes every commit that any node acknowledged earlier. To ensure that, the coordinator checks
//     with the metadata quorum once per request. It waits up to 5 s for a quorum.
//   - A group or range that is listed more than once is answered once.
//   - With require_stable (v7), a range gets UNSTABLE_OFFSET_COMMIT while an open transaction may still change its
//     offset (KIP-447).
//   - vtop returns NOT_COORDINATOR where Kafka returns COORDINATOR_NOT_AVAILABLE. Every client then looks up the
//     coordinator again, whereas the Java client treats the other code as fatal here.

func runOffsetFetch(call *call, req *kmsg.OffsetFetchRequest, resp *kmsg.OffsetFetchResponse) {
	c := newOffsetReader(call)
	if req.Version >= 8 {
		groups := distinctGroups(req.Groups)
		for i := range groups {
			resp.Groups = append(resp.Groups, c.fetchOffsets(&groups[i], groups[i].Topics == nil, req.RequireStable))
		}
		c.reserveOffsets(resp.Groups...)
		return
	}
	one := kmsg.NewOffsetFetchRequestGroup()
	one.Group = req.Group
	for _, t := range req.Topics {
		rt := kmsg.NewOffsetFetchRequestGroupTopic()
		rt.Topic, rt.Partitions = t.Topic, t.Partitions
		one.Topics = append(one.Topics, rt)
	}
	found := c.fetchOffsets(&one, req.Topics == nil && req.Version >= 2, req.RequireStable)
	c.reserveOffsets(found)
	resp.ErrorCode = found.ErrorCode
	for _, t := range found.Topics {
		rt := kmsg.NewOffsetFetchResponseTopic()
		rt.Topic = t.Topic
		for _, p := range t.Partitions {
			rt.Partitions = append(rt.Partitions, kmsg.OffsetFetchResponseTopicPartition(p))
		}
		resp.Topics = append(resp.Topics, rt)
	}
}

func distinctGroups(groups []kmsg.OffsetFetchRequestGroup) []kmsg.OffsetFetchRequestGroup {
	return merged(groups, func(g *kmsg.OffsetFetchRequestGroup) string { return g.Group },
		func(into, from *kmsg.OffsetFetchRequestGroup) {
			if into.Topics == nil || from.Topics == nil {
				into.Topics = nil // all
			} else {
				into.Topics = append(into.Topics, from.Topics...)
			}
		})
}

func distinctTopics(topics []kmsg.OffsetFetchRequestGroupTopic) []kmsg.OffsetFetchRequestGroupTopic {
	return merged(topics, func(t *kmsg.OffsetFetchRequestGroupTopic) string { return t.Topic + string(t.TopicID[:]) },
		func(into, from *kmsg.OffsetFetchRequestGroupTopic) {
			into.Partitions = append(into.Partitions, from.Partitions...)
		})
}

// reserveOffsets reserves the memory for encoding. Until then, the response shares the metadata with the state.
func (c *offsetReader) reserveOffsets(groups ...kmsg.OffsetFetchResponseGroup) {
	const fields = 20 // of a partition, without its metadata
	size := 0
	for i := range groups {
		for _, t := range groups[i].Topics {
			for j := range t.Partitions {
				size += fields + len(*t.Partitions[j].Metadata)
			}
		}
	}
	c.reserve(size * encodingCost)
}

// fetchOffsets returns the offsets of one group: either all of them or the requested ones.
func (c *offsetReader) fetchOffsets(g *kmsg.OffsetFetchRequestGroup, all, stable bool) kmsg.OffsetFetchResponseGroup {
	rg := kmsg.NewOffsetFetchResponseGroup()
	rg.Group = g.Group
	state, err := c.read(g)
	if errors.Is(err, group.ErrNotAvailable) {
		err = refuse(kerr.NotCoordinator, err.Error())
	}
	rg.ErrorCode = c.groupCode(err)
	switch {
	case err == nil && all:
		rg.Topics = slices.DeleteFunc(allOffsets(state, g.Group), func(t kmsg.OffsetFetchResponseGroupTopic) bool {
			return !c.frame.sees(acl.Topic, t.Topic)
		})
	case err == nil || c.frame.version < 2:
		rg.Topics = c.namedOffsets(state, g, rg.ErrorCode)
	}
	if err == nil && stable && state.HasPendingOffsets(g.Group) {
		c.hideUnstable(state, &rg)
	}
	return rg
}

var errUnstable = refuse(kerr.UnstableOffsetCommit, "an open transaction has an offset for this range")

// hideUnstable replaces the offsets that an open transaction may still change with an error.
func (c *offsetReader) hideUnstable(state *fsm.State, g *kmsg.OffsetFetchResponseGroup) {
	for _, rt := range g.Topics {
		t, ok := state.ReadableTopicByName(rt.Topic)
		for i, p := range rt.Partitions {
			if ok && p.ErrorCode == 0 && state.OffsetPending(g.Group, vtop.Range{Topic: t.ID, Index: p.Partition}) {
				rt.Partitions[i] = offsetAt(nil, g.Group, rt.Topic, p.Partition)
				rt.Partitions[i].ErrorCode = c.groupCode(errUnstable)
			}
		}
	}
}

// namedOffsets returns the offsets that a request lists. groupCode is the error of the group, or 0.
func (c *offsetReader) namedOffsets(state *fsm.State, g *kmsg.OffsetFetchRequestGroup,
	groupCode int16) (out []kmsg.OffsetFetchResponseGroupTopic) {
	for _, t := range distinctTopics(g.Topics) {
		rt := kmsg.NewOffsetFetchResponseGroupTopic()
		rt.Topic, rt.TopicID = t.Topic, t.TopicID
		from, code := state, groupCode // v1 has no top-level error code
		if groupCode == 0 {
			var err error
			if rt.Topic, err = c.authorizedName(state, topicRef{t.Topic, t.TopicID, c.frame.version >= 10}); err != nil {
				from, code = nil, c.groupCode(err)
			}
		}
		for _, index := range distinct(t.Partitions) {
			rp := offsetAt(from, g.Group, rt.Topic, index)
			rp.ErrorCode = code
			rt.Partitions = append(rt.Partitions, rp)
		}
		out = append(out, rt)
	}
	return out
}

// authorizedName returns the name of a topic, and an error if the client may not use it or its id is unknown.
func (c *offsetReader) authorizedName(state *fsm.State, ref topicRef) (string, error) {
	name, known := ref.nameIn(state)
	if !known {
		return "", ref.unknown()
	}
	return name, c.authorizeTopic(name)
}

// offsetReader reads the committed offsets for one request.
type offsetReader struct {
	*call
	groups  *group.Coordinator
	reading *group.Reading
	unready error // if set, groups and reading are nil
}

func newOffsetReader(c *call) *offsetReader {
	r := &offsetReader{call: c}
	if r.groups, r.unready = c.node.Groups(); r.unready == nil {
		r.reading = r.groups.Read()
	}
	return r
}

// read returns a state with the up-to-date offsets of a group.
func (c *offsetReader) read(g *kmsg.OffsetFetchRequestGroup) (*fsm.State, error) {
	if c.unready != nil {
		return nil, c.unready
	}
	if err := c.frame.authorize(acl.Group, g.Group); err != nil {
		return nil, err
	}
	state, err := c.reading.Offsets(c.call, g.Group, g.MemberID, g.MemberEpoch)
	if err == nil {
		err = c.checkMoved(state, g)
	}
	return state, err
}

// offsetAt returns the committed offset of a range, or -1. state may be nil.
func offsetAt(state *fsm.State, id, topic string, index int32) kmsg.OffsetFetchResponseGroupTopicPartition {
	if state != nil {
		if t, ok := state.ReadableTopicByName(topic); ok {
			if o, ok := state.Offset(id, vtop.Range{Topic: t.ID, Index: index}); ok {
				return committed(state, o)
			}
		}
	}
	return committed(state, &fsm.GroupOffset{Range: vtop.Range{Index: index}, Offset: -1, LeaderEpoch: vtop.NoEpoch})
}

func committed(state *fsm.State, o *fsm.GroupOffset) kmsg.OffsetFetchResponseGroupTopicPartition {
	rp := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	rp.Partition, rp.Offset, rp.LeaderEpoch, rp.Metadata = o.Range.Index, int64(o.Offset), -1, &o.Metadata
	if o.Offset >= 0 {
		rp.Offset = int64(pastGap(state, o))
	}
	if rp.Offset == int64(o.Offset) && o.LeaderEpoch != vtop.NoEpoch && !epochAfterRange(state, o) {
		rp.LeaderEpoch = int32(o.LeaderEpoch)
	}
	return rp
}

// allOffsets lists all committed offsets of a group, by topic.
func allOffsets(state *fsm.State, id string) (out []kmsg.OffsetFetchResponseGroupTopic) {
	for o := range state.Offsets(id) {
		t, ok := state.ReadableTopic(o.Range.Topic)
		if !ok {
			continue
		}
		if len(out) == 0 || out[len(out)-1].Topic != t.Name {
			out = append(out, kmsg.OffsetFetchResponseGroupTopic{Topic: t.Name, TopicID: t.ID})
		}
		rt := &out[len(out)-1]
		rt.Partitions = append(rt.Partitions, committed(state, o))
	}
	return out
}
