//go:build cluster

package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/vtop-log/vtop/test/harness"
)

// catalogue returns all faults.
func catalogue() []fault {
	out := []fault{
		{name: "kill-holder", run: killHolders},
		{name: "kill-leader-of-both", run: killLeaderOfBoth},
		{name: "kill-follower", run: killing(follower)},
		{name: "kill-raft-leader", run: killing(raftLeader)},
		{name: "kill-coordinator", run: killing(coordinator)},
		{name: "kill-in-storm", alone: true, run: killInStorm},
		{name: "kill-all", alone: true, run: killAll},
		{name: "pause-holder", run: pausing(holder)},
		{name: "pause-follower", run: pausing(follower)},
		{name: "pause-raft-leader", run: pausing(raftLeader)},
		{name: "pause-all", alone: true, run: pauseAll},
		{name: "restart-in-lease", run: restartInLease},
		{name: "two-failovers", waits: true, run: twoFailovers},
		{name: "empty-epochs", waits: true, run: emptyEpochs},
		{name: "clock-step", run: clockStep},
		{name: "clock-days", run: clockDays},
		{name: "clock-days-all", alone: true, run: clockDaysAll},
		{name: "rolling-restart", alone: true, run: rollingRestart},
		{name: "kill-in-planned-move", alone: true, run: killInPlannedMove},
		{name: "new-address", run: newAddress},
		{name: "topic-made-again", run: recreateTopic},
	}
	out = append(out, diskFaults()...)
	out = append(out, silentFaults()...)
	out = append(out, machineFaults()...)
	return append(out, networkFaults()...)
}

func killing(as role) func(*injection) error {
	return func(b *injection) error {
		n, release, err := b.claim(as)
		if err != nil {
			return err
		}
		defer release()
		b.inject("%s, %s, killed", n.Name, as)
		n.Kill()
		b.hold(0, 6*time.Second)
		return b.start(n)
	}
}

// killHolders kills one holder after another.
func killHolders(b *injection) error {
	b.inject("holders killed:")
	for range 4 {
		index := b.rng.Int32N(exactRanges)
		n, release, err := b.claimOf(holder, index)
		if err != nil {
			return err
		}
		err = b.killHolder(n, index)
		release()
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *injection) killHolder(n *harness.Node, index int32) error {
	var before harness.Lease
	// The range is not served while its lease moves, which may have begun since the claim.
	err := harness.Within(waitLimit, func() (err error) { before, err = b.w.lease(exact, index); return err })
	if err != nil || before.Holder != n.Name {
		return errors.Join(err, b.ready(n)) // an administrator moved it
	}
	b.did += " " + n.Name
	n.Kill()
	b.hold(0, 2*time.Second)
	return errors.Join(b.start(n), b.newEpoch(before))
}

// killLeaderOfBoth forces a failover of the metadata and of a range at the same time.
func killLeaderOfBoth(b *injection) error {
	b.inject("Raft leaders killed that hold a range:")
	for range 2 {
		var held harness.Lease
		n, release, err := b.claimFound("Raft leader that holds a range", b.findLeaderOfBoth(&held))
		if err != nil {
			return err
		}
		b.did += " " + n.Name
		n.Kill()
		b.hold(0, 2*time.Second)
		err = errors.Join(b.start(n), b.newEpoch(held))
		release()
		if err != nil {
			return err
		}
	}
	return nil
}

func killAll(b *injection) error {
	defer b.claimAll()()
	b.inject("all nodes killed")
	for _, n := range b.w.c.Nodes {
		n.Kill()
	}
	b.hold(0, time.Second)
	return b.startAll()
}

func (b *injection) startAll() error {
	for _, n := range b.w.c.Nodes {
		n.Start()
	}
	var errs []error
	for _, n := range b.w.c.Nodes {
		errs = append(errs, b.ready(n))
	}
	return errors.Join(errs...)
}

// pausing pauses a process for shorter or longer than a lease.
func pausing(as role) func(*injection) error {
	return func(b *injection) error {
		n, release, err := b.claim(as)
		if err != nil {
			return err
		}
		defer release()
		b.inject("%s, %s, paused", n.Name, as)
		n.Pause()
		b.hold(500*time.Millisecond, 12*time.Second)
		n.Resume()
		return b.ready(n)
	}
}

func pauseAll(b *injection) error {
	defer b.claimAll()()
	b.inject("all nodes paused")
	for _, n := range b.w.c.Nodes {
		n.Pause()
	}
	b.hold(500*time.Millisecond, 12*time.Second)
	var errs []error
	for _, n := range b.w.c.Nodes {
		n.Resume()
	}
	for _, n := range b.w.c.Nodes {
		errs = append(errs, b.ready(n))
	}
	return errors.Join(errs...)
}

// clockStep sets the clock of one node, possibly the Raft leader, forward or back by hours, and then corrects it. The
// clocks of the test and of the other nodes are unaffected.
func clockStep(b *injection) error {
	n, release, err := b.claim(role(b.rng.IntN(int(coordinator))))
	if err != nil {
		return err
	}
	defer release()
	// The step is longer than a run and shorter than any retention time.
	return b.stepClocks(time.Duration(6+b.rng.IntN(7))*time.Hour, n)
}

// clockDays shifts the clock of a leaseholder by more than the seven days for which records and committed offsets are
// retained. The checks after the round detect any missing record.
func clockDays(b *injection) error {
	n, release, err := b.claim(holder)
	if err != nil {
		return err
	}
	defer release()
	return b.stepClocks(b.days(), n)
}

// clockDaysAll shifts all clocks together, as a bad time source does. No node can detect that by comparing clocks.
func clockDaysAll(b *injection) error {
	defer b.claimAll()()
	return b.stepClocks(b.days(), b.w.c.Nodes...)
}

func (b *injection) days() time.Duration { return time.Duration(8+b.rng.IntN(400)) * 24 * time.Hour }

// stepClocks sets clocks forward or back, and corrects them after a while.
func (b *injection) stepClocks(by time.Duration, on ...*harness.Node) error {
	if b.heads() {
		by = -by
	}
	b.inject("clocks stepped by %s:", by)
	var errs []error
	for _, n := range on {
		b.did += " " + n.Name
		if err := n.TryStepClock(by); err != nil {
			return didNotRun(err)
		}
	}
	b.hold(3*time.Second, 12*time.Second) // retention runs every second
	for _, n := range on {
		errs = append(errs, n.TryStepClock(0), b.ready(n))
	}
	return errors.Join(errs...)
}

// restartInLease restarts a holder long before its lease expires. It must not continue in its old epoch.
func restartInLease(b *injection) error {
	index := b.rng.Int32N(exactRanges)
	n, release, err := b.claimOf(holder, index)
	if err != nil {
		return err
	}
	defer release()
	before, err := b.w.lease(exact, index)
	if err != nil {
		return err
	}
	b.inject("%s, the holder, killed and started immediately", n.Name)
	n.Kill()
	return errors.Join(b.start(n), b.newEpoch(before))
}

// twoFailovers kills a holder, and the next one as soon as it serves.
func twoFailovers(b *injection) error {
	first, release, err := b.claim(holder)
	if err != nil {
		return err
	}
	defer release()
	b.inject("%s, the holder, killed", first.Name)
	first.Kill()
	second, releaseSecond, err := b.claim(holder)
	if err != nil {
		return errors.Join(err, b.start(first))
	}
	defer releaseSecond()
	second.Kill()
	b.did += ", then " + second.Name + ", the next holder"
	b.hold(0, 2*time.Second)
	first.Start()
	second.Start()
	return errors.Join(b.ready(first), b.ready(second))
}

// emptyEpochs kills successive holders of an idle range, which creates epochs without records.
func emptyEpochs(b *injection) error {
	index := b.rng.Int32N(exactRanges)
	if err := b.w.load.ledgers[exact][index].Pause(waitLimit); err != nil {
		return fmt.Errorf("pause the producer of range %d: %w", index, err)
	}
	b.rests = &index
	defer b.w.load.ledgers[exact][index].Resume()
	b.inject("producer of range %d of %s paused", index, exact)
	for range 3 {
		n, release, err := b.claimOf(holder, index)
		if err != nil {
			return err
		}
		err = b.endEpoch(n, index)
		release()
		if err != nil {
			return err
		}
	}
	// Every replica must learn all epochs without a new write.
	return harness.Within(waitLimit, func() error {
		l, err := b.w.lease(exact, index)
		if err != nil {
			return err
		}
		return healthyLeases([]harness.Lease{l})
	})
}

// endEpoch kills the holder of an idle range, waits for the next epoch, and restarts the node. The new epoch must
// have the same log end.
func (b *injection) endEpoch(n *harness.Node, index int32) error {
	before, err := b.w.lease(exact, index)
	if err != nil || before.Holder != n.Name {
		return errors.Join(err, b.ready(n)) // an administrator moved it
	}
	end := int64(0)
	for _, a := range b.w.load.ledgers[exact][index].Acks() {
		end = max(end, a.Offset+1)
	}
	n.Kill()
	err = harness.Within(waitLimit, func() error {
		now, err := b.w.lease(exact, index)
		if err == nil && (now.Epoch <= before.Epoch || now.HighWatermark != end || now.LogEnd != end) {
			err = fmt.Errorf("%+v after epoch %d, which ended at %d", now, before.Epoch, end)
		}
		return err
	})
	b.did += fmt.Sprintf(", %s killed in epoch %d", n.Name, before.Epoch)
	return errors.Join(err, b.start(n))
}

// rollingRestart restarts every node as soon as safe-to-stop allows it.
func rollingRestart(b *injection) error {
	b.inject("rolling restart of all nodes")
	for _, n := range b.w.c.Nodes {
		if err := b.restartSafely(n); err != nil {
			return err
		}
	}
	return nil
}

func (b *injection) restartSafely(n *harness.Node) error {
	b.w.claims[n.Index].Lock()
	defer b.w.claims[n.Index].Unlock()
	other := b.w.c.Nodes[(n.Index+1)%nodes]
	if err := harness.Within(waitLimit,
		func() error { return ctl(other, 20*time.Second, "node", "safe-to-stop", n.Name) }); err != nil {
		return err
	}
	if err := b.stop(n); err != nil {
		return err
	}
	return errors.Join(b.refusesToStopAnother(n), b.start(n))
}

// newAddress restarts a node on other ports. The flags of the other nodes still list the old ones.
func newAddress(b *injection) error {
	n, release, err := b.claim(anyNode)
	if err != nil {
		return err
	}
	defer release()
	b.inject("%s stopped and started under another address", n.Name)
	if err := b.stop(n); err != nil {
		return err
	}
	n.Move()
	return b.start(n)
}

const phoenix = "phoenix"

// recreateTopic deletes and recreates a topic while a producer that knows it only by name keeps writing. The new
// topic must have none of the old records, and all records that it acknowledged.
func recreateTopic(b *injection) error {
	ctx, cancel := harness.WithLimit(context.Background(), 2*waitLimit)
	defer cancel()
	if err := b.createTopic(ctx, phoenix); err != nil {
		return err
	}
	client, err := kgo.NewClient(append(harness.ClientOptions(b.w.c.Bootstrap()), kgo.DefaultProduceTopic(phoenix),
		kgo.MaxVersions(kversion.V2_7_0()),
		kgo.UnknownTopicRetries(-1), kgo.DisableIdempotentWrite())...)
	if err != nil {
		return err
	}
	defer client.Close()
	const old, under, fresh = 1, 1000, 100_000
	if _, err := produce(ctx, client, old, 50); err != nil {
		return err
	}
	stop := make(chan struct{})
	ended := make(chan error, 1)
	go func() {
		for id := uint64(under); ; id++ {
			select {
			case <-stop:
				ended <- nil
				return
			default:
			}
			if _, err := produce(ctx, client, id, 1); err != nil {
				ended <- err
				return
			}
		}
	}()
	b.inject("topic %s deleted and recreated", phoenix)
	_, err = b.w.adm.DeleteTopics(ctx, phoenix)
	err = errors.Join(err, b.createTopic(ctx, phoenix))
	close(stop)
	if err = errors.Join(err, <-ended); err != nil {
		return err
	}
	acks, err := produce(ctx, client, fresh, 50)
	if err != nil {
		return err
	}
	return errors.Join(b.verifyTopic(phoenix, acks, under), b.deleteTopic(ctx, phoenix))
}

func (b *injection) createTopic(ctx context.Context, name string) error {
	return b.createTopicOf(ctx, name, 1)
}

func (b *injection) createTopicOf(ctx context.Context, name string, ranges int32) error {
	failed := false
	err := harness.Within(waitLimit, func() error {
		resp, err := b.w.adm.CreateTopic(ctx, ranges, 3, nil, name)
		if failed && errors.Is(resp.Err, kerr.TopicAlreadyExists) {
			return nil // an earlier attempt with an unknown outcome created it
		}
		err = errors.Join(err, resp.Err)
		failed = failed || err != nil && !errors.Is(err, kerr.TopicAlreadyExists)
		return err
	})
	if err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	return nil
}

func (b *injection) deleteTopic(ctx context.Context, name string) error {
	return harness.Within(waitLimit, func() error {
		_, err := b.w.adm.DeleteTopics(ctx, name)
		return err
	})
}

// produce writes n records to the client's topic, one after the other.
func produce(ctx context.Context, client *kgo.Client, from, n uint64) (acks []harness.Ack, err error) {
	for id := from; id < from+n; id++ {
		sent := time.Now()
		rec := &kgo.Record{Value: harness.Payload(id, 64)}
		if err := client.ProduceSync(ctx, rec).FirstErr(); err != nil {
			return nil, fmt.Errorf("record %d: %w", id, err)
		}
		acks = append(acks, harness.Ack{ID: id, Offset: rec.Offset, Sent: sent, At: time.Now()})
	}
	return acks, nil
}

// verifyTopic reads a topic with one range. It must have every acknowledged record, and no id below first.
func (b *injection) verifyTopic(name string, acks []harness.Ack, first uint64) error {
	var l harness.Lease
	if err := harness.Within(waitLimit, func() (err error) {
		if l, err = b.w.lease(name, 0); err == nil && l.HighWatermark <= acks[len(acks)-1].Offset {
			err = fmt.Errorf("%s is committed up to %d, but offset %d was acknowledged", name, l.HighWatermark,
				acks[len(acks)-1].Offset)
		}
		return err
	}); err != nil {
		return err
	}
	read := harness.ReadAll(b.w.t, b.w.c.Bootstrap(), name, map[int32]int64{0: l.HighWatermark})
	for _, r := range read {
		if r.ID < first {
			return fmt.Errorf("offset %d of %s has record %d, which was not written to it", r.Offset, name, r.ID)
		}
	}
	return harness.CheckPlainLedger(acks, read)
}
