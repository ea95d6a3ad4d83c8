package metasim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/vtop-log/vtop/test/simnet"
)

// plan is the configuration and the steps of a run, derived from its seed.
type plan struct {
	nodes int
	// trailing and threshold are Raft's snapshot settings. Small values make nodes catch up from a snapshot.
	trailing, threshold uint64
	steps               []step
}

// step is one action. Its nodes are resolved when it is executed.
type step struct {
	after       time.Duration // since the step before
	kind        kind
	node, other int
	// dur is the duration of a fault. With 0, the fault lasts until another step heals it.
	dur time.Duration
}

func (s step) String() string {
	out := fmt.Sprintf("%s n%d", s.kind, s.node+1)
	switch s.kind {
	case cutWay, cutPair, swapDisks:
		out += fmt.Sprintf(" and n%d", s.other+1)
	}
	if s.dur > 0 {
		out += fmt.Sprintf(" for %s", s.dur)
	}
	return out
}

type kind int

// The kinds of steps.
const (
	createTopic kind = iota
	grantLease
	killNode
	stopNode
	startNode
	pauseNode
	cutWay
	cutPair
	isolate
	healNetwork
	moveNode
	emptyRaft
	emptyDisk
	copyDisk
	saveDisk
	rollBack
	powerCut
	swapDisks
	kinds
)

var kindNames = [kinds]string{
	"create a topic through", "grant a lease through", "kill", "stop", "start", "pause", "cut one direction between",
	"cut both directions between", "isolate",
	"heal the network, asked by", "start at another address", "empty raft/ of", "empty the disk of", "start a copy of",
	"save the running disk of",
	"roll back the disk of", "cut the power of all nodes, and roll back the disk of", "swap the disks of",
}

// weights are the relative frequencies of the kinds among random steps.
var weights = [kinds]int{30, 12, 6, 3, 8, 5, 3, 4, 6, 3, 3, 4, 4, 5, 6, 5, 0, 3}

func (k kind) String() string { return kindNames[k] }

// newPlan derives a plan from a seed.
func newPlan(seed uint64) *plan {
	rng := simnet.Rand(seed, "plan")
	p := &plan{nodes: 3, trailing: 10240, threshold: 8192}
	if rng.IntN(4) == 0 {
		p.nodes = 4 + rng.IntN(2)
	}
	if rng.IntN(2) == 0 {
		p.trailing, p.threshold = uint64(1+rng.IntN(8)), uint64(4+rng.IntN(16))
	}
	for range 2 + rng.IntN(3) {
		if rng.IntN(2) == 0 {
			p.steps = append(p.steps, scenarios[rng.IntN(len(scenarios))](p, rng)...)
			continue
		}
		for range 3 + rng.IntN(8) {
			p.steps = append(p.steps, randomStep(p, rng))
		}
	}
	return p
}

func randomStep(p *plan, rng *rand.Rand) step {
	total := 0
	for _, w := range weights {
		total += w
	}
	s := step{after: pause(rng), node: rng.IntN(p.nodes), dur: time.Duration(1+rng.IntN(20000)) * time.Millisecond}
	s.other = (s.node + 1 + rng.IntN(p.nodes-1)) % p.nodes
	for pick := rng.IntN(total); pick >= weights[s.kind]; s.kind++ {
		pick -= weights[s.kind]
	}
	switch s.kind {
	case pauseNode, cutWay, cutPair, isolate, killNode, stopNode, copyDisk, swapDisks:
	default:
		s.dur = 0
	}
	return s
}

// pause returns the time between two steps: often shorter than an election, sometimes longer than a join.
func pause(rng *rand.Rand) time.Duration {
	switch rng.IntN(4) {
	case 0:
		return time.Duration(rng.IntN(50)) * time.Millisecond
	case 1:
		return time.Duration(rng.IntN(8000)) * time.Millisecond
	}
	return time.Duration(rng.IntN(1500)) * time.Millisecond
}

// scenarios are sequences of steps that random choice would produce too rarely.
var scenarios = []func(*plan, *rand.Rand) []step{forgetWhileOneIsAway, forgetWhileOneIsAway, copyAndKill,
	powerCutWhileOneIsAway}

// forgetWhileOneIsAway keeps one node down while the others commit. One of those then loses its disk or gets an old
// copy, the rest go down, and the first node returns. In a group of three, the two running nodes could win an
// election although neither has the committed entries.
func forgetWhileOneIsAway(p *plan, rng *rand.Rand) []step {
	order := rng.Perm(p.nodes)
	away, victim, rest := order[0], order[1], order[2:]
	leave := [...]kind{isolate, killNode, pauseNode}[rng.IntN(3)]
	forget := [...]kind{emptyRaft, emptyDisk, rollBack}[rng.IntN(3)]
	out := []step{
		{after: pause(rng), kind: saveDisk, node: victim},
		{after: pause(rng), kind: leave, node: away},
	}
	for range 1 + rng.IntN(3) {
		out = append(out, step{after: time.Second + pause(rng), kind: createTopic, node: rest[0]})
	}
	out = append(out, step{after: time.Second + pause(rng), kind: forget, node: victim})
	for _, n := range rest {
		out = append(out, step{after: pause(rng) / 4, kind: killNode, node: n})
	}
	out = append(out, step{after: pause(rng), kind: healNetwork, node: away}, step{kind: startNode, node: away})
	out = append(out, step{after: 5*time.Second + pause(rng), kind: createTopic, node: away})
	for _, n := range rest {
		out = append(out, step{after: pause(rng), kind: startNode, node: n})
	}
	return out
}

// powerCutWhileOneIsAway keeps one node down while the others commit. Then all lose power, and a node that had
// committed gets an old disk. That node starts first. A node that knows how much it had stored starts last.
func powerCutWhileOneIsAway(p *plan, rng *rand.Rand) []step {
	order := rng.Perm(p.nodes)
	out := []step{
		{after: time.Second + pause(rng), kind: saveDisk, node: order[0]},
		{after: pause(rng), kind: killNode, node: order[1]},
	}
	for range 1 + rng.IntN(3) {
		out = append(out, step{after: time.Second + pause(rng), kind: createTopic, node: order[2]})
	}
	return append(out,
		step{after: time.Second + pause(rng), kind: powerCut, node: order[0],
			dur: time.Duration(rng.IntN(15000)) * time.Millisecond},
		step{after: 5*time.Second + pause(rng), kind: createTopic, node: order[2]})
}

// copyAndKill runs a copy of a node while leaders change. The original may be unreachable when the copy starts.
func copyAndKill(p *plan, rng *rand.Rand) []step {
	order := rng.Perm(p.nodes)
	var out []step
	if rng.IntN(2) == 0 {
		silent := [...]kind{isolate, pauseNode}[rng.IntN(2)]
		out = append(out, step{after: pause(rng), kind: silent, node: order[0],
			dur: time.Duration(1+rng.IntN(6000)) * time.Millisecond})
	}
	out = append(out, step{after: pause(rng), kind: copyDisk, node: order[0], dur: 20 * time.Second})
	for range 2 + rng.IntN(3) {
		out = append(out,
			step{after: pause(rng), kind: createTopic, node: order[2]},
			step{after: pause(rng), kind: killNode, node: order[1], dur: time.Second + pause(rng)})
		order[1], order[2] = order[2], order[1]
	}
	return out
}

func (p *plan) String() string {
	var out strings.Builder
	fmt.Fprintf(&out, "%d nodes, %d trailing entries, a snapshot every %d entries\n", p.nodes, p.trailing, p.threshold)
	for i, s := range p.steps {
		fmt.Fprintf(&out, "%3d  after %-8s %s\n", i, s.after.Round(time.Millisecond), s)
	}
	return out.String()
}
