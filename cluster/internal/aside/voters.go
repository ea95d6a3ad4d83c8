package aside

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

const (
	// askTimeout limits one call of Config.LogEnds.
	askTimeout = 2 * time.Second
	// maxAsks is the number of replicas in one call.
	maxAsks = 4096
)

// positions has, for each range, the offsets below which its healthy voters have synced the range's records.
type positions map[vtop.Range][]vtop.Offset

// askVoters measures the positions of some ranges (I12). The metadata's own figures would also count a voter that has
// lost its disk or a segment since, and the item may then be the copy that saves the range.
func (s *Sweeper) askVoters(ctx context.Context, ranges map[vtop.Range]*fsm.Range) positions {
	asks := map[vtop.NodeName][]controller.Ask{}
	for _, rg := range ranges {
		for _, rep := range rg.Replicas {
			if rep.CanVote() {
				asks[rep.Node] = append(asks[rep.Node], controller.Ask{Range: rg.ID, Replica: rep.ID})
			}
		}
	}
	found := positions{}
	var mu sync.Mutex
	var calls sync.WaitGroup
	for node, all := range asks {
		for some := range slices.Chunk(all, maxAsks) {
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, askTimeout)
				defer cancel()
				ends, _ := s.cfg.LogEnds(ctx, node, some) // a voter that does not answer does not count
				mu.Lock()
				defer mu.Unlock()
				for _, e := range ends {
					if !e.Damaged {
						found[e.Range] = append(found[e.Range], ranges[e.Range].ProvenEnd(e.End, e.LastEpoch))
					}
				}
			})
		}
	}
	calls.Wait()
	return found
}

// confirm completes a verdict that needs a majority of the voters.
func (p positions) confirm(rg *fsm.Range, v verdict) verdict {
	have, voters := 0, len(rg.Voters())
	for _, end := range p[rg.ID] {
		if end >= v.need {
			have++
		}
	}
	reason := fmt.Sprintf("%d of %s %s its committed records", have, phrase.Counted(voters, "voter"),
		phrase.Plural(have, "confirms that it has", "confirm that they have"))
	if have <= voters/2 {
		return verdict{fate: Waits, reason: "only " + reason}
	}
	v.reason = reason
	return v
}
