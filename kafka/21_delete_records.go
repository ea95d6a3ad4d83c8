package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/topicconfig"
)

// DeleteRecords: v0-2
//
//   - Advances the log start of ranges that this node leads to the given offset; -1 means the high watermark. An
//     offset below the log start changes nothing. The response has the log start after the change was applied.
//   - An offset above the high watermark gets OFFSET_OUT_OF_RANGE.
//   - A topic whose cleanup.policy is only compact gets POLICY_VIOLATION, because it would lose the values of keys.

func runDeleteRecords(c *call, req *kmsg.DeleteRecordsRequest, resp *kmsg.DeleteRecordsResponse) {
	ctx, cancel := c.within(req.TimeoutMillis)
	defer cancel()
	for i := range req.Topics {
		t := &req.Topics[i]
		rt := kmsg.NewDeleteRecordsResponseTopic()
		rt.Topic = t.Topic
		for _, p := range t.Partitions {
			rp := kmsg.NewDeleteRecordsResponseTopicPartition()
			rp.Partition, rp.LowWatermark = p.Partition, -1
			start, err := c.deleteRecords(ctx, t.Topic, p.Partition, vtop.Offset(p.Offset))
			if err != nil {
				rp.ErrorCode = c.readCode(err)
			} else {
				rp.LowWatermark = int64(start)
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
}

func (c *call) deleteRecords(ctx context.Context, name string, index int32, before vtop.Offset) (vtop.Offset, error) {
	state, unready := c.server.metadata()
	r, err := c.findRange(state, unready, name, index)
	if err != nil {
		return -1, err
	}
	if name == fsm.OffsetsTopic.Name {
		return -1, errInternalTopic
	}
	if err := checkDeletable(c.node, state, r); err != nil {
		return -1, err
	}
	if before < -1 {
		return -1, fmt.Errorf("%w: %d", vtop.ErrOffsetOutOfRange, before)
	}
	start, err := c.node.DeleteRecords(ctx, r, before)
	c.frame.changed(acl.Topic, name, fmt.Sprintf("delete the records of %s/%d before offset %d", name, index, before), err)
	return start, err
}

// checkDeletable refuses a range whose topic is imported or only compacted. As in Kafka, only the leader reports the
// latter.
func checkDeletable(node Node, state *fsm.State, r vtop.Range) error {
	topic, _ := state.ReadableTopic(r.Topic)
	if err := imports.CheckOpen(topic, "delete records of"); err != nil {
		return err
	}
	if cfg := topicconfig.Parse(topic.Settings()); !cfg.Compact || cfg.Delete {
		return nil
	}
	if _, err := node.StartOffset(r, vtop.AnyEpoch); err != nil {
		return err
	}
	return refusef(kerr.PolicyViolation, "cannot delete records of topic %q: its cleanup.policy is compact; "+
		"set it to compact,delete first", topic.Name)
}
