//go:build cluster

package bench

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// peerTurn is how long a peer works in one turn.
const peerTurn = 3 * time.Second

// A JVM is warm once it has worked for minWarm, and two turns in a row were no better than its best. A row gives up on
// the second rule after maxWarm.
const (
	minWarm = 4 * time.Minute
	maxWarm = 2 * time.Minute
)

// row is one workload of the comparison.
type row struct {
	name, title string
	peers       []string
	figures     []figure
	// prepare returns a function that runs one turn, and returns a value for each figure.
	prepare func(s *session, p *peer) (turn func() []float64)
	// latency rows are recorded with execution traces, and the others with CPU profiles.
	latency bool
}

// figure is something that a row measures.
type figure struct {
	unit string
	// more is true if a higher value is better.
	more bool
}

// session is what one row has made, and removes at its end.
type session struct {
	*testing.B
	peers    *peerSet
	cleanups []func()
}

func (s *session) atEnd(fn func()) { s.cleanups = append(s.cleanups, fn) }

// BenchmarkPeers compares vtop with Apache Kafka, NATS JetStream, bare references and the previous release. They take
// turns in random order. VTOP_ROWS and VTOP_PEERS select some of them, and -short does not warm the JVM.
func BenchmarkPeers(b *testing.B) {
	turns, err := strconv.Atoi(cmp.Or(os.Getenv("VTOP_TURNS"), "5"))
	if err != nil || turns < 1 {
		b.Fatalf("VTOP_TURNS is %q, want a number above 0", os.Getenv("VTOP_TURNS"))
	}
	var names []string
	for _, r := range peerRows {
		names = append(names, r.name)
	}
	rows := selected(b, "VTOP_ROWS", names)
	peers := &peerSet{b: b, wanted: selected(b, "VTOP_PEERS", slices.Sorted(maps.Keys(peerStarters)))}
	for _, r := range peerRows {
		if slices.Contains(rows, r.name) {
			r.run(&session{B: b, peers: peers}, turns)
		}
	}
}

// selected returns the names in an environment variable, or all of them if it is empty.
func selected(b *testing.B, variable string, all []string) []string {
	names := strings.FieldsFunc(os.Getenv(variable), func(r rune) bool { return r == ',' || r == ' ' })
	for _, name := range names {
		if !slices.Contains(all, name) {
			b.Fatalf("%s has %q, want some of %s", variable, name, strings.Join(all, ", "))
		}
	}
	if len(names) == 0 {
		return all
	}
	return names
}

func (r row) run(s *session, turns int) {
	peers := s.peers.get(r.peers)
	var runs []func() []float64
	fmt.Printf("\n%s: %s\n", r.name, r.title)
	for _, p := range peers {
		runs = append(runs, r.prepare(s, p))
		r.warm(p, runs[len(runs)-1])
	}
	values, steal := make([][][]float64, len(peers)), watchSteal(s.B)
	for range turns {
		for _, i := range rand.Perm(len(peers)) {
			unix.Sync() // or this turn would wait for the dirty pages of the last one
			values[i] = append(values[i], runs[i]())
		}
	}
	fmt.Printf("  medians of %d turns, %s\n", turns, steal())
	r.print(peers, values)
	for i, p := range peers {
		if p.vtop != nil && p.name == "vtop" && os.Getenv("VTOP_PROFILE") != "" {
			r.record(s.B, p, runs[i])
		}
	}
	for _, cleanup := range slices.Backward(s.cleanups) {
		cleanup()
	}
}

// record runs one more turn, with a profile or a trace of each node.
func (r row) record(b *testing.B, p *peer, turn func() []float64) {
	page, suffix := "profile", ".prof"
	if r.latency {
		page, suffix = "trace", ".trace"
	}
	defer record(b, p.vtop, page, r.name, suffix)()
	turn()
}

// warm runs turns that don't count, until a JVM has stopped improving. It judges by the row's first figure.
func (r row) warm(p *peer, turn func() []float64) {
	if p.jvm == nil || testing.Short() {
		return
	}
	var best float64
	limit := max(*p.jvm, minWarm) + maxWarm
	for stale := 0; stale < 2 || *p.jvm < minWarm; stale++ {
		if *p.jvm > limit {
			fmt.Printf("  %s is NOT WARM: it was still improving\n", p.name)
			return
		}
		began := time.Now()
		value := turn()[0]
		if !r.figures[0].more {
			value = 1 / value
		}
		if value > best*1.03 {
			best, stale = value, -1
		}
		*p.jvm += time.Since(began)
	}
}

// print shows each figure's median and range, and the ratio of the first peer's median to it.
func (r row) print(peers []*peer, values [][][]float64) {
	for f, figure := range r.figures {
		var first float64
		for i, p := range peers {
			var of []float64
			for _, turn := range values[i] {
				of = append(of, turn[f])
			}
			line := fmt.Sprintf("  %-20s %-13s %8s (%s to %s)", figure.unit, p.name, rounded(middle(of)),
				rounded(slices.Min(of)), rounded(slices.Max(of)))
			if i == 0 {
				first = middle(of)
				fmt.Println(line)
				continue
			}
			fmt.Printf("%-68s %s has %.2f of it\n", line, peers[0].name, first/middle(of))
		}
	}
}

// rounded prints three significant digits, or all before the point.
func rounded(value float64) string {
	if value >= 100 {
		return fmt.Sprintf("%.0f", value)
	}
	return fmt.Sprintf("%.3g", value)
}
