package kafka

import (
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
)

// OffsetDelete: v0
//
//   - Deletes committed offsets. A topic that a member subscribes to gets GROUP_SUBSCRIBED_TO_TOPIC. A group whose
//     members are not consumers gets NON_EMPTY_GROUP.
//   - Deleting an offset that does not exist succeeds.

func runOffsetDelete(c *call, req *kmsg.OffsetDeleteRequest, resp *kmsg.OffsetDeleteResponse) {
	state, unready := c.server.metadata()
	var ranges []vtop.Range
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			if r, err := c.findRange(state, unready, t.Topic, p.Partition); err == nil {
				ranges = append(ranges, r)
			}
		}
	}
	var errs []error // one for each range that exists
	groups, err := c.coordinatorFor(req.Group)
	if err == nil {
		errs, err = groups.DeleteOffsets(c, req.Group, ranges)
		c.frame.changed(acl.Group, req.Group, fmt.Sprint("delete the offsets of ", ranges), cmp.Or(err, cmp.Or(errs...)))
	}
	if resp.ErrorCode = c.groupCode(err); err != nil {
		return
	}
	for _, t := range req.Topics {
		rt := kmsg.OffsetDeleteResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			_, err := c.findRange(state, unready, t.Topic, p.Partition)
			if err == nil {
				err, errs = errs[0], errs[1:]
			}
			rt.Partitions = append(rt.Partitions,
				kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: c.groupCode(err)})
		}
		resp.Topics = append(resp.Topics, rt)
	}
}
