// Package slowdisk finds the node whose disk works, but is much slower than the others, and decides for how long that
// node is demoted. A demoted node keeps its replicas and all its votes. The controller only moves the work that would
// make clients wait for its disk: its leases, its groups and the Raft leadership.
//
// Each heartbeat carries the node's recent sync time. Every Raft voter runs a Judge on them, so a new Raft leader has
// the verdicts immediately. A wrong verdict costs a planned move, but never data.
//
// A demotion must not become a fault itself, so:
//
//   - Disks are compared with each other. If all are slow, no node is demoted.
//   - At most one node is demoted.
//   - A node returns only after a quiet time, which is longer than the pauses of a disk that is slow every other
//     minute. It doubles if the disk is slow again.
//   - If the slowness follows the leases from node to node, their load causes it. The leases then stay.
package slowdisk

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
)

// A sync is long above Long. It stands out if it also takes Factor times as long as those of the other nodes.
const (
	Long   = 100 * time.Millisecond
	Factor = 10
)

const (
	// patience is for how long the syncs must be long before a verdict, and normal before it ends.
	patience = 5 * time.Second
	// Normal syncs cancel long ones at 1/forgiveness of their time, so a disk that stutters gets its verdict too.
	forgiveness = 4
	// smoothing is the time constant of the average by which a disk is compared with others.
	smoothing = 2 * time.Second
	// longestStep limits the time that one sample stands for.
	longestStep = time.Second
	// relapse is the evidence against a demoted node that restarts its quiet time. A single long sync is not enough.
	relapse = 2 * time.Second
	// The quiet time is firstQuiet, and doubles up to longestQuiet if a node is demoted within memory of its return.
	firstQuiet, longestQuiet, memory = 90 * time.Second, time.Hour, time.Hour
	// The slowness has followed the leases if a disk recovers within relief of its demotion, and another gets its verdict
	// within handedOn of it.
	relief, handedOn = 3 * time.Second, 15 * time.Second
	// After that has happened twice in a row, no node is demoted for standstill quiet times.
	standstill = 3
)

// Verdict is the judgement of one node's disk. The zero value means that the disk is fine or unknown.
type Verdict struct {
	// Sync is the average of its recent sync times, and Others the median of the other nodes.
	Sync, Others time.Duration
	// Long: its syncs have been long for a while. Slow: they also stand out.
	Long, Slow bool
	// Suspect: its last sync has stood out, which may be chance.
	Suspect bool
	// Demoted: the node's work is moved away. Returns is when that ends, from now, if its disk stays quiet.
	Demoted bool
	Returns time.Duration
	// FollowsLoad: the node is slow but not demoted, because earlier demotions only moved the slowness.
	FollowsLoad bool
}

// Avoided reports whether the node should get no new work that another node can do.
func (v Verdict) Avoided() bool { return v.Demoted || v.Slow && !v.FollowsLoad }

// Judge turns the sync times of all nodes into verdicts. It reads no clock. The zero value is ready to use, also
// concurrently.
type Judge struct {
	mu    sync.Mutex
	now   time.Duration
	disks map[vtop.NodeName]*disk
	// demoted is empty if no node is demoted, and since is the time of that demotion.
	demoted vtop.NodeName
	since   time.Duration
	// followed: the demoted node became slow when the one before it had recovered by its demotion.
	followed bool
	// stillUntil is the end of a standstill.
	stillUntil time.Duration
}

type disk struct {
	average, others time.Duration
	long, slow      evidence
	// troubled is the last time of a relapse. quiet is the time without one that ends a demotion.
	troubled, quiet time.Duration
	returned        time.Duration // the end of its last demotion
}

// evidence adds up the time for which a condition was true, and forgets it slowly.
type evidence struct {
	amount time.Duration
	last   time.Duration // when the condition was last true
	proven bool
}

func (e *evidence) add(now, step time.Duration, holds bool) {
	if holds {
		e.amount, e.last = min(e.amount+step, patience), now
		e.proven = e.proven || e.amount == patience
		return
	}
	e.amount = max(e.amount-step/forgiveness, 0)
	e.proven = e.proven && now-e.last < patience
}

// Observe takes the present sync time of every node, several times a second. It is 0 for a node that reports none, or
// is silent. Nodes that are left out are forgotten.
func (j *Judge) Observe(now time.Duration, syncs map[vtop.NodeName]time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	step := min(now-j.now, longestStep)
	j.now = now
	averages := j.average(step, syncs)
	for name, d := range j.disks {
		sync := syncs[name]
		if sync > 0 {
			d.others = j.others(name, averages)
		}
		standsOut := sync > Long && d.others > 0 && sync > Factor*d.others
		d.long.add(now, step, sync > Long)
		if d.slow.add(now, step, standsOut); standsOut && d.slow.amount >= relapse {
			d.troubled = now
		}
	}
	j.restore()
	j.demote()
}

// average updates the disks, and returns the sorted averages of those that have reported. It leaves out the demoted
// node, which would hide the next slow disk.
func (j *Judge) average(step time.Duration, syncs map[vtop.NodeName]time.Duration) (sorted []time.Duration) {
	if j.disks == nil {
		j.disks = map[vtop.NodeName]*disk{}
	}
	maps.DeleteFunc(j.disks, func(name vtop.NodeName, _ *disk) bool { _, listed := syncs[name]; return !listed })
	for name, sync := range syncs {
		if sync == 0 {
			continue
		}
		if j.disks[name] == nil {
			j.disks[name] = &disk{average: sync}
		}
		d := j.disks[name]
		d.average += time.Duration(float64(sync-d.average) * float64(step) / float64(smoothing+step))
		if name != j.demoted {
			sorted = append(sorted, d.average)
		}
	}
	slices.Sort(sorted)
	return sorted
}

// others returns the median of the averages without a node's own, or 0 if there are none. Of two in the middle it takes
// the higher, so that no verdict begins if most disks are slow. For the demoted node it takes the lower, so that it
// does not seem to recover when another disk gets slow.
func (j *Judge) others(name vtop.NodeName, sorted []time.Duration) time.Duration {
	middle := (len(sorted) - 1) / 2
	if name != j.demoted && j.disks[name].average <= sorted[middle] {
		middle++
	}
	if len(sorted) == 0 || middle == len(sorted) {
		return 0
	}
	return sorted[middle]
}

// restore ends a demotion after the quiet time.
func (j *Judge) restore() {
	if d := j.disks[j.demoted]; d == nil {
		j.demoted = ""
	} else if j.now-d.troubled >= d.quiet {
		j.demoted, d.returned = "", j.now
	}
}

// demote demotes the slowest node. It takes the place of a demoted node that has recovered.
func (j *Judge) demote() {
	next, old := j.slowest(), j.disks[j.demoted]
	if next == "" || j.now < j.stillUntil || old != nil && old.slow.proven {
		return
	}
	followed := old != nil && old.troubled-j.since < relief && j.now-j.since < handedOn
	if followed && j.followed {
		j.stillUntil = j.now + standstill*old.quiet
		return
	}
	if old != nil {
		old.returned = j.now
	}
	d := j.disks[next]
	if d.quiet == 0 || j.now-d.returned > memory {
		d.quiet = firstQuiet
	} else {
		d.quiet = min(2*d.quiet, longestQuiet)
	}
	j.demoted, j.since, j.followed = next, j.now, followed
}

// slowest returns the slowest of the nodes that have their verdict and stand out right now, or "".
func (j *Judge) slowest() (found vtop.NodeName) {
	for _, name := range slices.Sorted(maps.Keys(j.disks)) {
		d := j.disks[name]
		if d.slow.proven && d.slow.last == j.now && (found == "" || d.average > j.disks[found].average) {
			found = name
		}
	}
	return found
}

// Demoted returns the demoted node, or "".
func (j *Judge) Demoted() vtop.NodeName {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.demoted
}

// Verdict judges a node's disk.
func (j *Judge) Verdict(name vtop.NodeName) Verdict {
	j.mu.Lock()
	defer j.mu.Unlock()
	d := j.disks[name]
	if d == nil {
		return Verdict{}
	}
	v := Verdict{Sync: d.average, Others: d.others, Long: d.long.proven, Slow: d.slow.proven, Demoted: name == j.demoted}
	v.Suspect = d.slow.amount > 0 && d.slow.last == j.now
	if v.Demoted {
		v.Returns = d.troubled + d.quiet - j.now
	}
	v.FollowsLoad = v.Slow && !v.Demoted && j.now < j.stillUntil
	return v
}
