package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/gap"
)

// pastGap returns where a group continues. Many clients commit nothing for a gap, so Kafka's tools would show all of it
// as lag, and retention could leave the group out of range. So an offset in a gap becomes the end of the gap.
//
// The end has no epoch. With its own, a group that has read lost records would find the truncation at every start, and
// an application of franz-go that stops at an error would never get past it.
func pastGap(state *fsm.State, o *fsm.GroupOffset) vtop.Offset {
	rg, ok := state.Range(o.Range)
	if t, _ := state.Topic(o.Range.Topic); !ok || t.Source != nil { // an import may not have reached the gap
		return o.Offset
	}
	return rg.AllGaps().Past(o.Offset)
}

// addGaps puts the gaps of a range into its answer, if the request has gap.Tag.
func addGaps(rp *kmsg.ListOffsetsResponseTopicPartition, p *kmsg.ListOffsetsRequestTopicPartition, state *fsm.State,
	r vtop.Range) {
	p.UnknownTags.Each(func(tag uint32, _ []byte) {
		if rg, ok := state.Range(r); tag == gap.Tag && ok && len(rg.AllGaps()) > 0 {
			rp.UnknownTags.Set(gap.Tag, rg.AllGaps().Encode())
		}
	})
}
