package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/imports"
)

// CreatePartitions: v0-3
//
//   - The count is the new total. It must be higher than the current one, or the error is INVALID_PARTITIONS.
//     Existing records do not move.
//   - An assignment lists the brokers of each new range. Their number must be the topic's replication factor.

func runCreatePartitions(c *call, req *kmsg.CreatePartitionsRequest, resp *kmsg.CreatePartitionsResponse) {
	ctx, cancel := c.within(req.TimeoutMillis)
	defer cancel()
	for i := range req.Topics {
		t := &req.Topics[i]
		rt := kmsg.NewCreatePartitionsResponseTopic()
		rt.Topic = t.Topic
		rt.ErrorCode, rt.ErrorMessage = c.adminAnswer(c.frame.change(acl.Topic, t.Topic, fmt.Sprint(t.Count, " ranges"),
			req.ValidateOnly, func() error { return createPartitions(ctx, c.server, t, req.ValidateOnly) }))
		resp.Topics = append(resp.Topics, rt)
	}
}

func createPartitions(ctx context.Context, s *Server, t *kmsg.CreatePartitionsRequestTopic, validateOnly bool) error {
	topic, err := changeableTopic(s, t.Topic)
	if err != nil {
		return err
	}
	if err := imports.CheckOpen(topic, "add partitions to"); err != nil {
		return err
	}
	if t.Count <= topic.Ranges || t.Count > fsm.MaxRangesPerTopic {
		return refusef(kerr.InvalidPartitions,
			"%s: topic %q has %d; the new count must be higher, and at most %d", phrase.Counted(t.Count, "partition"),
			t.Topic, topic.Ranges, fsm.MaxRangesPerTopic)
	}
	placed, err := viewOf(s.node).addedPlacement(topic, t)
	if err != nil || validateOnly {
		return err
	}
	return s.node.CreateRanges(ctx, topic.ID, topic.Ranges, t.Count, placed)
}
