package kafka

import (
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/inside"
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

func (n onCluster) whyNoTiering() error { return inside.Of(n).Tiering().WhyOff() }

func (n onCluster) tierPause(bytes int) time.Duration { return inside.Of(n).Tiering().Pause(bytes) }

// tierOffset answers the special timestamps of ListOffsets that are about tiered storage.
func (c *offsetLookup) tierOffset(r vtop.Range, epoch vtop.Epoch, timestamp int64) (local vtop.EpochOffset, err error) {
	none := vtop.EpochOffset{Epoch: -1, Offset: -1}
	tiered, enabled := none, false
	if node := c.server.tiers; node != nil && !isOffsetsRange(r) {
		local, tiered, err = node.tierOffsets(r, epoch)
		topic, ok := c.node.State().Topic(r.Topic)
		enabled = ok && node.whyNoTiering() == nil && topicconfig.ParseTiering(topic.Settings()).Enabled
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
