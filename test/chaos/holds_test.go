//go:build cluster

package chaos

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// Expectations of individual faults, in addition to the checks after each round.

// newEpoch waits until a range is served under a later epoch than before.
func (b *injection) newEpoch(before harness.Lease) error {
	return harness.Within(waitLimit, func() error {
		now, err := b.w.lease(before.Topic, before.Range)
		if err == nil && now.Epoch <= before.Epoch {
			err = fmt.Errorf("I5: %s/%d is served under epoch %d, after epoch %d", now.Topic, now.Range, now.Epoch,
				before.Epoch)
		}
		return err
	})
}

// raftLeaderElsewhere waits until the other nodes report a Raft leader other than n.
func (b *injection) raftLeaderElsewhere(n *harness.Node) error {
	return harness.Within(waitLimit, func() error {
		s, err := b.w.c.Status(n)
		if err == nil && (s.RaftLeader == "" || s.RaftLeader == n.Name) {
			err = fmt.Errorf("the Raft leader is %q", s.RaftLeader)
		}
		return err
	})
}

// holdsNothing waits until, according to the other nodes, n holds no range.
func (b *injection) holdsNothing(n *harness.Node) error {
	return harness.Within(waitLimit, func() error {
		for _, other := range b.w.c.Running() {
			var leases []harness.Lease
			if other == n || other.Get("/v1/leases", &leases) != nil {
				continue
			}
			for _, l := range leases {
				if l.Holder == n.Name {
					return fmt.Errorf("%s still holds %s/%d in epoch %d, according to %s", n.Name, l.Topic, l.Range, l.Epoch,
						other.Name)
				}
			}
			return nil
		}
		return errors.New("no other node lists the leases")
	})
}

// reported waits until status has, or no longer has, a problem of this kind for each of the nodes.
func (b *injection) reported(kind string, want bool, nodes ...*harness.Node) error {
	return harness.Within(waitLimit, func() error {
		s, err := b.w.c.Status()
		if err != nil {
			return err
		}
		for _, n := range nodes {
			found := false
			for _, p := range s.Problems {
				found = found || p.Kind == kind && p.Subject == n.Name
			}
			if found != want {
				return fmt.Errorf("status has %s for %s: %t, want %t: %+v", kind, n.Name, found, want, s.Problems)
			}
		}
		return nil
	})
}

// replicasOn lists the ids of the replicas of exact on a node, by range.
func (b *injection) replicasOn(n *harness.Node) (ids map[int32]uint64, err error) {
	err = harness.Within(waitLimit, func() error {
		ids = map[int32]uint64{}
		for index := range int32(exactRanges) {
			d, err := b.w.c.Running()[0].LeaseDetail(exact, index)
			if err != nil {
				return err
			}
			for _, r := range d.Replicas {
				if r.Node == n.Name {
					ids[index] = r.ReplicaID
				}
			}
		}
		return nil
	})
	return ids, err
}

// rebuilt waits until none of the replicas that a node has lost is in use (I10).
func (b *injection) rebuilt(n *harness.Node, lost map[int32]uint64) error {
	return harness.Within(waitLimit, func() error {
		now, err := b.replicasOn(n)
		if err != nil {
			return err
		}
		for index, id := range now {
			if lost[index] == id {
				return fmt.Errorf("I10: replica %d of %s/%d on %s has lost data but is still in use", id, exact, index,
					n.Name)
			}
		}
		return nil
	})
}

// kept returns nil if a node still has these replicas, as it must if they lost no data.
func (b *injection) kept(n *harness.Node, before map[int32]uint64) error {
	now, err := b.replicasOn(n)
	for index, id := range before {
		if err == nil && now[index] != id {
			err = fmt.Errorf("replica %d of %s/%d on %s was replaced by %d although it lost no data", id, exact, index,
				n.Name, now[index])
		}
	}
	return err
}

// withoutHealing pauses healing while do runs, so that no replica is replaced because its node is away.
func (b *injection) withoutHealing(do func() error) error {
	if err := b.pauseHealing(); err != nil {
		return err
	}
	return errors.Join(do(), b.resumeHealing())
}

// pauseHealing pauses automatic repair and waits until no repair is running.
func (b *injection) pauseHealing() error {
	return harness.Within(waitLimit, func() error {
		if err := b.heal("pause", "--why", "maintenance"); err != nil {
			return err
		}
		if jobs, err := b.w.c.Repairs(false); err != nil || len(jobs) > 0 {
			return fmt.Errorf("running repairs: %+v (%v)", jobs, err)
		}
		return nil
	})
}

func (b *injection) resumeHealing() error {
	return harness.Within(waitLimit, func() error { return b.heal("resume") })
}

// heal runs vtopctl heal at the first running node that can do it.
func (b *injection) heal(args ...string) error {
	err := errors.New("no node runs")
	for _, n := range b.w.c.Running() {
		if err = ctl(n, 20*time.Second, append([]string{"heal"}, args...)...); err == nil {
			break
		}
	}
	return err
}

// refusesWrites waits until a leader of topic plain refuses a record because the disks are full.
func (b *injection) refusesWrites() error {
	l, err := b.served(plain, 0)
	if err != nil {
		return err
	}
	raw := harness.DialRaw(b.w.t, b.w.c.Node(l.Holder).Kafka)
	return harness.Within(waitLimit, func() error {
		resp, err := raw.Ask(harness.ProduceRequest(plain, 0, -1, harness.NotInLedger), time.Minute)
		if err != nil {
			return err
		}
		if code, _, err := harness.Produced(resp); err != nil || code == 0 {
			return fmt.Errorf("a record is still accepted with every disk under its reserve (%w)", err)
		}
		return nil
	})
}

// servesReads reads a range of topic exact to its end.
func (b *injection) servesReads() error {
	l, err := b.served(exact, 0)
	if err == nil {
		harness.ReadAll(b.w.t, b.w.c.Bootstrap(), exact, map[int32]int64{0: l.HighWatermark})
	}
	return err
}

// served waits until a range is served, and returns its lease.
func (b *injection) served(topic string, index int32) (l harness.Lease, err error) {
	err = harness.Within(waitLimit, func() (err error) { l, err = b.w.lease(topic, index); return err })
	return l, err
}

// refusesToStopAnother returns nil if safe-to-stop refuses a node that shares a range with one that is down.
func (b *injection) refusesToStopAnother(down *harness.Node) error {
	return harness.Within(waitLimit, func() error {
		leases, err := b.w.c.Leases("")
		if err != nil {
			return err
		}
		for _, l := range leases {
			on := func(name string) bool {
				return slices.ContainsFunc(l.Replicas, func(r harness.Replica) bool { return r.Node == name })
			}
			for _, n := range b.w.c.Running() {
				if n == down || !on(n.Name) || !on(down.Name) {
					continue
				}
				out, errOut, code := n.Ctl("node", "safe-to-stop", n.Name)
				if code != 1 || strings.TrimSpace(out) == "" {
					return fmt.Errorf("safe-to-stop %s while %s is down: exit %d, want 1 and the reason: %s%s", n.Name, down.Name,
						code, out, errOut)
				}
				return nil
			}
		}
		if len(leases) == 0 {
			return errors.New("no ranges are listed")
		}
		b.did += ", " + down.Name + " shares no range" // earlier faults have moved all its replicas
		return nil
	})
}
