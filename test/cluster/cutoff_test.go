//go:build cluster

package cluster

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/apps"
)

const sendsAway, acceptsAgain = "this node is cut off from the cluster", "accepting Kafka clients again"

// peerCut is a fault between a node that is cut off and another node.
type peerCut func(net *harness.Network, victim, other *harness.Node) (heal func())

func cutBothWays(net *harness.Network, victim, other *harness.Node) func() {
	net.Cut(victim.Index, other.Index)
	return func() { net.Heal(victim.Index, other.Index) }
}

func cutPacketsOut(net *harness.Network, victim, other *harness.Node) func() {
	net.CutOneWay(victim.Index, other.Index)
	return func() { net.HealOneWay(victim.Index, other.Index) }
}

func cutConnectionsOut(net *harness.Network, victim, other *harness.Node) func() {
	net.CutPort(victim.Index, other.Peer)
	return func() { net.HealPort(victim.Index, other.Peer) }
}

// rejectPackets lets the connections of the victim be refused, as by a firewall that rejects packets.
func rejectPackets(net *harness.Network, victim, other *harness.Node) func() {
	net.Cut(victim.Index, other.Index)
	net.Refuse(victim.Index, other.Index)
	return func() {
		net.HealRefusal(victim.Index, other.Index)
		net.Heal(victim.Index, other.Index)
	}
}

func reversed(cut peerCut) peerCut {
	return func(net *harness.Network, victim, other *harness.Node) func() { return cut(net, other, victim) }
}

// A node that is cut off from its peers resets the connections of its clients until the cut ends, and no other node
// does. Applications with default settings lose no record. Their times are only logged.
//
// With VTOP_CUT_CLIENTS=all, the applications on Java and librdkafka run too.
func TestNetwork_CutOffNodeSendsClientsAway(t *testing.T) {
	for _, tc := range []struct {
		name           string
		cut            peerCut
		nodes, victims int
		role           string
	}{
		{"both ways", cutBothWays, 3, 1, "voter"},
		{"both ways, Raft leader", cutBothWays, 3, 1, "leader"},
		{"packets out", cutPacketsOut, 3, 1, "voter"},
		{"packets in, Raft leader", reversed(cutPacketsOut), 3, 1, "leader"},
		{"connections out", cutConnectionsOut, 3, 1, "voter"},
		{"connections out, Raft leader", cutConnectionsOut, 3, 1, "leader"},
		{"connections in", reversed(cutConnectionsOut), 3, 1, "voter"},
		{"connections in, Raft leader", reversed(cutConnectionsOut), 3, 1, "leader"},
		{"rejected packets", rejectPackets, 3, 1, "voter"},
		{"non-voter", cutBothWays, 6, 1, "nonvoter"},
		{"two of five", cutBothWays, 5, 2, "leader"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			net := harness.NewNetwork(t, tc.nodes)
			c := harness.Start(t, harness.Options{Nodes: tc.nodes,
				Flags: []string{"--allow-plaintext", "--kafka-allow-anonymous"},
				Host:  net.Host,
				Wrap:  net.Wrap})
			running := startApps(t, c, 2*tc.victims+1)
			first := nodeInRole(t, c, tc.role)
			victims := []*harness.Node{first, c.Nodes[(first.Index+1)%tc.nodes]}[:tc.victims]
			began := time.Now()
			var heals []func()
			for _, victim := range victims {
				for _, other := range c.Nodes {
					if !slices.Contains(victims, other) {
						heals = append(heals, tc.cut(net, victim, other))
					}
				}
			}
			for _, victim := range victims {
				c.Eventually(time.Minute, victim.Name+" resets connections", func() error { return resets(victim.Kafka) })
				t.Logf("%s resets connections after %s", victim.Name, time.Since(began).Round(time.Millisecond))
				if err := victim.Get("/readyz", nil); err == nil {
					t.Errorf("%s is ready", victim.Name)
				}
			}
			time.Sleep(5 * time.Second) // also records that are sent later must get through
			for client, app := range running {
				r := app.Stop(began)
				t.Logf("%s: slowest acknowledgement %s, delivery %s, commit %s; %d errors: %.200q", client, r.Acknowledgement,
					r.Delivery, r.Commit, len(r.Errors), r.Errors[:min(len(r.Errors), 2)])
				if slices.ContainsFunc(r.Errors, func(line string) bool { return strings.HasPrefix(line, "failed") }) {
					t.Errorf("%s has failed to write records", client)
				}
			}
			for _, heal := range heals {
				heal()
			}
			c.WaitReady()
			for _, n := range c.Nodes {
				want := 0
				if slices.Contains(victims, n) {
					want = 1
				}
				wantServing(t, n, want)
			}
		})
	}
}

func startApps(t *testing.T, c *harness.Cluster, replicas int) map[apps.Client]*apps.App {
	clients := []apps.Client{apps.Franz}
	if os.Getenv("VTOP_CUT_CLIENTS") == "all" {
		clients = apps.Clients
	}
	running := map[apps.Client]*apps.App{}
	for _, client := range clients {
		createTopic(t, c, string(client), 12, replicas)
		running[client] = apps.Start(t, client, c.Bootstrap(), string(client))
	}
	return running
}

// nodeInRole returns the Raft leader, another voter or a non-voter.
func nodeInRole(t *testing.T, c *harness.Cluster, role string) *harness.Node {
	leader := c.RaftLeader()
	if role == "leader" {
		return leader
	}
	s, err := leader.Status()
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range s.Nodes {
		if n.RaftRole == role {
			return c.Node(n.Name)
		}
	}
	t.Fatalf("no node is a %s: %+v", role, s.Nodes)
	return nil
}

// resets returns nil if a new connection is reset before the client has sent anything.
func resets(addr string) error {
	conn, err := net.Dial("tcp", addr)
	if err == nil {
		defer conn.Close()
		_ = conn.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
		_, err = conn.Read(make([]byte, 1))
	}
	if !errors.Is(err, syscall.ECONNRESET) {
		return fmt.Errorf("a new connection to %s: %w, want a reset", addr, err)
	}
	return nil
}

// wantServing checks that a node answers clients, and how often it has sent them away.
func wantServing(t *testing.T, n *harness.Node, cuts int) {
	t.Helper()
	if _, err := harness.DialRaw(t, n.Kafka).Ask(&kmsg.ApiVersionsRequest{}, time.Minute); err != nil {
		t.Errorf("%s: %v", n.Name, err)
	}
	if log := n.Log(); strings.Count(log, sendsAway) != cuts || strings.Count(log, acceptsAgain) != cuts {
		t.Errorf("%s has sent its clients away %d times and accepted them again %d times, want %d", n.Name,
			strings.Count(log, sendsAway), strings.Count(log, acceptsAgain), cuts)
	}
}

// A pause of a node costs its clients no connection. If the others are dead, it sends them away only while it would
// still claim to lead, and then answers them again.
func TestNetwork_NodeWithoutPeersAnswersItsClients(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3})
	n, others := c.Nodes[0], c.Nodes[1:]
	raw := harness.DialRaw(t, n.Kafka)
	n.Pause()
	time.Sleep(7 * time.Second) // more than twice --node-timeout
	n.Resume()
	c.WaitReady()
	if _, err := raw.Ask(&kmsg.ApiVersionsRequest{}, time.Minute); err != nil {
		t.Fatalf("after its own pause: %v", err)
	}
	for _, other := range others {
		other.Kill()
	}
	c.Eventually(time.Minute, "the end of the resets", func() error {
		if !strings.Contains(n.Log(), acceptsAgain) {
			return errors.New(n.LogTail(2))
		}
		return nil
	})
	time.Sleep(7 * time.Second)
	wantServing(t, n, 1)
	for _, other := range others {
		other.Start()
	}
}

// All nodes are cut off from one another, so a client with default settings gets resets everywhere, on a TLS listener
// and on another one. It keeps its records until the cut ends.
func TestNetwork_ClientsOutlastResetsOnAllListeners(t *testing.T) {
	net := harness.NewNetwork(t, 3)
	c := harness.New(t, harness.Options{Nodes: 3, TLS: true, Host: net.Host, Wrap: net.Wrap})
	var secure []string
	for _, n := range c.Nodes {
		base := filepath.Join(c.CertDir(), n.Name+kafkaFiles)
		secure = append(secure, net.Host(n.Index)+":9093")
		n.Extra = []string{"--allow-plaintext", "--kafka-allow-anonymous", "--kafka-addr", n.Kafka + "," + secure[n.Index],
			"--kafka-listener-settings",
			"2:kafka-tls-cert=" + base + ".crt,2:kafka-tls-key=" + base + ".key"}
		renew(t, c, authorityOf(t, c), n, time.Hour, kafkaFiles)
		n.Start()
	}
	c.WaitReady()
	createTopic(t, c, "ledger", 3, 3)
	ctx, cancel := harness.WithLimit(t.Context(), 3*time.Minute)
	defer cancel()
	verify := clientTLS(t, c)
	verify.ServerName = "127.0.0.1" // the host in the certificates
	var clients []*kgo.Client
	for _, options := range [][]kgo.Opt{
		{kgo.SeedBrokers(c.Bootstrap()...)}, {kgo.SeedBrokers(secure...), kgo.DialTLSConfig(verify)},
	} {
		client, err := kgo.NewClient(options...)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: "ledger"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		clients = append(clients, client)
	}
	eachPair := func(change func(a, b int)) { change(0, 1); change(0, 2); change(1, 2) }
	eachPair(net.Cut)
	results := make(chan error, 200)
	for i := range cap(results) {
		record := &kgo.Record{Topic: "ledger", Key: fmt.Append(nil, i)}
		clients[i%2].Produce(ctx, record, func(_ *kgo.Record, err error) { results <- err })
	}
	for _, addr := range slices.Concat(c.Bootstrap(), secure) {
		c.Eventually(time.Minute, "resets", func() error { return resets(addr) })
	}
	time.Sleep(10 * time.Second) // the clients try again several times
	eachPair(net.Heal)
	for range cap(results) {
		if err := <-results; err != nil {
			t.Fatalf("a client gave up a record: %v", err)
		}
	}
	c.WaitReady()
	for _, n := range c.Nodes {
		wantServing(t, n, 1)
	}
}
