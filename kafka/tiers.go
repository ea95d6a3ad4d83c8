package kafka

import (
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/topicconfig"
)

// tiers is the part of a Node that knows an object store; replica.Engine and cluster.Node document it. A Node without
// it has every record on its disk.
type tiers interface {
	TierOffsets(r vtop.Range, clientEpoch vtop.Epoch) (local, tiered vtop.EpochOffset, _ error)
	TakesBackups() bool
	TierPause(bytes int) time.Duration
}

// TierOffsets implements tiers.
func (n onCluster) TierOffsets(r vtop.Range, clientEpoch vtop.Epoch) (local, tiered vtop.EpochOffset, _ error) {
	return n.Engine().TierOffsets(r, clientEpoch)
}

// tierOffset answers the special timestamps of ListOffsets that are about tiered storage.
func (c *call) tierOffset(r vtop.Range, epoch vtop.Epoch, timestamp int64) (local vtop.EpochOffset, err error) {
	none := vtop.EpochOffset{Epoch: -1, Offset: -1}
	tiered, enabled := none, false
	if node := c.server.tiers; node != nil && !isOffsetsRange(r) {
		local, tiered, err = node.TierOffsets(r, epoch)
		topic, ok := c.node.State().Topic(r.Topic)
		enabled = ok && node.TakesBackups() && topicconfig.ParseTiering(topic.Config).Enabled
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

// validateTiering refuses settings that a cluster with a store cannot obey. Without a store, they have no effect.
func (c *call) validateTiering(before, after map[string]string) error {
	if node := c.server.tiers; node == nil || !node.TakesBackups() {
		return nil
	}
	return topicconfig.ValidateTiering(before, after)
}
