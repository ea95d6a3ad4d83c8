package kafka

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
)

// DescribeShareGroupOffsets: v0-1
//
//   - The group's coordinator responds, with all acknowledgements that were answered before. An import reads the start
//     offsets with it.
//   - Without a list of topics, it has those that the client may describe. A range without progress has -1.
//   - The lag of v1 counts the unfinished offsets below the floor, which is about a second old.

func runDescribeShareGroupOffsets(c *call, req *kmsg.DescribeShareGroupOffsetsRequest,
	resp *kmsg.DescribeShareGroupOffsetsResponse) {
	read := newOffsetReader(c).read
	for _, g := range req.Groups {
		rg := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: g.GroupID}
		state, err := read(&kmsg.OffsetFetchRequestGroup{Group: g.GroupID, MemberEpoch: -1})
		parts := &adminParts{call: c}
		switch {
		case err != nil:
		case g.Topics == nil:
			rg.Topics = allShareStarts(c.frame, state, g.GroupID)
		default:
			for _, t := range g.Topics {
				rg.Topics = append(rg.Topics, parts.shareStarts(state, g.GroupID, t))
			}
		}
		err = cmp.Or(err, parts.failure)
		if rg.ErrorCode, rg.ErrorMessage = c.shareAnswer(inAdminGroup, g.GroupID, err); err != nil {
			rg.Topics = nil
		}
		resp.Groups = append(resp.Groups, rg)
	}
}

type (
	topicStarts = kmsg.DescribeShareGroupOffsetsResponseGroupTopic
	rangeStart  = kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition
)

func allShareStarts(f *frame, state *fsm.State, group string) (out []topicStarts) {
	for p := range state.Shares().Of(group) {
		t, ok := state.ReadableTopic(p.Range.Topic)
		if !ok || !f.sees(acl.Topic, t.Name) {
			continue
		}
		if len(out) == 0 || out[len(out)-1].Topic != t.Name {
			out = append(out, topicStarts{Topic: t.Name, TopicID: t.ID})
		}
		rt := &out[len(out)-1]
		rt.Partitions = append(rt.Partitions, shareStart(state, group, p.Range))
	}
	return out
}

func (a *adminParts) shareStarts(state *fsm.State, group string,
	t kmsg.DescribeShareGroupOffsetsRequestGroupTopic) topicStarts {
	out, refused := topicStarts{Topic: t.Topic}, a.authorizeTopic(t.Topic)
	if topic, ok := state.ReadableTopicByName(t.Topic); ok && refused == nil {
		out.TopicID = topic.ID
	}
	for _, index := range t.Partitions {
		rp := shareStart(state, group, vtop.Range{Topic: out.TopicID, Index: index})
		rp.ErrorCode, rp.ErrorMessage = a.answer(refused)
		out.Partitions = append(out.Partitions, rp)
	}
	return out
}

func shareStart(state *fsm.State, group string, id vtop.Range) rangeStart {
	rp := rangeStart{Partition: id.Index, StartOffset: -1, LeaderEpoch: -1, Lag: -1}
	if p, ok := state.Shares().Get(group, id); ok {
		r, _ := state.Range(id)
		end := max(r.Floor, p.End())
		rp.StartOffset, rp.LeaderEpoch, rp.Lag = int64(p.Start), int32(r.LastEpoch), p.Lag(end, r.AllGaps())
	}
	return rp
}
