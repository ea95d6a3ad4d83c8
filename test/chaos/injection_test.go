//go:build cluster

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// errBusy means that every candidate node already has a fault.
var errBusy = errors.New("every candidate node already has a fault")

// injection is one fault as it is injected in one round.
type injection struct {
	w      *world
	rng    *rand.Rand
	name   string
	began  time.Time
	healed time.Time
	did    string // what it did, for the log
	// rests is the range whose producer the fault pauses. The gap in its acknowledgements is not an outage.
	rests *int32
	// healthy is the longest time without a write in a healthy range, if the fault measures it.
	healthy *time.Duration
}

// inject records the time and the description of the fault.
func (b *injection) inject(format string, args ...any) {
	b.did, b.began = fmt.Sprintf(format, args...), time.Now()
}

// hold sleeps for a random time between least and most, derived from the seed.
func (b *injection) hold(least, most time.Duration) {
	time.Sleep(least + time.Duration(b.rng.Int64N(int64(most-least)+1)))
}

func (b *injection) heads() bool { return b.rng.IntN(2) == 0 }

// role is the function that a node has when it is chosen for a fault.
type role int

const (
	anyNode role = iota
	holder
	follower
	raftLeader
	coordinator
)

func (r role) String() string {
	return [...]string{"a node", "the holder", "a follower", "the Raft leader", "the coordinator"}[r]
}

// claim reserves a node that has the given role and no other fault, until release is called. For a holder or a
// follower, the seed selects the range.
func (b *injection) claim(as role) (n *harness.Node, release func(), err error) {
	return b.claimOf(as, b.rng.Int32N(exactRanges))
}

// claimOf is claim for the holder or a follower of one range.
func (b *injection) claimOf(as role, index int32) (n *harness.Node, release func(), err error) {
	return b.claimFound(as.String(), func() (*harness.Node, error) { return b.find(as, index) })
}

// claimFound is claim for the node that find returns.
func (b *injection) claimFound(as string, find func() (*harness.Node, error)) (n *harness.Node, release func(),
	err error) {
	err = harness.Within(waitLimit, func() error {
		found, err := find()
		if err != nil {
			return err
		}
		if !b.w.claims[found.Index].TryLock() {
			return errBusy
		}
		if !found.Runs() {
			b.w.claims[found.Index].Unlock()
			return fmt.Errorf("%s is down", found.Name)
		}
		n = found
		return nil
	})
	if err != nil {
		return nil, nil, fmt.Errorf("could not claim %s: %w", as, err)
	}
	return n, b.w.claims[n.Index].Unlock, nil
}

func (b *injection) find(as role, index int32) (*harness.Node, error) {
	switch as {
	case anyNode:
		return b.w.c.Nodes[b.rng.IntN(nodes)], nil
	case raftLeader:
		lines, err := b.w.c.NodeLines()
		if err != nil {
			return nil, err
		}
		for _, l := range lines {
			if l.RaftRole == "leader" {
				return b.w.c.Node(l.Name), nil
			}
		}
		return nil, errors.New("no Raft leader")
	case coordinator:
		return b.findCoordinator()
	}
	l, err := b.w.lease(exact, index)
	if err != nil {
		return nil, err
	}
	if as == holder {
		return b.w.c.Node(l.Holder), nil
	}
	for _, r := range l.Replicas {
		if r.Node != l.Holder && r.Role == "voter" {
			return b.w.c.Node(r.Node), nil
		}
	}
	return nil, fmt.Errorf("no follower in %+v", l)
}

// findLeaderOfBoth finds a Raft leader that also leads a range. If necessary, it transfers a lease to the Raft
// leader.
func (b *injection) findLeaderOfBoth(held *harness.Lease) func() (*harness.Node, error) {
	return func() (*harness.Node, error) {
		leader, err := b.find(raftLeader, 0)
		if err != nil {
			return nil, err
		}
		leases, err := b.w.c.Leases("")
		if err != nil {
			return nil, err
		}
		for _, l := range leases {
			if l.Holder == leader.Name && l.State == "serving" && slices.Contains(b.w.topics, l.Topic) {
				*held = l
				return leader, nil
			}
		}
		for _, l := range leases {
			if slices.Contains(b.w.topics, l.Topic) && slices.ContainsFunc(l.Replicas,
				func(r harness.Replica) bool { return r.Node == leader.Name && r.Role == "voter" }) {
				err = ctl(leader, 10*time.Second, "lease", "transfer", fmt.Sprintf("%s/%d", l.Topic, l.Range), "--to", leader.Name)
				break
			}
		}
		return nil, fmt.Errorf("%s leads Raft and holds no range (%w)", leader.Name, err)
	}
}

func (b *injection) findCoordinator() (*harness.Node, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	r := b.w.adm.FindGroupCoordinators(ctx, b.w.group)[b.w.group]
	if r.Err != nil {
		return nil, r.Err
	}
	for _, n := range b.w.c.Nodes {
		if n.Kafka == fmt.Sprintf("%s:%d", r.Host, r.Port) {
			return n, nil
		}
	}
	return nil, fmt.Errorf("%s:%d is not a node of the cluster", r.Host, r.Port)
}

// claimAll reserves all nodes.
func (b *injection) claimAll() (release func()) {
	for i := range b.w.claims {
		b.w.claims[i].Lock()
	}
	return func() {
		for i := range b.w.claims {
			b.w.claims[i].Unlock()
		}
	}
}

// lease returns the lease of a range, or an error if the range is not served.
func (w *world) lease(topic string, index int32) (harness.Lease, error) {
	leases, err := w.c.Leases(topic)
	if err != nil {
		return harness.Lease{}, err
	}
	i := slices.IndexFunc(leases, func(l harness.Lease) bool { return l.Range == index })
	if i < 0 || leases[i].Holder == "" || leases[i].State != "serving" {
		return harness.Lease{}, fmt.Errorf("%s/%d isn't served: %+v", topic, index, leases)
	}
	return leases[i], nil
}

// stop shuts a node down gracefully. Its disk watchdog may have ended it just before.
func (b *injection) stop(n *harness.Node) error {
	switch code := n.Stop(waitLimit); code {
	case 0:
		return nil
	case exitDiskStall:
		b.w.stalled(n)
		return nil
	default:
		return fmt.Errorf("%s ended with code %d when it was asked to stop: %s", n.Name, code, n.LogTail(3))
	}
}

// start starts a node and waits until it is ready.
func (b *injection) start(n *harness.Node) error {
	n.Start()
	return b.ready(n)
}

// ready waits until a node is ready. It restarts the node if the disk watchdog ends it meanwhile.
func (b *injection) ready(n *harness.Node) error {
	return harness.Within(waitLimit, func() error {
		if code, ended := n.Exited(); ended {
			if code != exitDiskStall {
				return fmt.Errorf("%s ended at its start with exit code %d: %s", n.Name, code, n.LogTail(3))
			}
			b.w.stalled(n)
			n.Start()
		}
		if err := n.Get("/readyz", nil); err != nil {
			return fmt.Errorf("%s is not ready: %w", n.Name, err)
		}
		return nil
	})
}
