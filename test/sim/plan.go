package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/test/simnet"
)

// plan is the size of a run and its schedule of faults, derived from the seed.
type plan struct {
	hosts, ranges     int
	replicas          int // of each range, in the beginning
	config            map[string]string
	readers           int
	compacted, tiered bool
	events            []event
	// transactionalIDs is 0 in a run without transactions.
	transactionalIDs int
	// level is the feature level of the cluster, or 0 for the highest.
	level fsm.Level
	// then runs after the events, while the clients work. Optional.
	then func(context.Context)
}

// event is one fault. Its target is resolved when it is injected.
type event struct {
	after time.Duration // since the one before
	kind  kind
	host  int
	other int
	n     int
	dur   time.Duration
}

type kind int

// The kinds of events, and their relative frequencies.
const (
	killAtOp kind = iota
	killNow
	powerAtOp
	powerNow
	powerAll
	pause
	cutOneWay
	cutPair
	isolate
	slowDisk
	syncError
	lagMetadata
	moveMetadata
	moveLease
	sealRange
	stopHost
	wipeHost
	repairRange
	kinds
)

var kindNames = [kinds]string{
	"kill in a disk call", "kill", "power cut in a disk call", "power cut", "power cut of all", "pause", "cut one way",
	"cut a pair", "isolate",
	"slow disk", "sync error", "metadata lags", "metadata leader moves", "lease moves", "seal", "orderly stop",
	"wiped disk", "repair",
}

var weights = [kinds]int{9, 4, 9, 4, 3, 5, 6, 5, 7, 5, 4, 5, 5, 12, 6, 4, 8, 4}

func (k kind) String() string { return kindNames[k] }

// newPlan derives a plan from a seed.
func newPlan(seed uint64) *plan {
	rng := simnet.Rand(seed, "plan")
	p := &plan{hosts: 3, replicas: 3, ranges: 1 + rng.IntN(2), readers: 1,
		config: map[string]string{}}
	if rng.IntN(4) == 0 {
		p.hosts = 4 + rng.IntN(2)
	}
	if rng.IntN(2) == 0 {
		p.config["segment.bytes"] = fmt.Sprint(1500 + rng.IntN(8000))
	}
	if rng.IntN(3) == 0 {
		p.config["segment.ms"] = fmt.Sprint(1500 + rng.IntN(6000))
		p.config["retention.bytes"] = fmt.Sprint(2000 + rng.IntN(20000))
	}
	total := 0
	for _, w := range weights {
		total += w
	}
	for range 4 + rng.IntN(9) {
		e := event{after: time.Duration(rng.IntN(1800)) * time.Millisecond, host: rng.IntN(p.hosts), other: rng.IntN(p.hosts),
			n: 1 + rng.IntN(25)}
		if rng.IntN(4) == 0 {
			e.after = time.Duration(rng.IntN(60)) * time.Millisecond // overlaps with the previous fault
		}
		e.dur = duration(rng)
		pick := rng.IntN(total)
		for pick >= weights[e.kind] {
			pick -= weights[e.kind]
			e.kind++
		}
		p.events = append(p.events, e)
	}
	p.planCompaction(seed)
	return p
}

// duration returns the length of a fault: often shorter than a lease, sometimes longer than every timeout.
func duration(rng *rand.Rand) time.Duration {
	switch rng.IntN(5) {
	case 0:
		return time.Duration(rng.IntN(200)) * time.Millisecond
	case 1, 2:
		return time.Duration(rng.IntN(2500)) * time.Millisecond
	case 3:
		return time.Duration(rng.IntN(6000)) * time.Millisecond
	}
	return time.Duration(rng.IntN(10000)) * time.Millisecond
}
