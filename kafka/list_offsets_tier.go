package kafka

import (
	"sync"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// maxTierSearches limits the parallel searches of all requests together (I13). Beyond that, a request searches one
// range itself. They hold no records while they wait for the store, and the node limits those that read.
const maxTierSearches = 64

// searchTiers runs the searches by time of a request's tiered ranges.
func (c *offsetLookup) searchTiers(state *fsm.State) map[vtop.Range]*timeSearch {
	if state.TieredCount() == 0 {
		return nil
	}
	var running sync.WaitGroup
	defer running.Wait()
	results := map[vtop.Range]*timeSearch{}
	for _, t := range c.req.Topics {
		topic, exists := state.ReadableTopicByName(t.Topic)
		if !exists || c.authorizeTopic(t.Topic) != nil {
			continue
		}
		for _, p := range t.Partitions {
			rg, exists := state.Range(vtop.Range{Topic: topic.ID, Index: p.Partition})
			if !exists || !rg.Tiered() || !searches(p) || !hasTimestamp(c.req.Version, p.Timestamp) ||
				c.named[namedRange{t.Topic, p.Partition}] > 1 {
				continue
			}
			result := new(timeSearch)
			search := func() { *result = *c.visibleTime(rg.ID, &p) }
			switch results[rg.ID] = result; {
			case c.Err() != nil:
				result.err = vtop.ErrClosed
			case c.server.tierSearches.TryAcquire(1):
				running.Go(func() {
					defer c.server.tierSearches.Release(1)
					search()
				})
			default:
				search()
			}
		}
	}
	return results
}
