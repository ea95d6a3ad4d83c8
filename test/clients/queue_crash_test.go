//go:build cluster

package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
)

// A member with the client's defaults reads ranges on all three nodes, and is started again after each crash. A second
// bad record arrives when the neighbours of the first have only their last delivery left.
func TestQueue_ARecordThatCrashesItsConsumerIsGivenUpAlone(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3})
	eachShareClient(t, vtop{c}, func(x *cell) error {
		for _, args := range [][]string{
			{"topic", "create", "dlq." + x.topic, "--ranges", "1", "--config", "errors.deadletterqueue.group.enable=true"},
			{"group", "alter", x.topic, "--config", "share.auto.offset.reset=earliest",
				"--config", "errors.deadletterqueue.topic.name=dlq." + x.topic,
				"--config", "errors.deadletterqueue.copy.record.enable=true"},
		} {
			if _, said, code := c.Nodes[0].Ctl(args...); code != 0 {
				return fmt.Errorf("%v: exit %d: %s", args, code, said)
			}
		}
		return crashUntilGivenUp(x)
	})
}

func crashUntilGivenUp(x *cell) error {
	const ranges, written, bad, limit = 3, 300, 100, 5
	cl, err := x.open(kgo.ConsumeTopics("dlq." + x.topic))
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := errors.Join(x.makeTopic(ranges), x.write(ranges, 0, written, kgo.NoCompression())); err != nil {
		return err
	}
	var members []*operation
	for running := false; !running; {
		if len(members) == limit-1 {
			second := &kgo.Record{Topic: x.topic, Value: []byte(value(bad))}
			if err := cl.ProduceSync(x.t.Context(), second).FirstErr(); err != nil {
				return err
			}
		}
		p, err := x.program()
		if err != nil {
			return err
		}
		op, err := p.send(command{Op: "share", Topic: x.topic, Group: x.topic, CrashAt: value(bad)})
		if members = append(members, op); err != nil || len(members) > 2*limit+1 {
			return errors.Join(err, fmt.Errorf("member %d is started, with a limit of %d deliveries", len(members), limit))
		}
		if running, err = awaitCrashOrEnd(x, cl, p); err != nil {
			return fmt.Errorf("member %d: %w (warnings: %s)", len(members), err, op.warnings())
		}
	}
	accepted := map[string]bool{}
	for _, m := range members {
		for _, r := range m.got() { // a program reports no poll with the bad record, and accepts all others
			accepted[r.value] = true
		}
	}
	x.t.Logf("%d crashes; the application has processed %d of %d records", len(members)-1, len(accepted), written)
	ctx, cancel := context.WithTimeout(x.t.Context(), stepTimeout)
	defer cancel()
	var letters []string
	for len(letters) < 2 && ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { letters = append(letters, string(r.Value)) })
	}
	if !slices.Equal(letters, []string{value(bad), value(bad)}) || len(accepted) != written-1 || len(members) <= limit+1 {
		return fmt.Errorf("the letters are %q, want %q twice", letters, value(bad))
	}
	return nil
}

// awaitCrashOrEnd reports whether the group has finished all records. Otherwise the program has crashed, and its member
// is removed, as its session timeout would do.
func awaitCrashOrEnd(x *cell, cl *kgo.Client, p *process) (finished bool, _ error) {
	ctx, admin := x.t.Context(), kadm.NewClient(cl)
	err := eventually(2*stepTimeout, "a crash, or the end of the backlog", func() error {
		select {
		case <-p.ended:
			return nil
		default:
		}
		starts, err := admin.DescribeShareGroupOffsets(ctx, x.topic)
		ends, _ := x.ends()
		for index, end := range ends {
			if start := starts[x.topic].Offsets[x.topic][int32(index)].StartOffset; start != end {
				return errors.Join(err, fmt.Errorf("range %d is at %d of %d", index, start, end))
			}
		}
		finished = err == nil && len(ends) > 0
		return err
	})
	if err != nil || finished {
		return finished, err
	}
	described, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{x.topic}}).RequestWith(ctx, cl)
	if err != nil {
		return false, err
	}
	for _, m := range described.Groups[0].Members {
		leave := &kmsg.ShareGroupHeartbeatRequest{GroupID: x.topic, MemberID: m.MemberID, MemberEpoch: -1}
		if _, err := leave.RequestWith(ctx, cl); err != nil {
			return false, err
		}
	}
	return false, nil
}
