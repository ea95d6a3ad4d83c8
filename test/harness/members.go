package harness

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Members runs consumers of one group that commit after each poll. Another client polls the group's offsets, and
// checks that they never decrease and include every commit acknowledged before the query (J6).
type Members struct {
	t       testing.TB
	seeds   []string
	group   string
	topic   string
	onError func(what string, err error)
	stop    context.CancelFunc
	ctx     context.Context
	wg      sync.WaitGroup

	mu        sync.Mutex
	seen      map[uint64]bool
	committed map[int32]int64
	commits   int
	answers   int
	errors    map[string]int
	breaches  []error
}

// StartMembers starts n members that find a new coordinator quickly, and runs them until Stop. Errors that members
// receive are not breaches: they are expected during faults, and the members continue.
func StartMembers(t testing.TB, seeds []string, group, topic string, n int, opts ...kgo.Opt) *Members {
	t.Helper()
	m := NewMembers(t, seeds, group, topic, nil)
	for range n {
		m.Join(append(append(ClientOptions(seeds), kgo.SessionTimeout(10*time.Second)), opts...)...)
	}
	return m
}

// NewMembers polls the offsets of a group until Stop. onError is called with every error that a member receives. If
// it is nil, the errors are counted.
func NewMembers(t testing.TB, seeds []string, group, topic string, onError func(what string, err error)) *Members {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	m := &Members{t: t, seeds: seeds, group: group, topic: topic, onError: onError, ctx: ctx, stop: cancel,
		seen: map[uint64]bool{}, committed: map[int32]int64{}, errors: map[string]int{}}
	if onError == nil {
		m.onError = m.count
	}
	asks, err := kgo.NewClient(ClientOptions(seeds)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(m.Stop)
	m.wg.Go(func() { m.watch(ctx, kadm.NewClient(asks)); asks.Close() })
	return m
}

// Join starts a member, which stays in the group until leave or Stop is called. leave waits until it has left.
func (m *Members) Join(opts ...kgo.Opt) (leave func()) {
	m.t.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(m.seeds...), kgo.ConsumerGroup(m.group), kgo.ConsumeTopics(m.topic), kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.HeartbeatInterval(500 * time.Millisecond), kgo.RebalanceTimeout(20 * time.Second),
	}, opts...)...)
	if err != nil {
		m.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(m.ctx)
	left := make(chan struct{})
	m.wg.Go(func() {
		defer close(left)
		for ctx.Err() == nil {
			m.poll(ctx, cl)
		}
		cl.CloseAllowingRebalance()
	})
	return func() { cancel(); <-left }
}

// Stop stops all members and waits for them.
func (m *Members) Stop() { m.stop(); m.wg.Wait() }

func (m *Members) poll(ctx context.Context, cl *kgo.Client) {
	defer cl.AllowRebalance()
	// The poll times out, so that a failed commit is retried even if no more records arrive.
	bounded, cancel := context.WithTimeout(ctx, 2*time.Second)
	fetches := cl.PollFetches(bounded)
	cancel()
	fetches.EachError(func(_ string, _ int32, err error) {
		if !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) {
			m.onError("fetch", err)
		}
	})
	m.mu.Lock()
	fetches.EachRecord(func(r *kgo.Record) {
		id, err := PayloadID(r.Value)
		if err != nil {
			m.breaches = append(m.breaches,
				fmt.Errorf("group %s: %s/%d offset %d: %w", m.group, m.topic, r.Partition, r.Offset, err))
		}
		m.seen[id] = true
	})
	m.mu.Unlock()
	if len(cl.UncommittedOffsets()) == 0 {
		return
	}
	bounded, cancel = context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	if err := cl.CommitUncommittedOffsets(bounded); err != nil {
		m.onError("commit", err)
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.commits++
	for p, at := range cl.CommittedOffsets()[m.topic] {
		m.committed[p] = max(m.committed[p], at.Offset)
	}
}

func (m *Members) count(what string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.errors[what+": "+err.Error()]++
}

// Acknowledged returns the highest acknowledged commit of each range, and the number of commits.
func (m *Members) Acknowledged() (map[int32]int64, int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := map[int32]int64{}
	for p, at := range m.committed {
		out[p] = at
	}
	return out, m.commits
}

func (m *Members) watch(ctx context.Context, adm *kadm.Client) {
	last := map[int32]int64{}
	for ctx.Err() == nil {
		least, _ := m.Acknowledged()
		bounded, cancel := context.WithTimeout(ctx, 10*time.Second)
		got, err := adm.FetchOffsets(bounded, m.group)
		cancel()
		if err == nil {
			m.compare(got, least, last)
		}
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
}

func (m *Members) compare(got kadm.OffsetResponses, least, last map[int32]int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.answers++
	for p, want := range least {
		o, ok := got.Lookup(m.topic, p)
		if ok && o.Err != nil {
			continue
		}
		if !ok || o.At < want || o.At < last[p] {
			m.breaches = append(m.breaches,
				fmt.Errorf("J6: group %s: %s/%d: committed offset is %d (exists: %v), but %d was acknowledged and %d was seen",
					m.group, m.topic,
					p, o.At, ok, want, last[p]))
		}
		last[p] = max(last[p], o.At)
	}
}

// Reached returns nil if commits up to the ends were acknowledged, and every record of acks was delivered.
func (m *Members) Reached(ends map[int32]int64, acks []Ack) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for p, end := range ends {
		if m.committed[p] < end {
			return fmt.Errorf("group %s: %s/%d is committed up to %d of %d; errors: %v", m.group, m.topic, p, m.committed[p],
				end, m.errors)
		}
	}
	for _, a := range acks {
		if !m.seen[a.ID] {
			return fmt.Errorf("group %s: record %d at %d/%d was never delivered", m.group, a.ID, a.Range, a.Offset)
		}
	}
	return nil
}

// Breaches returns the breaches found so far.
func (m *Members) Breaches() []error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return append([]error(nil), m.breaches[:min(len(m.breaches), 10)]...)
}

// Counts returns the number of acknowledged commits, of offset responses, and of errors that members received.
func (m *Members) Counts() (commits, answers, errs int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range m.errors {
		errs += n
	}
	return m.commits, m.answers, errs
}
