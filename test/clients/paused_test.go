//go:build cluster

package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Tests every client as a consumer that misses a failover and retention, against three vtopd processes.
func TestClients_Paused(t *testing.T) { plainMatrix(t, "paused", allClients(), pausedFeatures()) }

func pausedFeatures() []feature {
	return []feature{
		{"group returns", "a group reads 10 records, commits and leaves. Retention deletes them, the leader is killed, " +
			"and 5 more are written. The group returns and reads 5 of 5", groupReturns, false},
		{"paused", "the same for a consumer without a group, whose process is stopped (SIGSTOP) meanwhile",
			pausedConsumer(10), false},
		{"paused, empty", "like *paused*, but the range has no records before the failover", pausedConsumer(0), false},
	}
}

// lateRecords is the number of records that are written while the consumer is away.
const lateRecords = 5

func groupReturns(x *cell) error {
	const early = 10
	if err := x.makeTopic(1); err != nil {
		return err
	}
	if err := x.write(1, 0, early, kgo.NoCompression()); err != nil {
		return err
	}
	g := &members{x: x, protocol: classic, written: early}
	first, err := g.join("")
	if err != nil {
		return err
	}
	committed := func() error { return eventually(stepTimeout, "commits", g.allCommitted) }
	if err := errors.Join(g.everything(), committed(), g.leave(first)); err != nil {
		return err
	}
	if err := x.meanwhile(early); err != nil {
		return err
	}
	p, err := x.program()
	if err != nil {
		return err
	}
	op, err := p.send(command{Op: "group", Topic: x.topic, Group: x.topic, Protocol: classic, ResetToEnd: true})
	if err != nil {
		return err
	}
	return readsTheRest(op, early)
}

// pausedConsumer writes early records to range 0 before the pause. A record in range 1 shows that the consumer has
// found its positions, even if range 0 is empty.
func pausedConsumer(early int) func(x *cell) error {
	return func(x *cell) error {
		if err := x.makeTopic(2); err != nil {
			return err
		}
		if err := x.write(1, 0, early, kgo.NoCompression()); err != nil {
			return err
		}
		p, err := x.program()
		if err != nil {
			return err
		}
		op, err := p.send(command{Op: "consume", Topic: x.topic, ResetToEnd: true})
		if err != nil {
			return err
		}
		if err := x.write(2, 1, 1, kgo.NoCompression()); err != nil {
			return err
		}
		all := func(got []record) bool { return len(got) > early }
		if err := op.untilRecords(stepTimeout, "the first records", all); err != nil {
			return err
		}
		time.Sleep(time.Second) // the ranges have different leaders, which the client asks one after the other
		if err := errors.Join(p.signal(syscall.SIGSTOP), x.meanwhile(early), p.signal(syscall.SIGCONT)); err != nil {
			return err
		}
		return readsTheRest(op, early)
	}
}

// meanwhile lets retention delete the early records of range 0, kills its leader, and writes more records.
func (x *cell) meanwhile(early int) error {
	if early > 0 {
		if err := x.expire(int64(early)); err != nil {
			return err
		}
	}
	restore, err := x.target.killHolder(x.topic)
	if err != nil {
		return err
	}
	return errors.Join(x.write(1, early, lateRecords, kgo.NoCompression()), restore())
}

// expire shortens the retention until range 0 starts at end.
func (x *cell) expire(end int64) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*stepTimeout)
	defer cancel()
	alter := func(op kadm.IncrementalOp) error {
		rs, err := x.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: op, Name: "retention.ms", Value: new("1")},
			{Op: op, Name: "segment.ms", Value: new("1")}}, x.topic)
		if err != nil {
			return err
		}
		return rs[0].Err
	}
	if err := alter(kadm.SetConfig); err != nil {
		return err
	}
	return errors.Join(eventually(stepTimeout, "retention", func() error {
		starts, err := x.admin.ListStartOffsets(ctx, x.topic)
		if start := starts[x.topic][0].Offset; err == nil && start != end {
			err = fmt.Errorf("the log starts at %d, want %d", start, end)
		}
		return err
	}), alter(kadm.DeleteConfig))
}

// readsTheRest expects each of the late records once, in order. They begin at the offset from of range 0.
func readsTheRest(op *operation, from int) error {
	late := func(all []record) []record {
		return slices.DeleteFunc(slices.Clone(all), func(r record) bool { return r.r != 0 || r.offset < int64(from) })
	}
	err := op.untilRecords(stepTimeout, "the late records",
		func(all []record) bool { return len(late(all)) >= lateRecords })
	if err != nil {
		return fmt.Errorf("read %d of %d: %w (warnings: %s)", len(late(op.got())), lateRecords, err, op.warnings())
	}
	if err := op.finish(stepTimeout); err != nil {
		return err
	}
	for i, r := range late(op.got()) {
		if r.offset != int64(from+i) || r.value != value(from+i) {
			return fmt.Errorf("late record %d came as offset %d, %.9q", i, r.offset, r.value)
		}
	}
	return op.p.quit()
}
