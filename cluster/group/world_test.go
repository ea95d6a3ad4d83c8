package group

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
)

// world has the metadata of a cluster in memory, and some coordinators. All commands go through fsm.Machine, as
// in production. Hooks inject failures.
type world struct {
	t       *testing.T
	machine *fsm.Machine
	topic   vtop.TopicID
	limits  Limits

	mu    sync.Mutex
	index uint64
	// before is called for each proposal of a coordinator. If it returns an error, the command is not applied.
	before func(fsm.Command) error
	// after is called with the outcome. If it returns an error, the coordinator gets the error although the
	// command was applied.
	after     func(*fsm.UpdateGroups, fsm.Outcome) error
	entries   int
	asleep    bool          // the lease deadline has passed
	clock     time.Duration // of that deadline, until it has passed
	late      []fsm.Command // delayed until deliver is called
	latency   time.Duration // of each proposal
	retention time.Duration
	expiry    func() (wallclock.Reading, error)
}

// newWorld creates nodes n1 … and a topic with 8 ranges. Use grant to grant slots.
func newWorld(t *testing.T, nodes int) *world {
	t.Helper()
	return newWorldAt(t, nodes, fsm.LevelFirst)
}

func newWorldAt(t *testing.T, nodes int, level fsm.Level) *world {
	t.Helper()
	w := &world{t: t, machine: fsm.New(fsm.Options{}), limits: DefaultLimits(), topic: vtop.TopicID{1}}
	w.limits.InitialDelay = 0
	w.must(&fsm.BootstrapCluster{ID: vtop.UUID{9}, Level: level})
	var names []vtop.NodeName
	for i := range nodes {
		name := vtop.NodeName(fmt.Sprint("n", i+1))
		names = append(names, name)
		w.must(&fsm.RegisterNode{Name: name,
			Identity: fsm.Identity{Storage: vtop.UUID{2, byte(i)}, RaftID: string(name), Incarnation: 1,
				BootNonce: vtop.UUID{3, byte(i)},
				MaxLevel:  fsm.LevelMax, Addresses: fsm.Addresses{Kafka: "h:1", Peer: "h:2", Gossip: "h:3", Admin: "h:4"}}})
	}
	create := &fsm.CreateTopic{ID: w.topic, Name: "t"}
	for range 8 {
		create.Ranges = append(create.Ranges, names[:1])
	}
	w.must(create)
	w.machine.Leases().SetDeadline(math.MaxInt64)
	return w
}

func (w *world) must(cmd fsm.Command) {
	w.t.Helper()
	if out := w.apply(cmd); out.Err() != nil {
		w.t.Fatalf("%s: %v", fsm.OpOf(cmd), out.Err())
	}
}

func (w *world) apply(cmd fsm.Command) fsm.Outcome {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.applyLocked(cmd)
}

func (w *world) applyLocked(cmd fsm.Command) fsm.Outcome {
	if err := fsm.Check(cmd); err != nil {
		w.t.Errorf("%s: %v", fsm.OpOf(cmd), err)
	}
	w.index++
	return w.machine.ApplyCommands(w.index, cmd)[0]
}

func (w *world) propose(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	time.Sleep(w.latency)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.entries++
	if w.before != nil {
		if err := w.before(cmd); err != nil {
			return fsm.Outcome{}, err
		}
	}
	out := w.applyLocked(cmd)
	if w.after != nil {
		if err := w.after(cmd.(*fsm.UpdateGroups), out); err != nil {
			return fsm.Outcome{}, err
		}
	}
	return out, nil
}

// set changes the hooks.
func (w *world) set(fn func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fn()
}

// deliver applies delayed commands.
func (w *world) deliver() (outs []fsm.Outcome) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, cmd := range w.late {
		outs = append(outs, w.applyLocked(cmd))
	}
	w.late = nil
	return outs
}

// start starts the coordinator of a node.
func (w *world) start(name vtop.NodeName) *Coordinator {
	w.t.Helper()
	c, err := New(Config{
		Self: name, Incarnation: 1, Machine: w.machine, Propose: w.propose, Limits: w.limits, Retention: w.retention,
		Expiry: w.expiry,
		Clock: func() time.Duration {
			w.mu.Lock()
			defer w.mu.Unlock()
			if w.asleep {
				return math.MaxInt64
			}
			return w.clock
		},
		CaughtUp: func() bool { return true }, Alive: func(vtop.NodeName) bool { return true },
		Log: hclog.New(&hclog.LoggerOptions{Level: hclog.Error, Output: testLog{w.t}}),
	})
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(c.Close)
	return c
}

type testLog struct{ t *testing.T }

func (l testLog) Write(b []byte) (int, error) {
	l.t.Logf("%s", b)
	return len(b), nil
}

// grant grants the slot of a group to a node.
func (w *world) grant(id string, to vtop.NodeName) {
	w.t.Helper()
	slot := fsm.GroupSlot(id)
	w.must(&fsm.GrantCoordinators{Items: []fsm.CoordinatorGrant{{Slot: slot, Holder: to, Incarnation: 1,
		Expected: w.machine.State().Coordinator(slot).Epoch}}})
}

func (w *world) offset(id string, index int32) vtop.Offset {
	if o, ok := w.machine.State().Offset(id, vtop.Range{Topic: w.topic, Index: index}); ok {
		return o.Offset
	}
	return -1
}

// commitOf returns a commit of one offset of the first range, without a member.
func (w *world) commitOf(id string, at vtop.Offset) Commit {
	return Commit{Group: id, Claim: Claim{Generation: -1},
		Offsets: []fsm.GroupOffset{{Range: vtop.Range{Topic: w.topic}, Offset: at}}}
}

func (w *world) commit(c *Coordinator, r Commit) error {
	errs, err := c.Commit(w.t.Context(), r)
	return errors.Join(err, errors.Join(errs...))
}

func joinRequest(group, member string) Join {
	return Join{Group: group, MemberID: member, ClientID: "c", Session: 10 * time.Second, Rebalance: 20 * time.Second,
		ProtocolType: "consumer",
		Protocols:    []Protocol{{Name: "range", Metadata: []byte("m")}}}
}

// member creates a stable group with one member.
func (w *world) member(c *Coordinator, id string) Claim {
	w.t.Helper()
	return w.memberOf(c, joinRequest(id, ""))
}

func (w *world) memberOf(c *Coordinator, r Join) Claim {
	w.t.Helper()
	j := c.Join(w.t.Context(), r)
	if j.Err != nil {
		w.t.Fatalf("join: %v", j.Err)
	}
	claim := Claim{MemberID: j.MemberID, Generation: j.Generation}
	s := c.Sync(w.t.Context(), Sync{Group: r.Group, Claim: claim,
		Assignments: []assigned{{MemberID: j.MemberID, MemberAssignment: []byte("all")}}})
	if s.Err != nil || string(s.Assignment) != "all" {
		w.t.Fatalf("sync: %+v", s)
	}
	return claim
}

// assigned is what the leader assigns to one member.
type assigned = kmsg.SyncGroupRequestGroupAssignment
