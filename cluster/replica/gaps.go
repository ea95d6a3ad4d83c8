package replica

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
)

// appendGap appends the range's last gap, unless the log has it. It runs before the leadership appends anything else.
// Clients learn no end below the gap's, because a group whose offset is inside it would reset its position.
func (l *leadership) appendGap(rg *fsm.Range) error {
	next := rg.AllGaps().Next()
	if l.closed != nil || l.start >= next {
		return nil
	}
	l.start = next
	return l.log.AppendGap(l.epoch, next)
}

// deletedGap returns an empty batch that leads a reader to the log start, or nil if records were deleted in between.
// Most clients would answer "out of range" by going to the end of the log, past the records after the gap.
func deletedGap(st *fsm.State, r vtop.Range, offset, start vtop.Offset) batch.Batch {
	rg, ok := st.Range(r)
	if !ok || rg.AllGaps().Past(offset) < start {
		return nil
	}
	epoch, _ := rg.Epochs.At(start)
	return batch.Empty(offset, start-1, epoch)
}
