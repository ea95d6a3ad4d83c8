package records

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/gap"
)

// taggedRanges limits the ranges in one request for gaps. A node refuses a request with more than 128 tags.
const taggedRanges = 100

// findGaps returns the gaps of ranges with the given ends. It asks only about long logs, because every gap ends above
// gap.Fallback.
func (s *session) findGaps(ctx context.Context, ranges []int32, ends map[int32]int64) (map[int32]gap.List, error) {
	gaps := map[int32]gap.List{}
	long := slices.DeleteFunc(slices.Clone(ranges), func(index int32) bool { return ends[index] < gap.Fallback })
	for some := range slices.Chunk(long, taggedRanges) {
		if err := s.listOffsets(ctx, some, atStart, false, map[int32]int64{}, gaps); err != nil {
			return nil, s.withOutage(ctx, err, "read", some...)
		}
	}
	return gaps, nil
}

// noteGaps adds the gaps that a vtop has named in its answer. Other servers name none. gaps may be nil.
func noteGaps(gaps map[int32]gap.List, p kmsg.ListOffsetsResponseTopicPartition) {
	p.UnknownTags.Each(func(tag uint32, value []byte) {
		if list, err := gap.Decode(value); tag == gap.Tag && err == nil && gaps != nil {
			gaps[p.Partition] = list
		}
	})
}
