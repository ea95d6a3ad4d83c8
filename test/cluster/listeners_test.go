//go:build cluster

package cluster

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The second listener advertises names that only its own clients can reach, and only it requires a login.
func TestListeners_ClientsStayInTheirNetwork(t *testing.T) {
	c := harness.New(t, harness.Options{Nodes: 3, Flags: steady})
	routes := map[string]string{}
	for _, n := range c.Nodes {
		name, bind := n.Name+".invalid:9093", n.Twin(t.TempDir()).Kafka // the twin only provides a free port
		routes[name] = bind
		n.Extra = []string{"--kafka-addr", n.Kafka + "," + bind, "--kafka-advertise", n.Kafka + "," + name,
			"--kafka-listener-settings", "2:kafka-sasl-mechanisms=SCRAM-SHA-256"}
		n.Start()
	}
	c.WaitReady()
	createTopic(t, c, "ledger", 3, 3)
	create := c.Nodes[0].CtlCommand("user", "create", "ann", "--password-stdin")
	create.Stdin = strings.NewReader("a long password")
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("user create: %v: %s", err, out)
	}
	outside := []kgo.Opt{kgo.SeedBrokers("n1.invalid:9093", "n2.invalid:9093"),
		kgo.SASL(scram.Auth{User: "ann", Pass: "a long password"}.AsSha256Mechanism()),
		kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
			if routes[addr] == "" {
				t.Errorf("a client of the second listener was sent to %s", addr)
			}
			return new(net.Dialer).DialContext(ctx, network, routes[addr])
		})}
	ledger := harness.StartLedger(t, nil, "ledger", harness.LedgerOptions{Ranges: 3, InFlight: 16, Client: outside})
	ledger.WaitMore(300, 30*time.Second)

	holder, _ := c.Holder("ledger", 0)
	holder.Kill()
	ledger.WaitMore(300, 30*time.Second)
	acks := ledger.Stop(60 * time.Second)
	holder.Extra = nil
	holder.Start()
	statusNames(t, holder, "the missing listener", func(s *adminapi.Status) error {
		if !slices.ContainsFunc(s.Problems, func(p adminapi.Problem) bool { return p.Kind == "listeners_differ" }) {
			return fmt.Errorf("the problems are %+v", s.Problems)
		}
		return nil
	})
	c.VerifyLedger("ledger", acks) // through the first listener, without a login
}

// franz-go with default settings gives up all buffered records if a new connection ends before its first response.
func TestListeners_AnEmptiedNodeIsClosedDuringAnOutage(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	createTopic(t, c, "ledger", 1, 3)
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := harness.WithLimit(t.Context(), 2*time.Minute)
	defer cancel()
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: "ledger"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	emptied := follower(t, c, "ledger")
	for _, n := range c.Nodes {
		n.Kill()
	}
	if err := os.RemoveAll(emptied.Dir); err != nil {
		t.Fatal(err)
	}
	emptied.Start()
	results := make(chan error, 2000)
	for range cap(results) {
		client.Produce(ctx, &kgo.Record{Topic: "ledger"}, func(_ *kgo.Record, err error) { results <- err })
	}
	c.Eventually(time.Minute, "the admin port", func() error { _, err := emptied.Status(); return err })
	for range 50 {
		if conn, err := net.Dial("tcp", emptied.Kafka); err == nil {
			conn.Close()
			t.Fatal("the Kafka port of a node without a cluster is open")
		}
		time.Sleep(100 * time.Millisecond)
	}
	for _, n := range c.Nodes {
		if n != emptied {
			n.Start()
		}
	}
	for range cap(results) {
		if err := <-results; err != nil {
			t.Fatalf("the client gave up a record: %v", err)
		}
	}
}
