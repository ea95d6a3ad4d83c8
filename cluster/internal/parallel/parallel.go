// Package parallel runs one call for each of several peers, with a limit on the calls in flight (I13).
package parallel

import "golang.org/x/sync/errgroup"

// limit is the number of calls that Each runs at the same time.
const limit = 16

// Each calls do for 0 to n-1, and returns when all calls have returned.
func Each(n int, do func(i int)) {
	var group errgroup.Group
	group.SetLimit(limit)
	for i := range n {
		group.Go(func() error { do(i); return nil })
	}
	_ = group.Wait() // no call fails
}
