package kafka

import (
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/topicconfig"
)

// tiers is the part of a node that knows an object store.
type tiers interface {
	// tierOffsets is replica.Engine.TierOffsets. The others are WhyOff and Pause of tiering.Service.
	tierOffsets(r vtop.Range, clientEpoch vtop.Epoch) (local, tiered vtop.EpochOffset, _ error)
	whyNoTiering() error
	tierPause(bytes int) time.Duration
}

func (n onCluster) tierOffsets(r vtop.Range, clientEpoch vtop.Epoch) (local, tiered vtop.EpochOffset, _ error) {
	return n.Engine().TierOffsets(r, clientEpoch)
}

func (n onCluster) whyNoTiering() error { return n.Tiering.WhyOff() }

func (n onCluster) tierPause(bytes int) time.Duration { return n.Tiering.Pause(bytes) }

// tierOffset answers the special timestamps of ListOffsets that are about tiered storage.
func (c *offsetLookup) tierOffset(r vtop.Range, epoch vtop.Epoch, timestamp int64) (local vtop.EpochOffset, err error) {
	none := vtop.EpochOffset{Epoch: -1, Offset: -1}
	tiered, enabled := none, false
	if !isOffsetsRange(r) {
		local, tiered, err = c.node.tierOffsets(r, epoch)
		topic, ok := c.node.State().Topic(r.Topic)
		enabled = ok && c.node.whyNoTiering() == nil && topicconfig.ParseTiering(topic.Settings()).Enabled
	} else {
		local, err = c.node.StartOffset(r, epoch)
	}
	switch {
	case timestamp == latestTieredTimestamp:
		return tiered, err
	case timestamp == pendingUploadTimestamp && !enabled:
		return none, err
	}
	return local, err
}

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

// tierFetch makes the readers of tiered records yield to the producers. The cache serves many readers for one download,
// so the node paces the bytes that it sends too. After a response, the connection gets no tiered records for a while.
// Its other ranges don't wait.
type tierFetch struct {
	// bytes counts the tiered records of the last pass. room is the buffer that they may need, also if none has
	// arrived. held counts the ranges that were left out.
	bytes, room, held int
}

// admit reports whether a read is from the tier. It empties that read while the connection has to pause.
func (t *tierFetch) admit(c *conn, v *view, r vtop.Range, spec *vtop.FetchSpec) bool {
	if v.state.TieredCount() == 0 {
		return false
	}
	if rg, ok := v.state.Range(r); !ok || spec.Offset >= rg.LogStart {
		return false
	}
	t.room += spec.MaxBytes
	if time.Now().Before(c.fetches.tierPauseEnd) {
		spec.MaxBytes, spec.AtLeastOne, t.held = 0, false, t.held+1
	}
	return true
}

// beforeWait returns until, or the earlier end of the pause.
func (t *tierFetch) beforeWait(c *conn, until time.Time) time.Time {
	if t.held > 0 && c.fetches.tierPauseEnd.Before(until) {
		return c.fetches.tierPauseEnd
	}
	return until
}

// watcher returns what a fetch of so many ranges waits on. If all pause, no download concerns it.
func (t *tierFetch) watcher(w *watcher, ranges int) *watcher {
	if t.held == ranges {
		return new(watcher)
	}
	return w
}

// charge begins the pause after a response.
func (t *tierFetch) charge(c *conn) {
	if t.bytes > 0 {
		c.fetches.tierPauseEnd = time.Now().Add(c.server.node.tierPause(t.bytes))
	}
}
