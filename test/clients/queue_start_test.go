//go:build cluster

package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// These tests have a range on each of three nodes, and clients and groups with their default settings.
const spreadRanges = 3

// Each poll takes seconds, and a producer goes on meanwhile. librdkafka fetches from one node for each poll.
func TestQueue_ANewGroupGetsAllThatFollowsItsFirstJob(t *testing.T) {
	eachShareClient(t, vtop{harness.Start(t, harness.Options{Nodes: 3})}, func(x *cell) error {
		const old = 30
		if err := errors.Join(x.makeTopic(spreadRanges), x.write(spreadRanges, 0, old, kgo.NoCompression())); err != nil {
			return err
		}
		member, next, err := x.firstJob(command{PollMillis: 3000}, old)
		first := next
		for range 40 {
			if next += spreadRanges; err == nil {
				time.Sleep(100 * time.Millisecond)
				err = x.write(spreadRanges, next-spreadRanges, spreadRanges, kgo.NoCompression())
			}
		}
		if err != nil {
			return err
		}
		if _, err := awaitJobs(member, first, next, 1); err != nil {
			return err
		}
		if slices.ContainsFunc(member.got(), func(r record) bool { return r.value < value(old) }) {
			return errors.New("the group has got a record that was written before it existed")
		}
		return nil
	})
}

func TestQueue_ANewGroupGetsAllOfAnOpenTransaction(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3})
	eachShareClient(t, vtop{c}, func(x *cell) error {
		const open = 10
		args := []string{"group", "alter", x.topic, "--config", "share.isolation.level=read_committed"}
		if _, said, code := c.Nodes[0].Ctl(args...); code != 0 {
			return fmt.Errorf("%v: exit %d: %s", args, code, said)
		}
		producer, err := x.open(kgo.TransactionalID(x.topic), kgo.TransactionTimeout(5*time.Minute),
			kgo.RecordPartitioner(kgo.ManualPartitioner()))
		if err != nil {
			return err
		}
		defer producer.Close()
		err = errors.Join(x.makeTopic(spreadRanges), producer.BeginTransaction())
		for id := range open { // range 0 stays free for the first job
			r := &kgo.Record{Topic: x.topic, Partition: int32(1 + id%2), Value: []byte(value(id))}
			err = errors.Join(err, producer.ProduceSync(x.t.Context(), r).FirstErr())
		}
		if err != nil {
			return err
		}
		time.Sleep(2 * time.Second) // the floors pass the open records
		member, _, err := x.firstJob(command{PollMillis: 3000}, open)
		if err := errors.Join(err, producer.EndTransaction(x.t.Context(), kgo.TryCommit)); err != nil {
			return err
		}
		_, err = awaitJobs(member, 0, open, 1)
		return err
	})
}

func TestQueue_ARunningGroupGetsAllOfARecreatedTopic(t *testing.T) {
	eachShareClient(t, vtop{harness.Start(t, harness.Options{Nodes: 3})}, func(x *cell) error {
		const count = 20
		if err := x.makeTopic(spreadRanges); err != nil {
			return err
		}
		member, next, err := x.firstJob(command{}, 0)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(x.t.Context(), stepTimeout)
		defer cancel()
		_, err = x.admin.DeleteTopic(ctx, x.topic)
		if err := errors.Join(err, x.makeTopic(spreadRanges), x.write(spreadRanges, next, count,
			kgo.NoCompression())); err != nil {
			return err
		}
		if x.client.name == "franz-go" { // by design, it reports UNKNOWN_TOPIC_ID until its application starts again
			if err := errors.Join(member.finish(stepTimeout), member.p.quit()); err != nil {
				return err
			}
			if member, _, err = x.firstJob(command{}, next+count); err != nil {
				return err
			}
		}
		_, err = awaitJobs(member, next, next+count, 1)
		return err
	})
}

// firstJob starts a member, and writes records from an id on until it has had one. It returns the next id.
func (x *cell) firstJob(cmd command, id int) (member *operation, next int, _ error) {
	p, err := x.program()
	if err != nil {
		return nil, 0, err
	}
	cmd.Op, cmd.Topic, cmd.Group = "share", x.topic, x.topic
	if member, err = p.send(cmd); err != nil {
		return nil, 0, err
	}
	err = eventually(stepTimeout, "the first job", func() error {
		if len(member.got()) > 0 {
			return nil
		}
		id += spreadRanges
		return errors.Join(x.write(spreadRanges, id-spreadRanges, spreadRanges, kgo.NoCompression()), member.failed(),
			fmt.Errorf("the member has none (warnings: %s)", member.warnings()))
	})
	return member, id, err
}

// awaitJobs waits until a member has had each of some ids a number of times. It returns when that was.
func awaitJobs(member *operation, first, end, times int) (done time.Time, _ error) {
	return awaitEach(member, times, idsFrom(first, end, 1))
}

func idsFrom(first, end, step int) (ids []int) {
	for id := first; id < end; id += step {
		ids = append(ids, id)
	}
	return ids
}

func awaitEach(member *operation, times int, ids []int) (done time.Time, _ error) {
	err := eventually(2*stepTimeout, fmt.Sprint("delivery ", times, " of each job"), func() error {
		if err := member.failed(); err != nil {
			return stopPolling{fmt.Errorf("%w (warnings: %s)", err, member.warnings())}
		}
		arrivals, missing := map[string][]time.Time{}, 0
		for _, r := range member.got() {
			arrivals[r.value] = append(arrivals[r.value], r.at)
		}
		for _, id := range ids {
			if at := arrivals[value(id)]; len(at) < times {
				missing++
			} else if at[times-1].After(done) {
				done = at[times-1]
			}
		}
		if missing > 0 {
			return fmt.Errorf("%d of %d are missing (warnings: %s)", missing, len(ids), member.warnings())
		}
		return nil
	})
	return done, err
}
