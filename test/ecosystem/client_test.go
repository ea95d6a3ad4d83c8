//go:build cluster

package ecosystem

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/gaps"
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
	return offsets(c.admin.ListEndOffsets(c.r.t.Context(), topic))
}

// offsets returns the positive offsets of a response about one topic.
func offsets(listed kadm.ListedOffsets, err error) (map[int32]int64, error) {
	ends := map[int32]int64{}
	listed.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			ends[o.Partition] = o.Offset
		}
	})
	return ends, cmp.Or(err, listed.Error())
}

// read returns all records of a topic, each range in order. That includes markers, and aborted and open records.
func (c *client) read(topic string, opts ...kgo.Opt) ([]*kgo.Record, error) {
	ends, err := c.ends(topic)
	if err != nil {
		return nil, err
	}
	return c.readTo(topic, ends, opts...)
}

// readCommitted returns the records that a read_committed consumer gets.
func (c *client) readCommitted(topic string) ([]*kgo.Record, error) {
	ends, err := offsets(c.admin.ListCommittedOffsets(c.r.t.Context(), topic))
	if err != nil {
		return nil, err
	}
	records, err := c.readTo(topic, ends, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	return slices.DeleteFunc(records, isMarker), err
}

func isMarker(rec *kgo.Record) bool { return rec.Attrs.IsControl() }

// isCommit reports whether a record is a marker whose key has version 0 and type 1.
func isCommit(rec *kgo.Record) bool { return isMarker(rec) && string(rec.Key) == "\x00\x00\x00\x01" }

func (c *client) readTo(topic string, ends map[int32]int64, opts ...kgo.Opt) ([]*kgo.Record, error) {
	if err := c.refused.Load(); err != nil {
		c.r.must(fmt.Errorf("write the input: %w", *err))
	}
	if len(ends) == 0 {
		return nil, nil
	}
	// A range may end with a marker.
	opts = append(opts, kgo.ConsumeTopics(topic), kgo.FetchMaxWait(200*time.Millisecond), kgo.KeepControlRecords())
	cl, err := kgo.NewClient(append(harness.ClientOptions(c.seeds), opts...)...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := harness.WithLimit(c.r.t.Context(), time.Minute)
	defer cancel()
	if err := gaps.LowerEnds(ctx, cl, topic, ends); err != nil {
		return nil, err
	}
	var records []*kgo.Record
	err = audit.ReadTo(ctx, cl, ends, func(rec *kgo.Record) { records = append(records, rec) })
	return records, err
}

// holds returns nil if the committed records of a topic are exactly the expected ones. A wrong record ends the
// scenario, even if a later read would not return it.
func (c *client) holds(topic string, want []entry) error {
	got, err := c.readCommitted(topic)
	difference := exactly(entries(got), want)
	if difference != nil && !errors.Is(difference, errIncomplete) {
		c.r.must(fmt.Errorf("%s: %w", topic, difference))
	}
	if err = cmp.Or(err, difference); err != nil {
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
