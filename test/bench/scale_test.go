//go:build cluster

package bench

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/test/bench/internal/crowd"
	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport"
)

// BenchmarkScale measures a real Raft leader with 100 simulated nodes and 200,000 ranges, or VTOP_NODES and
// VTOP_RANGES, while more and more of the ranges are busy.
func BenchmarkScale(b *testing.B) {
	for range b.N {
		s := startScale(b, countFrom(b, "VTOP_NODES", 100, 4), countFrom(b, "VTOP_RANGES", 200_000, 1))
		for _, load := range []crowd.Load{{}, {Busy: 0.05, Plain: true}, {Busy: 0.05}, {Busy: 0.125}, {Busy: 0.25},
			{Busy: 0.5}, {Busy: 1}} {
			s.SetLoad(load)
			time.Sleep(2 * time.Second)
			name := fmt.Sprintf("%.0f busy ranges", load.Busy*float64(s.State().RangeCount()))
			if load.Plain {
				name += ", unpacked"
			}
			recorded := profile(b, s.cluster, fmt.Sprintf("scale-%v-%t", load.Busy, load.Plain))
			s.print(name, 6*time.Second)
			recorded()
		}
		s.SetLoad(crowd.Load{Busy: 0.125})
		time.Sleep(3 * time.Second)
		fmt.Printf("new leaders after the loss of a node, with an eighth of the ranges busy: %s\n", ms(s.failOver()))
	}
}

// The simulated nodes get their leases, report floors, and take over from one that fails.
func TestScale_SimulatedNodesDoTheirWork(t *testing.T) {
	s := startScale(t, 6, 30)
	s.SetLoad(crowd.Load{Busy: 1})
	s.failOver()
	s.Await("a floor of every range", func() bool {
		for r := range s.State().Ranges() {
			if r.Floor == 0 {
				return false
			}
		}
		return s.Floors.Load() > 0 && s.Received.Load() > 0
	})
}

func countFrom(t testing.TB, variable string, usual, least int) int {
	count, err := strconv.Atoi(cmp.Or(os.Getenv(variable), strconv.Itoa(usual)))
	if err != nil || count < least {
		t.Fatalf("%s is %q, want a number from %d", variable, os.Getenv(variable), least)
	}
	return count
}

type scale struct {
	*crowd.Crowd
	t       testing.TB
	cluster *harness.Cluster
}

// startScale creates topics of 1,000 ranges. The real node has none of their replicas.
func startScale(t testing.TB, nodes, ranges int) scale {
	c := harness.Start(t, harness.Options{Nodes: 1})
	leader, began := c.Nodes[0], time.Now()
	s := scale{crowd.Start(t, transport.Target{Name: vtop.NodeName(leader.Name), Addr: leader.Peer}, nodes), t, c}
	fmt.Printf("\n%d nodes join: %s\n", nodes, ms(time.Since(began)))
	began = time.Now()
	for created := 0; created < ranges; created += 1000 {
		s.CreateTopic(fmt.Sprint("t", created), min(1000, ranges-created))
	}
	s.Await("a leader for every range", s.Led)
	fmt.Printf("%d ranges are created and get leaders: %s\n", ranges, ms(time.Since(began)))
	return s
}

// print measures the leader. Meanwhile it proposes a small command ten times a second, as an offset commit would.
func (s scale) print(name string, length time.Duration) {
	leader := s.cluster.Nodes[0]
	cpu := func() time.Duration { return measure.CPU(s.t, []int{leader.PID()}) }
	logged := measure.RaftBytes(s.t, leader)
	began, used, floors, received := time.Now(), cpu(), s.Floors.Load(), s.Received.Load()
	var times []time.Duration
	for ; time.Since(began) < length; time.Sleep(100 * time.Millisecond) {
		asked := time.Now()
		if _, err := s.Nodes[0].Propose(&fsm.ShowOffsetsTopic{}); err != nil {
			s.t.Fatal(err)
		}
		times = append(times, time.Since(asked))
	}
	seconds := time.Since(began).Seconds()
	p50, p99 := measure.Quantiles(times)
	fmt.Printf("%-28s %6.0f floors/s, %3.0f %% of a CPU, %5.1f MB/s sent, %4.0f KB/s logged, %4d MiB, "+
		"a proposal %s / %s\n", name+":", float64(s.Floors.Load()-floors)/seconds,
		100*(cpu()-used).Seconds()/seconds, float64(s.Received.Load()-received)/seconds/1e6,
		(measure.RaftBytes(s.t, leader)-logged)/seconds/1e3, leader.RSS()>>20, ms(p50), ms(p99))
}

// failOver kills a node, and waits until its ranges have new leaders.
func (s scale) failOver() time.Duration {
	began := time.Now()
	s.Nodes[len(s.Nodes)-1].Kill()
	s.Await("new leaders", s.Led)
	return time.Since(began)
}
