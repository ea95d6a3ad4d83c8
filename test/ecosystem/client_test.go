//go:build cluster

package ecosystem

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/test/harness"
)

// ranges is the number of ranges in most topics: one leader on each node.
const ranges = 3

// client writes the input of a program and reads its output.
type client struct {
	r        *run
	seeds    []string
	producer *kgo.Client
	admin    *kadm.Client
	refused  atomic.Pointer[error] // the first error of write
}

func newClient(r *run, seeds []string) *client {
	cl, err := kgo.NewClient(append(harness.ClientOptions(seeds), kgo.UnknownTopicRetries(-1))...)
	r.must(err)
	r.t.Cleanup(cl.Close)
	return &client{r: r, seeds: seeds, producer: cl, admin: kadm.NewClient(cl)}
}

func (c *client) bootstrap() string { return strings.Join(c.seeds, ",") }

// create creates topics with a replica on every node.
func (c *client) create(count int32, configs map[string]*string, topics ...string) {
	for _, topic := range topics {
		c.r.eventually("topic "+topic, func() error {
			_, err := c.admin.CreateTopic(c.r.t.Context(), count, int16(len(c.seeds)), configs, topic)
			if errors.Is(err, kerr.TopicAlreadyExists) { // an earlier attempt timed out
				return nil
			}
			return err
		})
	}
}

func record(topic, key, value string) *kgo.Record {
	return &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}
}

// write sends a record without waiting. If that fails, the next read ends the scenario.
func (c *client) write(rec *kgo.Record) {
	c.producer.Produce(c.r.t.Context(), rec, func(_ *kgo.Record, err error) {
		if err != nil {
			c.refused.CompareAndSwap(nil, &err)
		}
	})
}

// ends returns the end offset of each range that has been written to.
func (c *client) ends(topic string) (map[int32]int64, error) {
	listed, err := c.admin.ListEndOffsets(c.r.t.Context(), topic)
	ends := map[int32]int64{}
	for index, o := range listed[topic] {
		if o.Offset > 0 {
			ends[index] = o.Offset
		}
	}
	return ends, cmp.Or(err, listed.Error())
}

// read returns all records of a topic, each range in order.
func (c *client) read(topic string, opts ...kgo.Opt) ([]*kgo.Record, error) {
	if err := c.refused.Load(); err != nil {
		c.r.must(fmt.Errorf("write the input: %w", *err))
	}
	ends, err := c.ends(topic)
	if err != nil || len(ends) == 0 {
		return nil, err
	}
	opts = append(opts, kgo.ConsumeTopics(topic), kgo.FetchMaxWait(200*time.Millisecond))
	cl, err := kgo.NewClient(append(harness.ClientOptions(c.seeds), opts...)...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := harness.WithLimit(c.r.t.Context(), time.Minute)
	defer cancel()
	var records []*kgo.Record
	err = audit.ReadTo(ctx, cl, ends, func(rec *kgo.Record) { records = append(records, rec) })
	return records, err
}

// holds returns nil if a topic has exactly the expected records.
func (c *client) holds(topic string, want []entry) error {
	got, err := c.read(topic)
	if err = cmp.Or(err, exactly(entries(got), want)); err != nil {
		return fmt.Errorf("%s: %w", topic, err)
	}
	return nil
}

// committedAll returns nil if a group has committed the end of every range of a topic.
func (c *client) committedAll(group, topic string) error {
	ends, err := c.ends(topic)
	if err != nil {
		return err
	}
	committed, err := c.admin.FetchOffsets(c.r.t.Context(), group)
	if err != nil {
		return err
	}
	for index, end := range ends {
		if at := committed[topic][index].At; at != end {
			return fmt.Errorf("group %s committed offset %d of %s/%d, want %d", group, at, topic, index, end)
		}
	}
	return nil
}

// waitCompacted waits until compaction has removed records from every range of a topic.
func (c *client) waitCompacted(topic string) {
	c.r.eventually("compaction of "+topic, func() error {
		records, err := c.read(topic)
		if err != nil || len(records) == 0 {
			return cmp.Or(err, errors.New("no records"))
		}
		count, end := map[int32]int64{}, map[int32]int64{}
		for _, rec := range records {
			count[rec.Partition]++
			end[rec.Partition] = rec.Offset + 1
		}
		for index := range end {
			if count[index] == end[index] {
				return fmt.Errorf("range %d still has all %d records", index, count[index])
			}
		}
		return nil
	})
}
