package kafka

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
)

// DeleteShareGroupOffsets: v0
//
//   - Deletes the progress of a share group without members for some topics. If it reads them again, it begins as a new
//     group does.
//   - A topic in which it has no progress gets UNKNOWN_TOPIC_OR_PARTITION.

func runDeleteShareGroupOffsets(c *call, req *kmsg.DeleteShareGroupOffsetsRequest,
	resp *kmsg.DeleteShareGroupOffsetsResponse) {
	groups, err := c.coordinatorFor(req.GroupID)
	if err == nil {
		var names []string
		for _, t := range req.Topics {
			names = append(names, t.Topic)
		}
		var starts []fsm.ShareStart
		parts := &adminParts{call: c}
		for _, name := range distinct(names) {
			some, refused := parts.noShareStarts(req.GroupID, name)
			rt := kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: name}
			if rt.ErrorCode, rt.ErrorMessage = parts.answer(refused); refused == nil {
				rt.TopicID = some[0].Range.Topic
			}
			starts, resp.Topics = append(starts, some...), append(resp.Topics, rt)
		}
		if err = parts.failure; err == nil {
			err = groups.ResetShares(c, req.GroupID, starts, false)
		}
		c.frame.changed(acl.Group, req.GroupID, fmt.Sprintf("delete the start offsets of %q", names), err)
	}
	if resp.ErrorCode, resp.ErrorMessage = c.shareAnswer(inAdminGroup, req.GroupID, err); err != nil {
		resp.Topics = nil
	}
}

// noShareStarts returns the starts that delete a group's progress for a topic. Without an error, it returns some.
func (a *adminParts) noShareStarts(group, topic string) (starts []fsm.ShareStart, _ error) {
	state, unready := a.server.metadata()
	first, err := a.findRange(state, unready, topic, 0)
	if err != nil {
		return nil, err
	}
	for r := range state.RangesOfTopic(first.Topic) {
		if _, has := state.Shares().Get(group, r.ID); has {
			starts = append(starts, fsm.ShareStart{Range: r.ID, Offset: fsm.NoShareStart})
		}
	}
	if len(starts) == 0 {
		return nil, refuse(kerr.UnknownTopicOrPartition, "the group has no offsets for this topic")
	}
	return starts, nil
}
