package catchup

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/fsm"
)

var orders = vtop.Range{Topic: vtop.UUID{1}}

// world is n2, which follows n1 in orders/0. The floor is 100, and epoch 2 started at offset 40.
type world struct {
	t *testing.T

	mu                  sync.Mutex
	state               *fsm.State
	role                replica.Role
	durable             vtop.Offset
	runs                []vtop.EpochRun
	leaderDown, nonvote bool
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, state: fsm.NewState(), role: replica.RoleFollowing, durable: 100,
		runs: []vtop.EpochRun{{Epoch: 1}, {Epoch: 2, Start: 40}}}
	w.apply(&fsm.BootstrapCluster{ID: vtop.UUID{1}, Level: fsm.LevelMax})
	for i, name := range []vtop.NodeName{"n1", "n2", "n3", "n4"} {
		w.apply(&fsm.RegisterNode{Name: name, Identity: fsm.Identity{
			Storage: vtop.UUID{byte(i + 1)}, RaftID: string(name) + "/1", Incarnation: 1, BootNonce: vtop.UUID{1},
			Addresses: fsm.Addresses{Peer: string(name) + ":9640"}, MaxLevel: fsm.LevelMax,
		}})
	}
	w.apply(&fsm.CreateTopic{ID: orders.Topic, Name: "orders", Ranges: [][]vtop.NodeName{{"n1", "n2", "n3"}}})
	w.apply(&fsm.GrantLeases{Items: []fsm.Grant{{Range: orders, Holder: "n3", Incarnation: 1}}})
	w.apply(&fsm.StartEpochs{Items: []fsm.EpochStart{{Range: orders, Epoch: 1}}})
	w.apply(&fsm.GrantLeases{Items: []fsm.Grant{{Range: orders, Holder: "n1", Incarnation: 1, Expected: 1}}})
	w.apply(&fsm.StartEpochs{Items: []fsm.EpochStart{{Range: orders, Epoch: 2, Start: 40}}})
	w.raiseFloor(100)
	return w
}

func (w *world) apply(cmd fsm.Command) {
	w.t.Helper()
	next, outs := w.state.Apply(w.state.Index()+1, cmd)
	err := outs[0].Err()
	for _, item := range outs[0].Items {
		if item.Err() != nil {
			err = item.Err()
		}
	}
	if err != nil {
		w.t.Fatalf("%s: %v", fsm.OpOf(cmd), err)
	}
	w.state = next
}

func (w *world) raiseFloor(to vtop.Offset) {
	w.apply(&fsm.ReportFloors{Items: []fsm.FloorReport{
		{Range: orders, Epoch: 2, Config: 1, Floor: to, QuorumPosition: to, LogEnd: to}}})
}

func (w *world) lose() {
	w.apply(&fsm.MarkReplicasLost{Node: "n2", Storage: vtop.UUID{2}, Incarnation: 1, Reason: "a new disk",
		Items: []fsm.LostReplica{{Range: orders, ReplicaID: w.replicaID()}}})
}

func (w *world) replicaID() vtop.ReplicaID {
	r, _ := w.state.Range(orders)
	own, _ := r.On("n2")
	return own.ID
}

func locked[T any](w *world, read func() T) T {
	w.mu.Lock()
	defer w.mu.Unlock()
	return read()
}

// watch starts a Watch of a node. after changes the world, and returns the result a little later.
func (w *world) watch(name vtop.NodeName) (after func(change func()) error) {
	var watch Watch
	go watch.Run(w.t.Context(), Node{
		Name:  name,
		State: func() *fsm.State { return locked(w, func() *fsm.State { return w.state }) },
		Describe: func(vtop.Range) (replica.Description, error) {
			return locked(w, func() replica.Description {
				return replica.Description{Role: w.role,
					Replicas: []replica.ReplicaDescription{{ID: w.replicaID(), Durable: w.durable}}}
			}), nil
		},
		Runs:        func(vtop.Range) []vtop.EpochRun { return locked(w, func() []vtop.EpochRun { return w.runs }) },
		Alive:       func(vtop.NodeName) bool { return locked(w, func() bool { return !w.leaderDown }) },
		HasRaftRole: func(context.Context) bool { return locked(w, func() bool { return !w.nonvote }) },
	})
	synctest.Wait()
	return func(change func()) error {
		w.mu.Lock()
		change()
		w.mu.Unlock()
		time.Sleep(2 * longestPause)
		return watch.Err()
	}
}

func TestWatch_WaitsForEachCondition(t *testing.T) {
	for _, row := range []struct {
		name string
		node vtop.NodeName
		set  func(*world)
		want string
	}{
		{"at the floor", "n2", func(*world) {}, ""},
		{"without replicas", "n4", func(*world) {}, ""},
		{"behind", "n2", func(w *world) { w.durable = 99 }, "orders/0 is 1 record behind"},
		{"long enough, but divergent", "n2", func(w *world) { w.runs = w.runs[:1] }, "60 records behind"},
		{"not open", "n2", func(w *world) { w.durable = -1 }, "not open"},
		{"failed", "n2", func(w *world) { w.role = replica.RoleFailed }, "is failed"},
		{"lost", "n2", (*world).lose, "does not vote"},
		{"not connected to its leader", "n2", func(w *world) { w.role = replica.RoleIdle }, "does not follow"},
		{"its leader is down", "n2", func(w *world) { w.role, w.leaderDown = replica.RoleIdle, true }, ""},
		{"only in the target", "n4", func(w *world) {
			w.apply(&fsm.SetTargets{Items: []fsm.RangeTarget{{Range: orders, Nodes: []vtop.NodeName{"n1", "n2", "n4"},
				Transfer: fsm.Transfer{Origin: fsm.OriginReplace, Reason: "n3 is gone"}}}})
		}, "does not vote"},
		{"without its Raft vote", "n2", func(w *world) { w.nonvote = true }, "Raft voter"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			row.set(w)
			err := w.watch(row.node)(func() {})
			if (err == nil) != (row.want == "") || err != nil && !strings.Contains(err.Error(), row.want) {
				t.Errorf("%s: got %v, want %q", row.name, err, row.want)
			}
		})
	}
}

func TestWatch_StaysCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.durable = 50
		after := w.watch("n2")
		if after(func() { w.durable = 100; w.raiseFloor(200) }) == nil {
			t.Error("caught up with a floor that has risen since")
		}
		if err := after(func() { w.durable = 200 }); err != nil {
			t.Errorf("at the floor: %v", err)
		}
		if err := after(func() { w.raiseFloor(300); w.nonvote = true }); err != nil {
			t.Errorf("after it had caught up: %v", err)
		}
	})
}

func TestWatch_ForgetsADeletedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.durable = 0
		if err := w.watch("n2")(func() { w.apply(&fsm.DeleteTopic{ID: orders.Topic}) }); err != nil {
			t.Error(err)
		}
	})
}
