package sim

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/sweeptest"
	"github.com/vtop-log/vtop/test/simnet"
)

// roles lists the hosts of a scenario: the voters of the range, leader first, and the hosts without a replica.
type roles struct{ voters, spare []vtop.NodeName }

// moves are the ways to change a target. troubles are the faults that happen at the same time.
var (
	moves = []struct {
		name string
		to   func(c roles) []vtop.NodeName
	}{
		{"another leader", func(c roles) []vtop.NodeName { return []vtop.NodeName{c.voters[1], c.voters[2], c.voters[0]} }},
		{"a follower is replaced", func(c roles) []vtop.NodeName {
			return []vtop.NodeName{c.voters[0], c.voters[1],
				c.spare[0]}
		}},
		{"the leader is replaced", func(c roles) []vtop.NodeName {
			return []vtop.NodeName{c.spare[0], c.voters[1],
				c.voters[2]}
		}},
		{"all are replaced", func(c roles) []vtop.NodeName { return c.spare[:3] }},
		{"two more", func(c roles) []vtop.NodeName { return append(slices.Clone(c.voters), c.spare[:2]...) }},
		{"two fewer", func(c roles) []vtop.NodeName { return c.voters[1:2] }},
		{"one elsewhere", func(c roles) []vtop.NodeName { return c.spare[:1] }},
	}
	troubles = []struct {
		name   string
		before bool // inject it before the target changes
		inject func(ctx context.Context, w *world, c roles)
	}{
		{"nothing else happens", false, func(context.Context, *world, roles) {}},
		{"a voter is lost", true, func(ctx context.Context, w *world, c roles) { w.lose(ctx, c.voters[2]) }},
		{"the new node dies permanently", false, func(_ context.Context, w *world,
			c roles) {
			w.host(c.spare[0]).kill(false)
		}},
		{"a voter dies permanently", true, func(_ context.Context, w *world, c roles) { w.host(c.voters[2]).kill(false) }},
		{"the target changes back", false, func(ctx context.Context, w *world, c roles) { w.target(ctx, c.voters) }},
		{"healing is paused", true, func(ctx context.Context, w *world, _ roles) {
			w.commit(ctx, &fsm.SetHeal{Paused: true, Why: "test scenario"})
		}},
	}
)

// TestTargets_AreReached combines every change of a target with every fault. At the end, the range must have a
// healthy voter on each target node and no other replicas. No repair may remain, and no record may be lost.
func TestTargets_AreReached(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	seed, sample := uint64(0), testing.Short() || sweeptest.Size(t, true, false)
	for _, move := range moves {
		for _, trouble := range troubles {
			seed++
			if sample && seed%8 != 0 {
				continue
			}
			t.Run(strings.ReplaceAll(move.name+", and "+trouble.name, " ", "-"), func(t *testing.T) {
				cryptotest.SetGlobalRandom(t, seed)
				var res Result
				synctest.Test(t, func(*testing.T) {
					res = runTargets(seed, func(ctx context.Context, w *world, c roles) {
						if trouble.before {
							trouble.inject(ctx, w, c)
						}
						w.target(ctx, move.to(c))
						if !trouble.before {
							_ = simnet.Sleep(ctx, 200*time.Millisecond)
							trouble.inject(ctx, w, c)
						}
					})
				})
				if len(res.Failures) > 0 {
					t.Errorf("after %s:\n%s\nend of the trace:\n%s", res.Took, strings.Join(res.Failures, "\n"),
						lastLines(res.Tail, 80))
				}
			})
		}
	}
}

// runTargets runs a scenario on eight hosts, with a producer and one range of three voters. With every second seed,
// the range has sealed segments.
func runTargets(seed uint64, scenario func(ctx context.Context, w *world, c roles)) Result {
	p := &plan{hosts: 8, replicas: 3, ranges: 1, readers: 1, config: map[string]string{}}
	if seed%2 == 0 {
		p.config["segment.bytes"] = "1500"
	}
	w := newWorld(seed, p)
	return w.execute(func(ctx context.Context) {
		work, stop := context.WithCancel(ctx)
		var clients sync.WaitGroup
		one := &producer{client: newClient(w, "p00"), r: w.r(0), id: 1, idempotent: true}
		clients.Go(func() { one.run(work) })
		_ = simnet.Sleep(ctx, 3*time.Second)
		rg, _ := w.ledger.now().Range(w.r(0))
		c := roles{voters: []vtop.NodeName{rg.Lease.Holder}}
		for _, h := range w.hosts {
			if _, votes := rg.VoterOn(h.name); !votes {
				c.spare = append(c.spare, h.name)
			} else if h.name != rg.Lease.Holder {
				c.voters = append(c.voters, h.name)
			}
		}
		scenario(ctx, w, c)
		_ = simnet.Sleep(ctx, 3*time.Second)
		stop()
		clients.Wait()
		last := ""
		if !w.await(ctx, "the range to be healthy", settleLimit, func() bool { last = w.missing(); return last == "" }) {
			w.oracle.fail("missing at the end: %s", last)
			return
		}
		w.compare(ctx)
	})
}

// target sets the target of the range.
func (w *world) target(ctx context.Context, nodes []vtop.NodeName) {
	out := w.commit(ctx, &fsm.SetTargets{Items: []fsm.RangeTarget{{
		Range: w.r(0), Nodes: nodes, Factor: int32(len(nodes)),
		Transfer: fsm.Transfer{Origin: fsm.OriginOperator, Reason: "test scenario"},
	}}})
	if err := out.Items[0].Err(); err != nil {
		w.oracle.fail("target %v: %v", nodes, err)
	}
}

// commit proposes a command until it is committed.
func (w *world) commit(ctx context.Context, cmd fsm.Command) (out fsm.Outcome) {
	w.await(ctx, fmt.Sprintf("%s to be decided", fsm.OpOf(cmd)), time.Minute, func() bool {
		var err error
		i := slices.IndexFunc(w.hosts, func(h *host) bool { return h.running() != nil })
		out, err = w.ledger.propose(ctx, w.hosts[i].running(), cmd)
		return err == nil && out.Refusal == nil
	})
	return out
}

// lose reports the replica of a host as lost, as the host itself would.
func (w *world) lose(ctx context.Context, name vtop.NodeName) {
	rg, _ := w.ledger.now().Range(w.r(0))
	rep, _ := rg.VoterOn(name)
	id := w.process(name).id
	w.commit(ctx, &fsm.MarkReplicasLost{
		Node: name, Storage: id.Storage, Incarnation: id.Incarnation, Reason: "test scenario",
		Items: []fsm.LostReplica{{Range: rg.ID, ReplicaID: rep.ID}},
	})
}
