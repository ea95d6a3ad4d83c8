//go:build cluster

package bench

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
)

// BenchmarkFailover kills the holder of a range twenty times, with and without it being the Raft leader. It prints
// the time from kill -9 to the next acknowledged record. The nodes use default settings. The client refreshes its
// metadata as often as possible; a shorter run uses the client's defaults.
func BenchmarkFailover(b *testing.B) {
	for _, c := range []struct {
		name   string
		leader bool
		plain  bool // a client with all its defaults
		kills  int
		aim    time.Duration
	}{
		{"holder is not the Raft leader", false, false, 20, 500 * time.Millisecond},
		{"holder is the Raft leader", true, false, 20, 1500 * time.Millisecond},
		{"holder is not the Raft leader, client with its defaults", false, true, 10, 500 * time.Millisecond},
		{"holder is the Raft leader, client with its defaults", true, true, 10, 1500 * time.Millisecond},
	} {
		b.Run(c.name, func(b *testing.B) {
			for range b.N {
				times := failovers(b, c.leader, c.plain, c.kills)
				slices.Sort(times)
				median := times[len(times)/2]
				b.ReportMetric(median.Seconds(), "median-s")
				b.ReportMetric(times[len(times)*9/10].Seconds(), "p90-s")
				b.ReportMetric(times[len(times)-1].Seconds(), "max-s")
				fmt.Printf("failover, %s: %d kills, min %s median %s p90 %s max %s (aim: median under %s)\n", c.name, len(times),
					ms(times[0]), ms(median), ms(times[len(times)*9/10]), ms(times[len(times)-1]), c.aim)
			}
		})
	}
}

func ms(d time.Duration) string { return d.Round(time.Millisecond).String() }

func failovers(b *testing.B, onLeader, plain bool, kills int) []time.Duration {
	c := harness.Start(b, harness.Options{Nodes: 3})
	harness.Eventually(b, 20*time.Second, "topic", func() error {
		if _, errOut, code := c.Nodes[0].Ctl("topic", "create", "ledger", "--ranges", "1", "--replicas", "3"); code != 0 {
			return fmt.Errorf("exit %d: %s", code, errOut)
		}
		return nil
	})
	ledger := harness.StartLedger(b, c.Bootstrap(), "ledger",
		harness.LedgerOptions{Ranges: 1, Size: 1024, InFlight: 8, Plain: plain})
	ledger.WaitMore(100, 30*time.Second)
	var times []time.Duration
	for range kills {
		victim, before := c.PlaceHolder("ledger", onLeader)
		ledger.WaitMore(50, 30*time.Second)
		killed := time.Now()
		victim.Kill()
		ledger.WaitMore(50, 60*time.Second)
		_, after := c.Holder("ledger", 0)
		times = append(times, firstUnder(b, c, ledger, before.Epoch, after.Epoch).Sub(killed))
		victim.Start()
		victim.WaitReady()
		c.WaitInSync("ledger", 60*time.Second)
	}
	c.VerifyLedger("ledger", ledger.Stop(60*time.Second))
	return times
}

// firstUnder returns the time of the first acknowledgement in an epoch after old. It ignores acknowledgements that
// were in flight when the holder died.
func firstUnder(b *testing.B, c *harness.Cluster, ledger *harness.Ledger, old, now int32) time.Time {
	b.Helper()
	if now <= old {
		b.Fatalf("epoch %d after epoch %d", now, old)
	}
	detail, err := c.Running()[0].LeaseDetail("ledger", 0)
	if err != nil {
		b.Fatal(err)
	}
	for _, e := range detail.Epochs {
		if e.Epoch > old {
			for _, a := range ledger.Acks() {
				if a.Offset >= e.Start {
					return a.At
				}
			}
		}
	}
	b.Fatalf("no record was acknowledged under an epoch after %d: %+v", old, detail.Epochs)
	return time.Time{}
}

// BenchmarkSilentLeader freezes the holder of a range, whose connections stay open like those of a machine without
// power. It prints the time to the next acknowledged record for a client that gives up on a request after a moment, and
// for one with franz-go's defaults.
func BenchmarkSilentLeader(b *testing.B) {
	const rounds = 5
	c := harness.Start(b, harness.Options{Nodes: 3})
	makeTopic(b, c.Bootstrap(), "ledger", 1)
	impatient := []kgo.Opt{kgo.ProduceRequestTimeout(100 * time.Millisecond),
		kgo.RequestTimeoutOverhead(100 * time.Millisecond)}
	for _, onLeader := range []bool{false, true} {
		var times [2][]time.Duration
		for range rounds * b.N {
			victim, before := c.PlaceHolder("ledger", onLeader)
			var ledgers []*harness.Ledger
			for _, opt := range []harness.LedgerOptions{{Client: impatient}, {Plain: true}} {
				opt.Ranges, opt.Size, opt.InFlight = 1, 100, 8
				ledgers = append(ledgers, harness.StartLedger(b, c.Bootstrap(), "ledger", opt))
				ledgers[len(ledgers)-1].WaitMore(50, time.Minute)
			}
			frozen := time.Now()
			victim.Pause()
			for i, ledger := range ledgers {
				ledger.WaitMore(50, time.Minute)
				ledger.Stop(time.Minute)
				_, after := c.Holder("ledger", 0)
				took := firstUnder(b, c, ledger, before.Epoch, after.Epoch).Sub(frozen)
				times[i] = append(times[i], took.Round(time.Millisecond))
				slices.Sort(times[i])
			}
			victim.Resume()
			c.WaitInSync("ledger", time.Minute)
		}
		fmt.Printf("silent holder, Raft leader %t: short timeouts %v, defaults %v\n", onLeader, times[0], times[1])
	}
}

// BenchmarkCostFirstProduce measures the time from kill -9 of a holder to the next acknowledged record, for clients
// with franz-go's defaults. The reference is a client that repeats Metadata requests without a pause. Every second
// holder is also the Raft leader. For each client that needs more than a second, it prints when the client's
// Metadata requests reached a running node.
func BenchmarkCostFirstProduce(b *testing.B) {
	const kills, clients = 16, 4
	c := harness.Start(b, harness.Options{Nodes: 3})
	makeTopic(b, c.Bootstrap(), "ledger", 1)
	times := map[bool][]time.Duration{}
	for kill := range kills * b.N {
		c.PlaceHolder("ledger", kill%2 == 1)
		var ledgers []*harness.Ledger
		requests := make([]metadataRequests, clients)
		for i := range clients {
			ledgers = append(ledgers, harness.StartLedger(b, c.Bootstrap(), "ledger", harness.LedgerOptions{
				Ranges: 1, Size: 100, InFlight: 8, Plain: i > 0, Client: []kgo.Opt{kgo.WithHooks(&requests[i])}}))
			ledgers[i].WaitMore(1, time.Minute)
		}
		time.Sleep(5100 * time.Millisecond) // a default client sends no Metadata request within 5 s of its last one
		victim, before := c.Holder("ledger", 0)
		killed := time.Now()
		victim.Kill()
		for i, ledger := range ledgers {
			ledger.WaitMore(20, time.Minute)
			ledger.Stop(time.Minute)
			_, after := c.Holder("ledger", 0)
			took := firstUnder(b, c, ledger, before.Epoch, after.Epoch).Sub(killed)
			times[i > 0] = append(times[i > 0], took.Round(time.Millisecond))
			if took > time.Second {
				fmt.Printf("a client needed %s; %s\n", ms(took), requests[i].around(killed))
			}
		}
		victim.Start()
		victim.WaitReady()
		c.WaitInSync("ledger", time.Minute)
	}
	for _, plain := range []bool{true, false} {
		slices.Sort(times[plain])
		fmt.Printf("first produce after kill -9, default client %t: %v\n", plain, times[plain])
	}
}

// BenchmarkCostElection kills the Raft leader of five nodes, and then its successor as soon as it is elected. It
// prints the time from each kill to the next leader. Raft's own timeout would take 1 to 2 s.
func BenchmarkCostElection(b *testing.B) {
	const rounds = 12
	c := harness.Start(b, harness.Options{Nodes: 5})
	var first, second []time.Duration
	for range rounds * b.N {
		waitVoters(c)
		old := c.RaftLeader()
		winner, took := killLeader(c, old)
		first = append(first, took)
		_, took = killLeader(c, winner)
		second = append(second, took)
		old.Start()
		winner.Start()
		c.WaitReady()
	}
	slices.Sort(first)
	slices.Sort(second)
	fmt.Printf("election after kill -9 of the leader: %v\nand of the winner: %v\n", first, second)
}

func waitVoters(c *harness.Cluster) {
	c.Eventually(time.Minute, "all nodes vote", func() error {
		nodes, err := c.NodeLines()
		for _, n := range nodes {
			if n.RaftRole != "leader" && n.RaftRole != "voter" {
				return fmt.Errorf("%s is a %s", n.Name, n.RaftRole)
			}
		}
		return err
	})
}

// killLeader kills the leader and finds the winner in the logs. A query would return only after the winner has
// contacted its followers.
func killLeader(c *harness.Cluster, leader *harness.Node) (winner *harness.Node, took time.Duration) {
	wins := map[*harness.Node]int{}
	for _, n := range c.Running() {
		wins[n] = strings.Count(n.Log(), "election won")
	}
	killed := time.Now()
	leader.Kill()
	for ; time.Since(killed) < time.Minute; time.Sleep(200 * time.Microsecond) {
		for n, before := range wins {
			if strings.Count(n.Log(), "election won") > before {
				return n, time.Since(killed).Round(time.Millisecond)
			}
		}
	}
	c.T.Fatalf("no election within a minute after %s was killed", leader.Name)
	return nil, 0
}

// metadataRequests records when a client sent the Metadata requests that got a response.
type metadataRequests struct {
	mu   sync.Mutex
	sent []time.Time
}

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (m *metadataRequests) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if key == kmsg.Metadata.Int16() && e.Err() == nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.sent = append(m.sent, time.Now().Add(-e.DurationE2E()))
	}
}

func (m *metadataRequests) around(kill time.Time) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var times []string
	for _, at := range m.sent {
		times = append(times, ms(at.Sub(kill)))
	}
	return fmt.Sprintf("its Metadata requests reached a running node at %v, relative to the kill", times)
}
