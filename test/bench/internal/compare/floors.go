package compare

import (
	"time"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/harness"
)

// floors writes one record to each range, and measures the reports that this causes in Raft's log.
func floors(ranges int32) func(*entrant) func() {
	return func(e *entrant) func() {
		p := e.topic(ranges).Connect(Immediate)
		e.atEnd(p.Close)
		value, node := harness.Payload(1, 100), e.system.cluster.Nodes[0]
		const reported = 1500 * time.Millisecond // leaders report once a second
		return func() {
			e.settle()
			before := measure.RaftBytes(e, node)
			c := e.phase("", func() {
				for range ranges {
					p.Send(value, nil)
				}
				p.Flush()
				time.Sleep(reported)
			})
			e.note(c, "bytes in Raft's log/range", (measure.RaftBytes(e, node)-before)/float64(ranges))
		}
	}
}
