//go:build cluster

package bench

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// BenchmarkCostRestart prints how long a single node takes from its start until it is ready, and until all its ranges
// have a leader that answers. The reference is a node with one record. VTOP_RESTART_MIB sets the amount of unsealed
// data. The page cache stays warm, so a start that reads much would take longer after a reboot.
func BenchmarkCostRestart(b *testing.B) {
	mib, err := strconv.Atoi(os.Getenv("VTOP_RESTART_MIB"))
	if err != nil {
		mib = 2048
	}
	for _, load := range []struct {
		name                  string
		ranges, records, size int
	}{
		{"reference: one record", 1, 1, 100},
		{fmt.Sprintf("%d MiB unsealed", mib), mib/128 + 1, mib * 16, 64 << 10},
		{"5000 ranges", 5000, 5000, 100},
	} {
		b.Run(load.name, func(b *testing.B) {
			// The default election timeout would add a random second or two, and hide the recovery behind it.
			c := harness.Start(b, harness.Options{Nodes: 1, Flags: []string{"--raft-heartbeat", "100ms"}})
			node := c.Nodes[0]
			c.MustCtl("topic", "create", "restart", "--ranges", strconv.Itoa(load.ranges), "--replicas", "1")
			fillRanges(b, c, load.ranges, load.records, load.size)
			node.Kill()
			fmt.Printf("start, %s, after kill -9: %s\n", load.name, timeStart(b, c, load.records))
			began := time.Now()
			node.Stop(time.Minute)
			stopped := ms(time.Since(began))
			fmt.Printf("start, %s, after SIGTERM: %s; stopped in %s\n", load.name, timeStart(b, c, load.records), stopped)
		})
	}
}

// fillRanges writes records to the ranges in turn.
func fillRanges(b *testing.B, c *harness.Cluster, ranges, records, size int) {
	client, err := kgo.NewClient(append(harness.ClientOptions(c.Bootstrap()), kgo.MaxBufferedBytes(32<<20),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	value, result := harness.Payload(1, size), kgo.AbortingFirstErrPromise(client)
	for i := range records {
		client.Produce(b.Context(), &kgo.Record{Topic: "restart", Partition: int32(i % ranges), Value: value},
			result.Promise())
	}
	if err := result.Err(); err != nil {
		b.Fatal(err)
	}
}

// timeStart starts the node, and waits until the end offsets of its ranges add up to the number of records.
func timeStart(b *testing.B, c *harness.Cluster, records int) string {
	return timeStartUntil(b, c, func(found, _ int) bool { return found == records })
}

// timeStartUntil starts the node, and waits until done accepts the sum of the end offsets and the number of answers.
func timeStartUntil(b *testing.B, c *harness.Cluster, done func(found, answers int) bool) string {
	began := time.Now()
	c.Nodes[0].Start()
	c.Nodes[0].WaitReady()
	ready := time.Since(began)
	c.Eventually(2*time.Minute, "all ranges serve", func() error {
		client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...), kgo.RequestRetries(0))
		if err != nil {
			return err
		}
		defer client.Close()
		ctx, cancel := context.WithTimeout(b.Context(), 10*time.Second)
		defer cancel()
		ends, err := kadm.NewClient(client).ListEndOffsets(ctx, "restart")
		found, answers := 0, 0
		ends.Each(func(end kadm.ListedOffset) {
			if end.Err == nil && end.Offset >= 0 {
				found, answers = found+int(end.Offset), answers+1
			}
		})
		if !done(found, answers) {
			return fmt.Errorf("found %d records in %d ranges: %v", found, answers, err)
		}
		return nil
	})
	return fmt.Sprintf("ready in %s, all ranges serve in %s", ms(ready), ms(time.Since(began)))
}
