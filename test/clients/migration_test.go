//go:build cluster

package clients

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
)

// owners follows the callbacks of franz-go members, and fails the test if a range has two owners.
type owners struct {
	x  groupCase
	mu sync.Mutex
	of map[int32]*kgo.Client
}

func (o *owners) assigned(_ context.Context, cl *kgo.Client, ranges map[string][]int32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, r := range ranges[o.x.topic] {
		if o.of[r] != nil && o.of[r] != cl {
			o.x.t.Errorf("range %d was assigned while another member owns it", r)
		}
		o.of[r] = cl
	}
}

func (o *owners) revoked(_ context.Context, cl *kgo.Client, ranges map[string][]int32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.of, func(r int32, owner *kgo.Client) bool {
		return owner == cl && slices.Contains(ranges[o.x.topic], r)
	})
}

func (o *owners) lost(ctx context.Context, cl *kgo.Client, ranges map[string][]int32) {
	if len(ranges) > 0 && !o.x.s.apache { // Kafka's conversion to a classic group can outdate a member's generation
		o.x.t.Errorf("a member was expelled and lost %v", ranges)
	}
	o.revoked(ctx, cl, ranges)
}

// OnGroupManageError implements kgo.HookGroupManageError. It logs why a member has lost its ranges.
func (o *owners) OnGroupManageError(err error) { o.x.t.Logf("a member's session has ended: %v", err) }

func (o *owners) join(protocol kgo.Opt) *kgo.Client {
	cl, err := o.x.open(protocol, kgo.ConsumerGroup(o.x.topic), kgo.ConsumeTopics(o.x.topic),
		kgo.HeartbeatInterval(200*time.Millisecond), kgo.OnPartitionsAssigned(o.assigned),
		kgo.OnPartitionsRevoked(o.revoked), kgo.OnPartitionsLost(o.lost), kgo.WithHooks(o))
	o.x.must(err)
	o.x.t.Cleanup(cl.Close)
	return cl
}

// shared waits until the group has the given type, and each of two members owns half of the ranges.
func (o *owners) shared(kind string, a, b *kgo.Client) {
	o.x.t.Helper()
	o.x.must(eventually(stepTimeout, "two members share the ranges", func() error {
		o.mu.Lock()
		count := map[*kgo.Client]int{}
		for _, cl := range o.of {
			count[cl]++
		}
		o.mu.Unlock()
		if count[a] != groupRanges/2 || count[b] != groupRanges/2 {
			return fmt.Errorf("they own %d and %d", count[a], count[b])
		}
		return o.x.isStable(kind)
	}))
}

func (x groupCase) isStable(kind string) error {
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(x.s.ctx, x.kgo)
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		if g.Group == x.topic && strings.EqualFold(g.GroupType, kind) && g.GroupState == "Stable" {
			return nil
		}
	}
	return fmt.Errorf("%s is not a stable %s group: %+v", x.topic, kind, resp.Groups)
}

// migrate restarts two members one by one with the consumer protocol, and then with the classic one. It injects the
// fault each time that the group has members of both protocols.
func (x groupCase) migrate(balancer kgo.GroupBalancer, fault func()) {
	if !x.s.apache { // only to save time; Kafka does not allow it
		x.must(x.set(groupHeartbeat, "200"))
	}
	o := &owners{x: x, of: map[int32]*kgo.Client{}}
	option := map[string]kgo.Opt{classic: kgo.Balancers(balancer), consumerNew: kgo.ServerSideBalancer()}
	a, b := o.join(option[classic]), o.join(option[classic])
	o.shared(classic, a, b)
	for _, protocol := range []string{consumerNew, classic} {
		a.Close()
		a = o.join(option[protocol])
		o.shared(consumerNew, a, b)
		fault()
		b.Close()
		b = o.join(option[protocol])
		o.shared(protocol, a, b)
	}
}

// onVtop starts a cluster. The result creates a case on it.
func onVtop(t *testing.T) func(*testing.T) groupCase {
	on := vtop{harness.Start(t, harness.Options{Nodes: 3})}
	cl, err := kgo.NewClient(harness.ClientOptions(on.seeds())...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	t.Cleanup(cancel)
	return func(t *testing.T) groupCase {
		return newGroupCase(t, &server{ctx: ctx, kgo: cl, admin: kadm.NewClient(cl)}, on)
	}
}

func (x groupCase) killCoordinator() {
	restore, err := x.target.killCoordinator(x.topic)
	x.must(err)
	x.must(restore())
}

func TestGroups_CoordinatorKilled(t *testing.T) {
	open := onVtop(t)
	t.Run("during a migration", func(t *testing.T) {
		x := open(t)
		x.migrate(kgo.CooperativeStickyBalancer(), x.killCoordinator)
	})
	t.Run("while the offsets topic is read", func(t *testing.T) {
		x := open(t)
		x.offsetRecordsWith(x.killCoordinator)
	})
}

// A classic member of each client keeps reading and committing while the group is converted both ways.
func TestGroups_EveryClientMigrates(t *testing.T) {
	open := onVtop(t)
	clients, _ := chosen(t, allClients(), allFeatures())
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			x := open(t)
			x.must(x.set(groupHeartbeat, "500"))
			g := &members{x: x.cell}
			join := func(client, protocol string) *member {
				x.use(client)
				g.protocol = protocol
				m, err := g.join("")
				x.must(err)
				return m
			}
			settle := func(kind string, ms ...*member) {
				x.must(eventually(stepTimeout, "the conversion", func() error { return x.isStable(kind) }))
				_, err := g.settle(ms...)
				x.must(err)
			}
			stays := join(c.name, classic)
			settle(classic, stays)
			other := "franz-go"
			if c.name == "Java client" || c.name == "confluent-kafka" { // the other implementations of the protocol
				other = c.name
			}
			visits := join(other, consumerNew)
			settle(consumerNew, stays, visits)
			x.must(g.leave(visits))
			settle(classic, stays)
			x.must(g.everything(), g.leave(stays), g.allCommitted())
		})
	}
}
