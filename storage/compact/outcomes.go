package compact

import (
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// outcomes finds the batches of one segment that belong to an aborted transaction.
type outcomes struct {
	spans Spans
	// ahead has the spans that begin after the last batch.
	ahead []vtop.AbortedSpan
	// until has the marker of each producer's latest aborted span that has begun. It is nil until ahead is loaded.
	until map[int64]vtop.Offset
}

// aborted reports whether a batch has records of an aborted transaction. Call it in the order of the log.
func (o *outcomes) aborted(b batch.Batch) (_ bool, err error) {
	if !b.IsTransactional() || b.IsControl() {
		return false, nil
	}
	if o.spans == nil {
		return false, fmt.Errorf("the batch at offset %d is transactional, but its outcome is unknown", b.BaseOffset())
	}
	if o.until == nil {
		if o.ahead, err = o.spans.Aborted(); err != nil {
			return false, err
		}
		o.until = map[int64]vtop.Offset{}
	}
	for ; len(o.ahead) > 0 && o.ahead[0].First <= b.BaseOffset(); o.ahead = o.ahead[1:] {
		o.until[o.ahead[0].ProducerID] = o.ahead[0].Marker
	}
	return b.BaseOffset() < o.until[b.ProducerID()], nil
}
