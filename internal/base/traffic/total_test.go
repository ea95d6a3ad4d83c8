package traffic

import (
	"testing"
	"time"

	"github.com/vtop-log/vtop"
)

func TestTotalRates_CountEachBatchOnce(t *testing.T) {
	var table Table
	conn := table.Open("host", processStart)
	var got, want float64
	for i := range 400 {
		now := processStart.Add(time.Duration(i) * Window / 40)
		if i%40 == 3 {
			got += table.TotalRates(now).ProducedBytes * Window.Seconds()
		}
		if i < 300 && i%90 < 30 { // bursts, and pauses that are longer than a window
			conn.Produced(vtop.Range{Index: int32(i % 7)}, 1, int64(10*i), now)
			want += float64(10 * i)
		}
	}
	if got != want {
		t.Errorf("the windows add up to %v bytes, want %v", got, want)
	}
}
