// Package gaps helps the tests that read a topic until they have seen its last offset, which a gap may have.
package gaps

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/gap"
)

// LowerEnds moves the end of each range to before the gaps that its log ends with. It removes a range that has nothing
// else.
func LowerEnds(ctx context.Context, client kmsg.Requestor, topic string, ends map[int32]int64) error {
	req, asked := kmsg.NewPtrListOffsetsRequest(), kmsg.ListOffsetsRequestTopic{Topic: topic}
	for index, end := range ends {
		if end >= gap.Fallback { // every gap ends above that
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = index, -2 // the log start
			p.UnknownTags.Set(gap.Tag, nil)
			asked.Partitions = append(asked.Partitions, p)
		}
	}
	if req.Topics = append(req.Topics, asked); len(asked.Partitions) == 0 {
		return nil
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			var list gap.List
			p.UnknownTags.Each(func(_ uint32, value []byte) { list, err = gap.Decode(value) })
			if p.ErrorCode != 0 {
				err = kerr.ErrorForCode(p.ErrorCode)
			}
			if err != nil {
				return err
			}
			if ends[p.Partition] = int64(list.Back(vtop.Offset(ends[p.Partition]), 1)) + 1; ends[p.Partition] <= p.Offset {
				delete(ends, p.Partition)
			}
		}
	}
	return nil
}
