//go:build cluster

package cluster

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/test/harness"
)

// batchOf returns a batch of exactly size bytes.
func batchOf(size int) batch.Batch {
	build := func(value int) batch.Batch {
		return batch.Build(batch.Spec{Records: []batch.Record{{Value: bytes.Repeat([]byte("v"), value)}}})
	}
	guess := size - 100
	return build(guess + size - len(build(guess)))
}

// The documented limit is 64 MiB. One follower is down during the write. The batch can then only be committed under
// the next leader if that follower gets it from the other's disk.
func TestLimits_TheLargestBatchIsReplicatedAndRead(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	createTopic(t, c, "large", 1, 3, "--config", "max.message.bytes=100000000")
	late := follower(t, c, "large") // this moves the lease
	holder, _ := c.Holder("large", 0)
	late.Kill()
	produce := func(b batch.Batch) int16 {
		req := harness.ProduceRequest("large", 0, -1, 1)
		req.TimeoutMillis, req.Topics[0].Partitions[0].Records = 60_000, b
		resp, err := harness.DialRaw(t, holder.Kafka).Ask(req, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		return resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
	}
	largest := batchOf(64 << 20)
	if above, at := produce(batchOf(64<<20+1)), produce(largest); above != kerr.MessageTooLarge.Code || at != 0 {
		t.Fatalf("one byte above the limit: %v; at the limit: %v", kerr.ErrorForCode(above), kerr.ErrorForCode(at))
	}
	holder.Kill()
	late.Start()
	c.Eventually(time.Minute, "a read from the new leader", func() error {
		next, _ := c.Holder("large", 0)
		part := kmsg.NewFetchRequestTopicPartition()
		part.PartitionMaxBytes = 1
		fetch := kmsg.NewPtrFetchRequest()
		fetch.Version, fetch.Topics = 11, []kmsg.FetchRequestTopic{
			{Topic: "large", Partitions: []kmsg.FetchRequestTopicPartition{part}}}
		if !next.Runs() {
			return kerr.LeaderNotAvailable
		}
		resp, err := harness.DialRaw(t, next.Kafka).Ask(fetch, time.Minute)
		if err != nil {
			return err
		}
		got := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if len(got.RecordBatches) != len(largest) ||
			!bytes.Equal(got.RecordBatches[batch.HeaderSize:], largest[batch.HeaderSize:]) {
			return fmt.Errorf("got %d bytes and the code %d", len(got.RecordBatches), got.ErrorCode)
		}
		return nil
	})
}
