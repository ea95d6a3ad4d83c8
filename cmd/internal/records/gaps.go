package records

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/gap"
)

// noteGaps remembers the gaps that a vtop has named in its answer. Other servers name none.
func (s *session) noteGaps(p kmsg.ListOffsetsResponseTopicPartition) {
	s.gaps.Delete(p.Partition)
	p.UnknownTags.Each(func(tag uint32, value []byte) {
		if gaps, err := gap.Decode(value); tag == gap.Tag && err == nil {
			s.gaps.Store(p.Partition, gaps)
		}
	})
}

// gapsOf returns the gaps of a range, as of the last answer about its offsets.
func (s *session) gapsOf(index int32) gap.List {
	stored, _ := s.gaps.Load(index)
	gaps, _ := stored.(gap.List)
	return gaps
}
