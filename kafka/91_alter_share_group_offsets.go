package kafka

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

// AlterShareGroupOffsets: v0
//
//   - Sets where a share group without members continues, and creates the group if necessary. The group forgets which
//     records it has finished, and how often it got the others. With -1, it has not begun in that partition.
//   - An offset below the start of the log means that start. One above the end gets OFFSET_OUT_OF_RANGE, because the
//     group would skip records that are not written yet.

// floorWait is how long an offset above the floor of its range is given to be reported as written.
const floorWait = 5 * time.Second

func runAlterShareGroupOffsets(c *call, req *kmsg.AlterShareGroupOffsetsRequest,
	resp *kmsg.AlterShareGroupOffsetsResponse) {
	groups, err := c.coordinatorFor(req.GroupID)
	if err == nil {
		var starts []fsm.ShareStart
		parts := &adminParts{call: c}
		starts, resp.Topics = parts.checkShareStarts(req.Topics)
		if err = parts.failure; err == nil {
			err = groups.ResetShares(c, req.GroupID, starts, true)
		}
		c.frame.changed(acl.Group, req.GroupID, fmt.Sprint("set the start offsets ", starts), err)
	}
	if resp.ErrorCode, resp.ErrorMessage = c.shareAnswer(inAdminGroup, req.GroupID, err); err != nil {
		resp.Topics = nil
	}
}

// checkShareStarts returns the valid starts, and an answer for each partition. If one is listed twice, the last counts.
func (a *adminParts) checkShareStarts(topics []kmsg.AlterShareGroupOffsetsRequestTopic) (
	starts []fsm.ShareStart, answers []kmsg.AlterShareGroupOffsetsResponseTopic) {
	state, unready := a.server.metadata()
	until := time.Now().Add(floorWait)
	for _, t := range topics {
		rt := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			r, err := a.findRange(state, unready, t.Topic, p.Partition)
			start := fsm.ShareStart{Range: r, Offset: vtop.Offset(p.StartOffset)}
			if err == nil {
				rt.TopicID, err = r.Topic, checkShareStart(a, a.node, start, until)
			}
			if err == nil {
				starts = append(starts, start)
			}
			code, message := a.answer(err)
			rt.Partitions = append(rt.Partitions, kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: p.Partition,
				ErrorCode: code, ErrorMessage: message})
		}
		answers = append(answers, rt)
	}
	slices.Reverse(starts)
	slices.SortStableFunc(starts, func(a, b fsm.ShareStart) int { return a.Range.Compare(b.Range) })
	return slices.CompactFunc(starts, func(a, b fsm.ShareStart) bool { return a.Range == b.Range }), answers
}

func checkShareStart(ctx context.Context, node Node, start fsm.ShareStart, until time.Time) error {
	const pause = 50 * time.Millisecond
	for {
		switch r, ok := node.State().Range(start.Range); {
		case !ok:
			return refuse(kerr.UnknownTopicOrPartition, "a share group cannot read this partition")
		case start.Offset < fsm.NoShareStart:
			return refusef(kerr.InvalidRequest, "start offset %d: want -1 or more", start.Offset)
		case start.Offset <= max(r.Floor, r.Start()):
			return nil
		case time.Now().After(until) || wait.Sleep(ctx, pause) != nil:
			return refusef(kerr.OffsetOutOfRange, "start offset %d: want at most %d, where the partition is known to end",
				start.Offset, r.Floor)
		}
	}
}
