//go:build cluster

package chaos

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// healthyLimit is the longest time for which a healthy range may take no writes during a silent fault. It is usually
	// far below a second. If such a fault stops the renewal of all leases, it is 6 s or more.
	healthyLimit = 4 * time.Second
	// noticeTime is how long the cluster may still move a lease to the node with the fault.
	noticeTime = 5 * time.Second
)

// silentFaults leave one node running, for much longer than a lease. They check how long the ranges of the other nodes
// take no writes. So they are injected alone, and no administrator moves leases meanwhile.
func silentFaults() []fault {
	silent := func(name string, needs need, onRaftLeader bool, start silentFault) fault {
		return fault{name: name, needs: needs, alone: true, settled: true,
			run: func(b *injection) error { return b.silently(onRaftLeader, start) }}
	}
	return []fault{
		silent("slow-disk-raft-leader", needStrace, true, slowDown),
		silent("slow-disk-other", needStrace, false, slowDown),
		silent("one-way-raft-leader", needNetwork, true, dropOneWay),
		silent("one-way-other", needNetwork, false, dropOneWay),
	}
}

// silentFault starts a fault on n, which has the role as. end ends it.
type silentFault func(b *injection, n *harness.Node, as string) (end func(), err error)

func slowDown(b *injection, n *harness.Node, as string) (func(), error) {
	delayMS := []int{500, 900, 1500}[b.rng.IntN(3)]
	b.inject("every sync of %s, %s, takes %d ms longer", n.Name, as, delayMS)
	in, err := n.TryInject("trace=fdatasync,fsync", fmt.Sprintf("inject=fdatasync,fsync:delay_enter=%dms", delayMS))
	if err != nil {
		return nil, didNotRun(err)
	}
	return in.Stop, nil
}

func (b *injection) silently(onRaftLeader bool, start silentFault) error {
	as, find := raftLeader.String(), func() (*harness.Node, error) { return b.find(raftLeader, 0) }
	if !onRaftLeader {
		as, find = "not the Raft leader", b.findOtherThanRaftLeader
	}
	n, release, err := b.claimFound(as, find)
	if err != nil {
		return err
	}
	defer release()
	var others []watchedRange
	err = harness.Within(waitLimit, func() (err error) { others, err = b.w.rangesNotLedBy(n); return err })
	if err != nil {
		return err
	}
	stalled := harness.Stalled()
	end, err := start(b, n, as)
	if err != nil {
		return err
	}
	b.hold(25*time.Second, 35*time.Second)
	end()
	ended := time.Now()
	if err := errors.Join(b.ready(n), b.w.load.more(1, waitLimit)); err != nil {
		return err
	}
	return b.checkHealthy(others, n, ended, healthyLimit+harness.Stalled()-stalled)
}

// findOtherThanRaftLeader prefers a node that leads a range.
func (b *injection) findOtherThanRaftLeader() (*harness.Node, error) {
	leader, err := b.find(raftLeader, 0)
	if err != nil {
		return nil, err
	}
	for index := range int32(exactRanges) {
		if n, err := b.find(holder, index); err != nil || n != leader {
			return n, err
		}
	}
	return b.find(follower, 0)
}

// watchedRange is a range with a producer of its own, so that no other range can delay its records.
type watchedRange struct {
	lease  harness.Lease
	ledger *harness.Ledger
}

// rangesNotLedBy returns the watched ranges that other nodes lead. Each must have three healthy voters, so that a
// majority does not need n.
func (w *world) rangesNotLedBy(n *harness.Node) (out []watchedRange, _ error) {
	for _, topic := range []string{exact, trim, keyed} {
		for index, ledger := range w.load.ledgers[topic] {
			l, err := w.lease(topic, int32(index))
			if err != nil {
				return nil, err
			}
			if len(l.Replicas) < 3 || slices.ContainsFunc(l.Replicas, func(r harness.Replica) bool {
				return r.Role != "voter" || r.State != "leading" && r.State != "following"
			}) {
				return nil, fmt.Errorf("%s/%d is not healthy: %+v", topic, index, l.Replicas)
			}
			if l.Holder != n.Name {
				out = append(out, watchedRange{l, ledger})
			}
		}
	}
	return out, nil
}

// checkHealthy measures the longest time without an acknowledgement in the ranges, from the fault until ended.
func (b *injection) checkHealthy(ranges []watchedRange, hit *harness.Node, ended time.Time, limit time.Duration) error {
	longest, where := time.Duration(-1), ""
	for _, r := range ranges {
		var now *adminapi.LeaseDetail
		if err := harness.Within(waitLimit, func() (err error) {
			now, err = hit.LeaseDetail(r.lease.Topic, r.lease.Range)
			return err
		}); err != nil {
			return err
		}
		if slices.ContainsFunc(now.Changes, func(c adminapi.LeaseChange) bool {
			return c.Epoch > r.lease.Epoch && c.Holder == hit.Name && c.At.Before(b.began.Add(noticeTime))
		}) {
			continue // it has returned to its preferred node just then
		}
		if gap := audit.LongestOutage(r.ledger.Acks(), b.began, ended).Lasted; gap > longest {
			longest, where = gap, fmt.Sprintf("%s/%d", r.lease.Topic, r.lease.Range)
		}
	}
	if longest < 0 {
		return didNotRun(fmt.Errorf("%s has led every watched range, so none was healthy", hit.Name))
	}
	b.healthy = &longest
	b.did += fmt.Sprintf("; healthy ranges took no writes for at most %s (%s)", short(longest), where)
	switch {
	case longest <= limit:
	case b.w.release != "":
		b.w.t.Logf("%s: the limit for healthy ranges is not checked: the release may lack the remedy", b.name)
	default:
		return fmt.Errorf("%s took no writes for %s, want at most %s: neither its leader nor its majority had a fault",
			where, short(longest), short(limit))
	}
	return nil
}
