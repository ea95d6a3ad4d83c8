package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// CreatePartitions: v0-3
//
//   - The count is the new total. It must be higher than the current one, or the error is INVALID_PARTITIONS.
//     Existing records do not move.
//   - An assignment lists the brokers of each new range. Their number must be the topic's replication factor.

func runCreatePartitions(c *call, kreq kmsg.Request) (kmsg.Response, error) {
	req := kreq.(*kmsg.CreatePartitionsRequest)
	resp := req.ResponseKind().(*kmsg.CreatePartitionsResponse)
	ctx, cancel := c.within(req.TimeoutMillis)
	defer cancel()
	c.catchUpForChange()
	for i := range req.Topics {
		t := &req.Topics[i]
		rt := kmsg.NewCreatePartitionsResponseTopic()
		rt.Topic = t.Topic
		if err := c.createPartitions(ctx, t, req.ValidateOnly); err != nil {
			rt.ErrorCode, rt.ErrorMessage = c.adminAnswer(err)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp, nil
}

func (c *call) createPartitions(ctx context.Context, t *kmsg.CreatePartitionsRequestTopic, validateOnly bool) error {
	if err := c.node.Ready(); err != nil {
		return err
	}
	v := viewOf(c.node)
	topic, ok := v.state.TopicByName(t.Topic)
	switch {
	case t.Topic == fsm.OffsetsTopic.Name:
		return errInternalTopic
	case !ok:
		return fmt.Errorf("%w: %q", vtop.ErrUnknownRange, t.Topic)
	case t.Count <= topic.Ranges || t.Count > fsm.MaxRangesPerTopic:
		return refuse(kerr.InvalidPartitions,
			fmt.Sprintf("%d partitions: topic %q has %d; the new count must be higher, and at most %d",
				t.Count, t.Topic, topic.Ranges, fsm.MaxRangesPerTopic))
	}
	placed, err := v.addedPlacement(topic, t)
	if err != nil || validateOnly {
		return err
	}
	return c.node.CreateRanges(ctx, topic.ID, topic.Ranges, t.Count, placed)
}
