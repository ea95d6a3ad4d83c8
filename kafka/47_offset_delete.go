package kafka

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
)

// OffsetDelete: v0
//
//   - Deletes committed offsets. A topic that a member subscribes to gets GROUP_SUBSCRIBED_TO_TOPIC. A group whose
//     members are not consumers gets NON_EMPTY_GROUP.
//   - Deleting an offset that does not exist succeeds.

func runOffsetDelete(c *call, kreq kmsg.Request) (kmsg.Response, error) {
	req := kreq.(*kmsg.OffsetDeleteRequest)
	resp := req.ResponseKind().(*kmsg.OffsetDeleteResponse)
	state, unready := c.server.metadata()
	var ranges []vtop.Range
	names := map[vtop.TopicID]string{}
	var indexes []int
	for i := range req.Topics {
		t, known := state.ReadableTopicByName(req.Topics[i].Topic)
		for _, p := range req.Topics[i].Partitions {
			if !known || p.Partition < 0 || p.Partition >= t.Ranges {
				indexes = append(indexes, -1)
				continue
			}
			indexes = append(indexes, len(ranges))
			ranges = append(ranges, vtop.Range{Topic: t.ID, Index: p.Partition})
			names[t.ID] = t.Name
		}
	}
	errs, err := c.deleteOffsets(req.Group, ranges, names)
	if resp.ErrorCode = c.groupCode(err); err != nil {
		return resp, nil
	}
	for i := range req.Topics {
		rt := kmsg.NewOffsetDeleteResponseTopic()
		rt.Topic = req.Topics[i].Topic
		for _, p := range req.Topics[i].Partitions {
			rp := kmsg.NewOffsetDeleteResponseTopicPartition()
			rp.Partition = p.Partition
			own := unlessUnready(unready, fmt.Errorf("%w: %s/%d", vtop.ErrUnknownRange, rt.Topic, p.Partition))
			if at := indexes[0]; at >= 0 {
				own = errs[at]
			}
			indexes = indexes[1:]
			rp.ErrorCode = c.groupCode(own)
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp, nil
}

func (c *call) deleteOffsets(id string, ranges []vtop.Range, names map[vtop.TopicID]string) ([]error, error) {
	groups, err := c.node.Groups()
	if err != nil {
		return nil, err
	}
	return groups.DeleteOffsets(c, id, ranges, func(r vtop.Range) string { return names[r.Topic] })
}
