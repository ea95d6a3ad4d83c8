//go:build cluster

package chaos

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/queue"
)

// flushLimit is how long a member waits for the answer to its acknowledgements, before it is replaced.
const flushLimit = 30 * time.Second

// pace says how members work.
type pace struct {
	// lockTime is the group's setting. A member that ends lives from life to six times that.
	lockTime, life time.Duration
	// job is the time for a member's first poll, and for every twentieth after it.
	job time.Duration
}

// With default settings, a record has only five deliveries, and a crashed member stays for 45 s. So fewer members end.
var (
	quickJobs = pace{lockTime: 4 * time.Second, life: 2 * time.Second}
	slowJobs  = pace{lockTime: 30 * time.Second, life: 6 * time.Second, job: 3 * time.Second}
)

// ending is the way in which a member ends, with records in hand.
type ending string

const (
	closes ending = "closed"
	isCut  ending = "cut off"
	// stalls accepts its records after their locks have expired.
	stalls ending = "stalled"
)

// applications records what the members of the share group get and do.
type applications struct {
	w     *world
	seeds []string
	pace  pace

	mu         sync.Mutex
	rng        *rand.Rand
	deliveries []delivery
	members    int
	endings    map[ending]int
}

func (a *applications) snapshot() []delivery {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.deliveries)
}

func (a *applications) endedInEveryWay() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.endings[closes] == 0 || a.endings[isCut] == 0 || a.endings[stalls] == 0 {
		return fmt.Errorf("members have only ended in these ways: %v", a.endings)
	}
	return nil
}

// start keeps three members on some topics until stop is called. One of them stays, and the others keep ending.
func (a *applications) start(topics ...string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for i := range 3 {
		wg.Go(func() {
			for ctx.Err() == nil {
				if err := a.newMember(i > 0).run(ctx, topics); err != nil {
					a.w.fails("%w", err)
					return
				}
			}
		})
	}
	stop = func() { cancel(); wg.Wait() }
	a.w.t.Cleanup(stop)
	return stop
}

func (a *applications) newMember(ends bool) *member {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.members++
	m := &member{apps: a, name: fmt.Sprint("member-", a.members), releases: a.members%2 == 0,
		maxBytes: []int32{10 << 10, 100 << 10, 50 << 20}[a.rng.IntN(3)], fetches: map[int32]fetch{},
		asked: map[*kgo.Record]time.Time{}, answers: map[position]answer{}}
	if ends {
		m.ending = []ending{closes, isCut, closes, isCut, stalls}[a.members%5]
		m.endsAt = time.Now().Add(a.pace.life + time.Duration(a.rng.Int64N(int64(5*a.pace.life))))
	}
	return m
}

// member is one franz-go share consumer.
type member struct {
	apps *applications
	name string
	// releases is set if it releases some records at their first delivery.
	releases bool
	maxBytes int32
	ending   ending
	endsAt   time.Time

	mu    sync.Mutex
	conns []net.Conn
	cut   bool
	// fetches has the last answered fetch of each node, and asked the time of the fetch of each buffered record.
	fetches map[int32]fetch
	asked   map[*kgo.Record]time.Time
	// answers identifies a range by its position with offset 0.
	answers map[position]answer
}

type fetch struct{ sent, read time.Time }

// answer sums up the results of ShareAckCallback for one range since the last poll.
type answer struct {
	at     time.Time
	failed bool
}

func (m *member) run(ctx context.Context, topics []string) error {
	alive, kill := context.WithCancel(context.Background())
	defer kill()
	client, err := kgo.NewClient(append(harness.ClientOptions(m.apps.seeds), kgo.WithContext(alive),
		kgo.ClientID(m.name), kgo.Dialer(m.dial), kgo.WithHooks(m), kgo.ShareGroup(queue.Group),
		kgo.ConsumeTopics(topics...), kgo.ShareAckCallback(m.onAnswer), kgo.FetchMaxWait(200*time.Millisecond),
		kgo.FetchMaxBytes(m.maxBytes))...)
	if err != nil {
		return err
	}
	defer func() {
		defer time.AfterFunc(quickJobs.lockTime, kill).Stop() // its coordinator may be down
		client.Close()
	}()
	for polls := 0; ctx.Err() == nil; {
		records := client.PollFetches(ctx).Records()
		if len(records) == 0 {
			continue
		}
		first, err := m.note(records)
		if err != nil {
			return err
		}
		if polls++; polls%20 == 1 {
			pause(ctx, m.apps.pace.job)
		}
		if m.ending == "" || time.Now().Before(m.endsAt) {
			if !m.acknowledge(client, records, first) {
				return nil // a late answer would be taken for that of later records
			}
			continue
		}
		switch m.ending {
		case isCut:
			m.cutOff()
			kill()
		case stalls:
			pause(ctx, m.apps.pace.lockTime+time.Second)
			m.acknowledge(client, records, first)
		}
		m.apps.mu.Lock()
		m.apps.endings[m.ending]++
		m.apps.mu.Unlock()
		break
	}
	return nil
}

// note adds the records of a poll to the deliveries, and returns the index of the first.
func (m *member) note(records []*kgo.Record) (first int, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.apps.mu.Lock()
	defer m.apps.mu.Unlock()
	clear(m.answers)
	first = len(m.apps.deliveries)
	for _, r := range records {
		d := delivery{position: position{r.Topic, r.Partition, r.Offset}, content: contentOf(r), member: m.name,
			count: r.DeliveryCount(), asked: m.asked[r], got: time.Now()}
		if delete(m.asked, r); d.asked.IsZero() {
			return 0, fmt.Errorf("the hooks of %s did not report the fetch of %s", m.name, d.position)
		}
		m.apps.deliveries = append(m.apps.deliveries, d)
	}
	return first, nil
}

func (m *member) choose(d delivery) kgo.AckStatus {
	switch {
	case d.rejected():
		return kgo.AckReject
	case d.poisonous(), m.releases && d.count == 1 && d.offset%13 == 0:
		return kgo.AckRelease
	}
	return kgo.AckAccept
}

// acknowledge acknowledges the records of a poll, and reports whether all results came in time. The callback has one
// result for a range, so a record counts as answered only if every result of its range is a success.
func (m *member) acknowledge(client *kgo.Client, records []*kgo.Record, first int) bool {
	a := m.apps
	a.mu.Lock()
	for i, r := range records {
		d := &a.deliveries[first+i]
		d.ack, d.acked = m.choose(*d), time.Now()
		r.Ack(d.ack)
	}
	a.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), flushLimit)
	defer cancel()
	if client.FlushAcks(ctx) != nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, r := range records {
		if result := m.answers[position{r.Topic, r.Partition, 0}]; !result.failed {
			a.deliveries[first+i].answered = result.at
		}
	}
	return true
}

func (m *member) onAnswer(_ *kgo.Client, results kgo.ShareAckResults) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range results {
		p := position{r.Topic, r.Partition, 0}
		m.answers[p] = answer{at: time.Now(), failed: m.answers[p].failed || r.Err != nil}
	}
}

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (m *member) OnBrokerE2E(node kgo.BrokerMetadata, key int16, e2e kgo.BrokerE2E) {
	if now := time.Now(); key == kmsg.ShareFetch.Int16() && e2e.Err() == nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.fetches[node.NodeID] = fetch{sent: now.Add(-e2e.WriteWait - e2e.DurationE2E()), read: now}
	}
}

// OnFetchRecordBuffered implements kgo.HookFetchRecordBuffered. The record is from the last fetch of one node, whose
// response was just read. The hook does not name that node, so the earliest of the candidates counts.
func (m *member) OnFetchRecordBuffered(r *kgo.Record) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.fetches) == 0 {
		return
	}
	newest := slices.MaxFunc(slices.Collect(maps.Values(m.fetches)),
		func(f, g fetch) int { return f.read.Compare(g.read) })
	m.asked[r] = newest.sent
	for _, f := range m.fetches {
		if newest.read.Sub(f.read) < time.Second && f.sent.Before(m.asked[r]) {
			m.asked[r] = f.sent
		}
	}
}

func (m *member) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: 2 * time.Second}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cut {
		_ = conn.Close()
		return nil, net.ErrClosed
	}
	m.conns = append(m.conns, conn)
	return conn, nil
}

// cutOff ends the member's connections as a crash does: it neither releases its records nor leaves the group.
func (m *member) cutOff() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cut = true
	for _, conn := range m.conns {
		_ = conn.Close()
	}
}
