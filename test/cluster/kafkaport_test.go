//go:build cluster

package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

// The status names a node whose Kafka address no other node reaches, unless they reach no such address at all. The
// probes are no clients.
func TestNetwork_UnreachableKafkaPortIsReported(t *testing.T) {
	net := harness.NewNetwork(t, 3)
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--allow-plaintext", "--kafka-allow-anonymous"},
		Host: net.Host, Wrap: net.Wrap})
	createTopic(t, c, "ledger", 3, 3)
	victim := c.Nodes[1]
	block := func(change func(from int, to string), nodes ...*harness.Node) {
		for _, to := range nodes {
			for _, from := range c.Nodes {
				if from != to {
					change(from.Index, to.Kafka)
				}
			}
		}
	}
	named := func(why string) {
		t.Helper()
		for _, asked := range c.Nodes {
			statusNames(t, asked, "the Kafka port of n2", func(s *adminapi.Status) error {
				if p := s.Problems; len(p) != 1 || p[0].Kind != "kafka_port_unreachable" || p[0].Node != victim.Name ||
					!strings.Contains(p[0].Message, why) {
					return fmt.Errorf("the problems are %+v", p)
				}
				return nil
			})
		}
	}
	notNamed := func(when string) {
		t.Helper()
		for _, asked := range c.Running() {
			if s, err := asked.Status(); err != nil || strings.Contains(fmt.Sprint(s.Problems), "kafka_port_unreachable") {
				t.Errorf("%s: status %+v, error %v", when, s, err)
			}
		}
	}
	restart := func(flags ...string) {
		victim.Kill()
		notNamed("the node is down")
		victim.Extra = flags
		victim.Start()
		c.WaitReady()
	}
	notNamed("all ports are open")
	block(net.CutPort, victim)
	named("no answer")
	block(net.CutPort, c.Nodes[0], c.Nodes[2])
	notNamed("all ports are closed to nodes")
	block(net.HealPort, c.Nodes...)
	restart("--kafka-advertise", net.Host(victim.Index)+":1")
	named("connection refused")
	restart("--kafka-advertise", "localhost:9092")
	named("own machine")
	restart()
	notNamed("the address is correct again")
}

// A stopping node closes its Kafka port while it still answers its peers. That is no reason for an alarm, also if it
// has left the Raft leadership to a restarted node, which has received no heartbeat from it.
func TestStatus_StoppingNodeHasNoUnreachableKafkaPort(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3})
	createTopic(t, c, "ledger", 6, 3)
	for range 6 {
		restarted := c.RaftLeader()
		restarted.Kill()
		restarted.Start()
		c.WaitReady()
		stopping := c.RaftLeader()
		stop := parallel.Background(t.Context(), func(ctx context.Context) {
			for i := 0; wait.Sleep(ctx, time.Millisecond) == nil; i++ {
				if s, err := c.Nodes[i%3].Status(); err == nil && strings.Contains(fmt.Sprint(s.Problems), "kafka_port") {
					t.Errorf("while %s stops: %+v", stopping.Name, s.Problems)
					return
				}
			}
		})
		stopping.Stop(time.Minute)
		stop()
		stopping.Start()
		c.WaitReady()
	}
}
