package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/fsm"
)

func (n *fakeNode) State() *fsm.State {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	return n.c.state
}

func (n *fakeNode) Self() vtop.NodeName { return n.name }
func (n *fakeNode) Now() time.Time      { return time.Now() }

func (n *fakeNode) Ready() error {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	if n.c.unready > 0 {
		n.c.unready--
	} else if !n.c.notReady {
		return nil
	}
	return fmt.Errorf("%w: fake", vtop.ErrNotReady)
}

func (n *fakeNode) CatchUp(context.Context) error {
	n.c.catchUps.Add(1)
	n.c.mu.Lock()
	committed, noQuorum := n.c.committed, n.c.noQuorum
	n.c.committed = nil
	n.c.mu.Unlock()
	if noQuorum {
		return fmt.Errorf("%w: fake", vtop.ErrNotReady)
	}
	if committed != nil {
		committed()
	}
	return nil
}

func (n *fakeNode) Ping(_ context.Context, name vtop.NodeName) error {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	n.c.pings.Add(1)
	return n.c.pingErrs[name]
}

func (n *fakeNode) Alive(name vtop.NodeName) bool {
	n.c.judged.Add(1)
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	return !n.c.down[name]
}

func (n *fakeNode) RaftLeader() (vtop.NodeName, bool) { return n.c.nodes[len(n.c.nodes)-1].name, true }

// leadLocked makes the leader checks that all requests share.
func (n *fakeNode) leadLocked(r vtop.Range, clientEpoch vtop.Epoch) (*fsm.Range, error) {
	fr, ok := n.c.state.Range(r)
	switch {
	case !ok:
		return nil, fmt.Errorf("%w: %s", vtop.ErrUnknownRange, r)
	case fr.Lease.Holder != n.name:
		return nil, fmt.Errorf("%w: %s is led by %q", vtop.ErrNotLeader, r, fr.Lease.Holder)
	case clientEpoch >= 0 && clientEpoch < fr.Lease.Epoch:
		return nil, fmt.Errorf("%w: %d, want %d", vtop.ErrEpochFenced, clientEpoch, fr.Lease.Epoch)
	case clientEpoch > fr.Lease.Epoch:
		return nil, fmt.Errorf("%w: %d, have %d", vtop.ErrEpochUnknown, clientEpoch, fr.Lease.Epoch)
	case !fr.Started:
		return nil, fmt.Errorf("%w: in promotion", vtop.ErrNotReady)
	}
	return fr, nil
}

func (n *fakeNode) Write(w replica.Write, done func(vtop.AppendResult)) {
	r, b, acks := w.Range, w.Batch, w.Acks
	n.c.appends.Add(1)
	n.c.mu.Lock()
	fr, err := n.leadLocked(r, vtop.AnyEpoch)
	if err == nil && n.c.refuse != nil {
		err = n.c.refuse(r, b)
	}
	l := n.c.log(r)
	base := l.end
	if id := b.ProducerID(); err == nil && id >= 0 && !w.Oldest && b.BaseSequence() != 0 && len(l.producers[id]) == 0 {
		err = vtop.ErrUnknownProducer
	}
	if err == nil {
		base, err = l.sequence(b)
	}
	if err != nil {
		n.c.mu.Unlock()
		done(vtop.AppendResult{Base: -1, LogStart: l.start, Err: err})
		return
	}
	if base == l.end {
		own := slices.Clone(b)
		own.Stamp(base, fr.Lease.Epoch)
		l.batches, l.end = append(l.batches, own), own.LastOffset()+1
	}
	end, epoch := base+vtop.Offset(b.Count()), fr.Lease.Epoch
	ack := func() {
		n.c.mu.Lock()
		var err error
		if n.c.unknown != nil {
			err = n.c.unknown
		} else if now, ok := n.c.state.Range(r); !ok || now.Lease.Epoch != epoch {
			err = &vtop.FencedError{Range: r, Claimed: epoch, Reason: "lease moved"}
		} else {
			l.high = max(l.high, end)
			n.c.wakeLocked(r)
		}
		start := l.start
		n.c.mu.Unlock()
		done(vtop.AppendResult{Base: base, LogStart: start, Err: err})
	}
	if n.c.holding && acks != 0 {
		n.c.held = append(n.c.held, ack)
		n.c.mu.Unlock()
		return
	}
	n.c.mu.Unlock()
	ack()
}

// sequence checks an idempotent batch; the base of a duplicate is that of its original.
func (l *fakeLog) sequence(b batch.Batch) (vtop.Offset, error) {
	id := b.ProducerID()
	if id < 0 {
		return l.end, nil
	}
	seen := l.producers[id]
	for _, s := range seen {
		if s.epoch == b.ProducerEpoch() && s.first == b.BaseSequence() && s.last == b.LastSequence() {
			return s.base, nil
		}
	}
	if k := len(seen); k > 0 {
		last := seen[k-1]
		if b.ProducerEpoch() < last.epoch {
			return -1, fmt.Errorf("%w: %d, have %d", vtop.ErrStaleProducerEpoch, b.ProducerEpoch(), last.epoch)
		}
		if b.ProducerEpoch() == last.epoch && b.BaseSequence() != batch.AddSequence(last.last, 1) {
			return -1, fmt.Errorf("%w: %d after %d", vtop.ErrOutOfOrderSequence, b.BaseSequence(), last.last)
		}
	}
	seen = append(seen, fakeSeq{b.ProducerEpoch(), b.BaseSequence(), b.LastSequence(), l.end})
	l.producers[id] = seen[max(0, len(seen)-5):]
	return l.end, nil
}

func (n *fakeNode) Fetch(r vtop.Range, spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, error) {
	n.c.fetches.Add(1)
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	out := vtop.FetchResult{Dst: dst, HighWatermark: -1, LogStart: -1}
	fr, err := n.leadLocked(r, spec.ClientEpoch)
	if err != nil {
		return out, err
	}
	if n.c.readErr != nil {
		return out, n.c.readErr
	}
	if spec.LastFetchedEpoch > fr.Lease.Epoch {
		return out, vtop.ErrEpochUnknown
	}
	l := n.c.log(r)
	out.HighWatermark, out.LogStart = l.high, l.start
	if spec.LastFetchedEpoch >= 0 {
		end := fr.Epochs.End(spec.LastFetchedEpoch, l.start, l.end)
		if end.Epoch != spec.LastFetchedEpoch || end.Offset < spec.Offset {
			out.Diverging = &end
			return out, nil
		}
	}
	if spec.Offset < l.start || spec.Offset > l.end {
		return out, fmt.Errorf("%w: %d: have %d to %d", vtop.ErrOffsetOutOfRange, spec.Offset, l.start, l.end)
	}
	for _, b := range l.batches {
		if b.LastOffset() < spec.Offset || b.LastOffset() >= l.high {
			continue
		}
		taken := len(out.Dst) - len(dst)
		if taken+len(b) > spec.MaxBytes && (taken > 0 || !spec.AtLeastOne) {
			break
		}
		out.Dst = append(out.Dst, b...)
	}
	return out, nil
}

func (n *fakeNode) Refer(_ vtop.Range, candidates []vtop.NodeName) (vtop.NodeName, bool) {
	return candidates[0], true
}

func (n *fakeNode) Permits(context.Context, []vtop.Range) map[vtop.Range]replica.Permit { return nil }

// FetchFollower always refuses, because the fake has no replication.
func (n *fakeNode) FetchFollower(replica.Permit, vtop.FetchSpec, []byte) (vtop.FetchResult, error) {
	return vtop.FetchResult{}, vtop.ErrNotLeader
}

func (n *fakeNode) Watch(ranges []vtop.Range, wake chan<- struct{}) func() {
	n.c.watched.Add(1)
	w := &fakeWatch{slices.Clone(ranges), wake}
	n.c.set(func(c *fakeCluster) { c.watches[w] = struct{}{} })
	return func() { n.c.set(func(c *fakeCluster) { delete(c.watches, w) }) }
}

func (n *fakeNode) WaitLeading(ctx context.Context, r vtop.Range) error {
	wake := make(chan struct{}, 1)
	defer n.Watch([]vtop.Range{r}, wake)()
	for {
		n.c.mu.Lock()
		_, err := n.leadLocked(r, -1)
		n.c.mu.Unlock()
		if !errors.Is(err, vtop.ErrNotReady) {
			return err
		}
		select {
		case <-wake:
		case <-ctx.Done():
			return err
		}
	}
}

func (n *fakeNode) Confirm(_ context.Context, ranges []vtop.Range) []error {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	errs := make([]error, len(ranges))
	for i, r := range ranges {
		if _, errs[i] = n.leadLocked(r, vtop.AnyEpoch); errs[i] == nil {
			errs[i] = n.c.unconfirmed
		}
	}
	return errs
}

func (n *fakeNode) EndOffset(r vtop.Range, clientEpoch vtop.Epoch) (vtop.EpochOffset, error) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	fr, err := n.leadLocked(r, clientEpoch)
	if err != nil {
		return vtop.EpochOffset{}, err
	}
	l := n.c.log(r)
	if last, ok := fr.Epochs.Last(); ok && l.high < last.Start {
		return vtop.EpochOffset{}, fmt.Errorf("%w: below the epoch's start", vtop.ErrOffsetNotAvailable)
	}
	return vtop.EpochOffset{Epoch: fr.Lease.Epoch, Offset: l.high}, nil
}

func (n *fakeNode) StartOffset(r vtop.Range, clientEpoch vtop.Epoch) (vtop.EpochOffset, error) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	fr, err := n.leadLocked(r, clientEpoch)
	if err != nil {
		return vtop.EpochOffset{}, err
	}
	return vtop.EpochOffset{Epoch: fr.Lease.Epoch, Offset: n.c.log(r).start}, nil
}

func (n *fakeNode) OffsetForTime(r vtop.Range, clientEpoch vtop.Epoch,
	ts int64) (best vtop.TimeOffset, found bool, err error) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	fr, err := n.leadLocked(r, clientEpoch)
	if err != nil {
		return best, false, err
	}
	l := n.c.log(r)
	for _, b := range l.batches {
		b.Records(1<<20, func(rec batch.Record) error {
			switch {
			case rec.Offset < l.start || rec.Offset >= l.high:
			case ts == vtop.MaxTimestamp && (!found || rec.Timestamp > best.Timestamp), ts >= 0 && !found && rec.Timestamp >= ts:
				best, found = vtop.TimeOffset{Timestamp: rec.Timestamp, Offset: rec.Offset, Epoch: fr.Lease.Epoch}, true
			}
			return nil
		})
	}
	return best, found, nil
}

func (n *fakeNode) EpochEnd(r vtop.Range, clientEpoch, epoch vtop.Epoch) (vtop.EpochOffset, error) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	fr, err := n.leadLocked(r, clientEpoch)
	if err != nil {
		return vtop.EpochOffset{}, err
	}
	if epoch > fr.Lease.Epoch {
		return vtop.EpochOffset{}, vtop.ErrEpochUnknown
	}
	return fr.Epochs.End(epoch, n.c.log(r).start, n.c.log(r).end), nil
}

func (n *fakeNode) place(ranges int32, replicas int16) [][]vtop.NodeName {
	out := make([][]vtop.NodeName, ranges)
	for i := range out {
		for k := range int(replicas) {
			out[i] = append(out[i], n.c.nodes[(i+k)%len(n.c.nodes)].name)
		}
	}
	return out
}

func (n *fakeNode) CreateTopic(ctx context.Context, name string, ranges int32, replicas int16,
	config map[string]string) (vtop.TopicID, error) {
	return n.CreatePlacedTopic(ctx, name, n.place(ranges, replicas), replicas, config)
}

func (n *fakeNode) CreatePlacedTopic(_ context.Context, name string, placed [][]vtop.NodeName, _ int16,
	config map[string]string) (vtop.TopicID, error) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	id := randomUUID()
	if err := n.c.applyLocked(&fsm.CreateTopic{ID: id, Name: name, Config: config, Ranges: placed}); err != nil {
		return id, err
	}
	n.c.leaseLocked(id, placed, 0)
	return id, nil
}

func (c *fakeCluster) leaseLocked(id vtop.TopicID, placed [][]vtop.NodeName, from int32) {
	for i, nodes := range placed {
		if !c.noLeases {
			c.grantLocked(vtop.Range{Topic: id, Index: from + int32(i)}, nodes[0], !c.onlyHeld)
		}
	}
}

func (n *fakeNode) DeleteTopic(_ context.Context, id vtop.TopicID) error {
	return n.c.apply(&fsm.DeleteTopic{ID: id})
}

func (n *fakeNode) CreateRanges(_ context.Context, id vtop.TopicID, from, to int32, placed [][]vtop.NodeName) error {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	fr, _ := n.c.state.Range(vtop.Range{Topic: id})
	if placed == nil {
		placed = n.place(to-from, int16(len(fr.Replicas)))
	}
	if err := n.c.applyLocked(&fsm.CreateRanges{Topic: id, Expected: from, Ranges: placed}); err != nil {
		return err
	}
	n.c.leaseLocked(id, placed, from)
	return nil
}

func (n *fakeNode) AlterTopicConfig(_ context.Context, id vtop.TopicID, set map[string]string, unset []string) error {
	return n.c.apply(&fsm.AlterTopicConfig{Topic: id, Set: set, Delete: unset})
}

func (n *fakeNode) DeleteRecords(_ context.Context, r vtop.Range, before vtop.Offset) (vtop.Offset, error) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	if _, err := n.leadLocked(r, -1); err != nil {
		return -1, err
	}
	l := n.c.log(r)
	if before == -1 {
		before = l.high
	}
	if before > l.high {
		return -1, fmt.Errorf("%w: %d above the high watermark %d", vtop.ErrOffsetOutOfRange, before, l.high)
	}
	l.start = max(l.start, before)
	n.c.wakeLocked(r)
	return l.start, nil
}

func (n *fakeNode) ProducerID(context.Context) (int64, error) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	n.c.pid++
	return n.c.pid, nil
}

func (n *fakeNode) Spread(context.Context)            {}
func (n *fakeNode) Refresh(ctx context.Context) error { return n.CatchUp(ctx) }

// The fake has no transactions and no store. Their tests use real nodes.

func (n *fakeNode) Transactions() (*cluster.TransactionCoordinator, error) {
	return nil, errNoTransactions
}
func (n *fakeNode) AbortTransaction(context.Context, *fsm.Transaction) error {
	return errNoTransactions
}
func (n *fakeNode) AddRanges(context.Context, fsm.RangeAddition) error { return errNoTransactions }
func (n *fakeNode) whyNoTiering() error                                { return errors.New("this node has no store") }
func (n *fakeNode) tierPause(int) time.Duration                        { return 0 }

func (n *fakeNode) StableOffset(r vtop.Range, clientEpoch vtop.Epoch) (vtop.EpochOffset, error) {
	return n.EndOffset(r, clientEpoch)
}

func (n *fakeNode) tierOffsets(r vtop.Range, clientEpoch vtop.Epoch) (local, tiered vtop.EpochOffset, err error) {
	local, err = n.StartOffset(r, clientEpoch)
	return local, vtop.EpochOffset{Epoch: -1, Offset: -1}, err
}

// steady is leaseMoves for a cluster in which no lease is about to move.
type steady struct{}

func (steady) DiskAvoided(vtop.NodeName) bool                           { return false }
func (steady) FallingSilent(vtop.NodeName) bool                         { return false }
func (steady) Stopping(vtop.NodeName) bool                              { return false }
func (steady) LeaseArrived() (bool, <-chan struct{})                    { return false, nil }
func (steady) LeaseElsewhere(*fsm.State, vtop.Range) (vtop.Lease, bool) { return vtop.Lease{}, false }
