package kafka

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/topicconfig"
)

// tierSearchMemory limits the parallel searches of all requests together (I13). Each holds a batch, and up to
// tierSearchRead of others. So about 64 run with the default max.message.bytes. Beyond that, a request searches one
// range itself, with the memory that it has reserved.
const tierSearchMemory, tierSearchRead = 128 << 20, 1 << 20

// searchTiers runs the searches by time of a request's tiered ranges.
func (c *call) searchTiers(state *fsm.State, req *kmsg.ListOffsetsRequest,
	named map[namedRange]int) map[vtop.Range]*timeSearch {
	if state.TieredCount() == 0 {
		return nil
	}
	var running sync.WaitGroup
	defer running.Wait()
	results := map[vtop.Range]*timeSearch{}
	for _, t := range req.Topics {
		topic, exists := state.ReadableTopicByName(t.Topic)
		if !exists || c.authorizeTopic(t.Topic) != nil {
			continue
		}
		memory := int64(topicconfig.ParseProduce(topic.Settings()).MaxBatch + tierSearchRead)
		for _, p := range t.Partitions {
			rg, exists := state.Range(vtop.Range{Topic: topic.ID, Index: p.Partition})
			if !exists || !rg.Tiered() || !searches(p) || !hasTimestamp(req.Version, p.Timestamp) ||
				named[namedRange{t.Topic, p.Partition}] > 1 {
				continue
			}
			result := new(timeSearch)
			search := func() { *result = *c.visibleTime(rg.ID, &p, req.IsolationLevel == 1) }
			switch results[rg.ID] = result; {
			case c.Err() != nil:
				result.err = vtop.ErrClosed
			case c.server.tierSearches.TryAcquire(memory):
				running.Go(func() {
					defer c.server.tierSearches.Release(memory)
					search()
				})
			default:
				search()
			}
		}
	}
	return results
}
