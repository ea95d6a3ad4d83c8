// Package workers runs the members of a share group, and counts the acceptances that the servers have confirmed.
package workers

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
)

// Group is a share group that reads one topic.
type Group struct {
	t           testing.TB
	seeds       []string
	name, topic string
	members     []*member
	running     sync.WaitGroup

	accepted, refused atomic.Int64
	mu                sync.Mutex
	// first has each range's first acceptance since the last call of Watch.
	first map[int32]Acceptance
	// since is the time of that call.
	since time.Time
}

// Acceptance says when a member sent an acceptance, and when it had the answer.
type Acceptance struct{ Sent, Answered time.Time }

type member struct {
	stop context.CancelFunc
	// assigned is set once the member has fetched from a range.
	assigned atomic.Bool
}

// Work handles the records of one poll. The next poll accepts those that it has not acknowledged. The context ends when
// the member stops.
type Work func(context.Context, kgo.Fetches)

// New returns a group without members that begins at the start of the topic. Further settings are given as NAME=VALUE.
func New(t testing.TB, seeds []string, topic string, settings ...string) *Group {
	t.Helper()
	g := &Group{t: t, seeds: seeds, name: topic + "-workers", topic: topic, first: map[int32]Acceptance{}}
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: g.name}
	for _, s := range append(settings, "share.auto.offset.reset=earliest") {
		name, value, _ := strings.Cut(s, "=")
		resource.Configs = append(resource.Configs,
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(seeds...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	resp, err := req.RequestWith(t.Context(), client)
	if err == nil {
		err = kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	}
	if err != nil {
		t.Fatalf("change the settings of group %s: %v", g.name, err)
	}
	t.Cleanup(g.Stop)
	return g
}

// Join adds members with franz-go's defaults and the given options, and waits until each fetches from a range.
func (g *Group) Join(count int, work Work, options ...kgo.Opt) {
	g.t.Helper()
	for range count {
		ctx, stop := context.WithCancel(context.Background())
		m := &member{stop: stop}
		client, err := kgo.NewClient(slices.Concat(options, []kgo.Opt{kgo.SeedBrokers(g.seeds...),
			kgo.ShareGroup(g.name), kgo.ConsumeTopics(g.topic), kgo.Dialer(g.dialer(m))})...)
		if err != nil {
			g.t.Fatal(err)
		}
		g.members = append(g.members, m)
		g.running.Go(func() {
			defer client.Close()
			for fetches := client.PollFetches(ctx); ctx.Err() == nil; fetches = client.PollFetches(ctx) {
				work(ctx, fetches)
			}
		})
	}
	harness.Eventually(g.t, time.Minute, "ranges for all members of "+g.name, func() error {
		if i := slices.IndexFunc(g.members, func(m *member) bool { return !m.assigned.Load() }); i >= 0 {
			return fmt.Errorf("member %d of %d has not fetched", i+1, len(g.members))
		}
		return nil
	})
}

// Stop closes all members. Others may join afterwards.
func (g *Group) Stop() {
	for _, m := range g.members {
		m.stop()
	}
	g.running.Wait()
	g.members = nil
}

// Accepted counts the records whose acceptance was answered without an error.
func (g *Group) Accepted() int64 { return g.accepted.Load() }

// Refused counts the records whose acceptance was answered with an error.
func (g *Group) Refused() int64 { return g.refused.Load() }

// AwaitAccepted waits until Accepted reaches a count, and returns its value then.
func (g *Group) AwaitAccepted(count int64) int64 {
	g.t.Helper()
	const limit = 90 * time.Second
	for began := time.Now(); g.Accepted() < count; time.Sleep(2 * time.Millisecond) {
		if time.Since(began) > limit {
			g.t.Fatalf("group %s has accepted %d records after %s, want %d; %d acceptances were refused",
				g.name, g.Accepted(), limit, count, g.Refused())
		}
	}
	return g.Accepted()
}

// Watch makes AwaitRanges ignore the acceptances that were sent until now.
func (g *Group) Watch() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.since = time.Now()
	clear(g.first)
}

// AwaitRanges waits until each of the ranges has confirmed an acceptance, and returns their first ones, in the order
// of the answers.
func (g *Group) AwaitRanges(ranges []int32) (times []Acceptance) {
	g.t.Helper()
	harness.Eventually(g.t, time.Minute, "an acceptance in each range", func() error {
		g.mu.Lock()
		defer g.mu.Unlock()
		times = nil
		for _, r := range ranges {
			at, ok := g.first[r]
			if !ok {
				return fmt.Errorf("%s/%d has none", g.topic, r)
			}
			times = append(times, at)
		}
		return nil
	})
	slices.SortFunc(times, func(a, b Acceptance) int { return a.Answered.Compare(b.Answered) })
	return times
}

// answered counts the answer of one range to a request.
func (g *Group) answered(req request, index int32, code int16) {
	count := req.accepts[index]
	if count == 0 {
		return
	}
	if code != 0 {
		g.refused.Add(count)
		return
	}
	g.accepted.Add(count)
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, ok := g.first[index]; !ok && req.sent.After(g.since) {
		g.first[index] = Acceptance{req.sent, time.Now()}
	}
}
