package pace

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPacer_YieldsToClientsButKeepsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(func() int { return 100 })
		// rate returns the MiB read in the last of many seconds, in each of which the ranges grow by the given MiB.
		rate := func(growth int64) (read int) {
			for range 200 {
				p.Wrote(growth << 20)
				read = 0
				for end := time.Now().Add(time.Second); time.Now().Before(end); read++ {
					if err := p.Take(t.Context(), 1<<20, 0); err != nil {
						t.Fatal(err)
					}
				}
			}
			return read
		}
		if got := rate(20); got < 100 || got > 140 {
			t.Errorf("compaction reads %d MiB/s while its ranges grow by 20 MiB/s", got)
		}
		if got := rate(0); got > 5 {
			t.Errorf("compaction reads %d MiB/s on an overloaded node", got)
		}
	})
}
