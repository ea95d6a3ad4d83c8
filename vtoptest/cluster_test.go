package vtoptest_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/vtoptest"
)

// A client with default settings writes through each fault, and the admin API agrees on what has happened.
func TestCluster_LosesNothingInFailovers(t *testing.T) {
	t.Parallel()
	c := vtoptest.Start(t, vtoptest.Config{})
	c.CreateTopic(t, "orders", 1)
	w := startWriter(t, c, "orders")
	for _, fault := range []struct {
		name   string
		inject func(*vtoptest.Node)
	}{
		{"kill", (*vtoptest.Node).Kill},
		{"move", func(*vtoptest.Node) { c.MoveLease(t, "orders", 0) }},
		{"restart", func(n *vtoptest.Node) { n.Restart(t) }},
	} {
		w.awaitMore(t)
		old := c.Leader(t, "orders", 0)
		before := leaseOf(t, c, old, "orders")
		fault.inject(old)
		next := c.Leader(t, "orders", 0)
		lease := leaseOf(t, c, next, "orders")
		if next == old || lease.Holder != next.Name() || lease.Epoch <= before.Epoch {
			t.Fatalf("%s of %s: Leader returns %s, and the lease is %+v", fault.name, old.Name(), next.Name(), lease.Lease)
		}
		w.awaitMore(t)
		if fault.name == "kill" {
			old.Restart(t)
		}
	}
	w.check(t)
}

func TestNode_KillIsACrash(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	t.Run("cluster", func(t *testing.T) {
		c := vtoptest.Start(t, vtoptest.Config{Log: &log})
		c.CreateTopic(t, "orders", 1)
		leader := c.Leader(t, "orders", 0)
		addrs := []string{c.Brokers()[place(c, leader)], c.AdminAddrs()[place(c, leader)]}
		open, err := net.Dial("tcp", addrs[0])
		must(t, err)
		defer open.Close()
		leader.Kill()
		for _, addr := range addrs {
			if _, err := net.Dial("tcp", addr); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("%s: got %v, want a refusal", addr, err)
			}
		}
		must(t, open.SetDeadline(time.Now().Add(limit)))
		if _, err := open.Read(make([]byte, 1)); err == nil || os.IsTimeout(err) {
			t.Errorf("got %v, want a closed connection", err)
		}
		if why := leaseOf(t, c, c.Leader(t, "orders", 0), "orders").Why; !strings.Contains(why, "refuse") {
			t.Errorf("the lease has moved because of %q, want a refused connection", why)
		}
	})
	if !strings.Contains(log.String(), "\nn3 ") {
		t.Errorf("the log has no line of n3:\n%s", &log)
	}
}

func TestNode_PauseIsSilenceUntilResume(t *testing.T) {
	t.Parallel()
	c := vtoptest.Start(t, vtoptest.Config{})
	c.CreateTopic(t, "orders", 1)
	w := startWriter(t, c, "orders", quick...)
	w.awaitMore(t)
	old := c.Leader(t, "orders", 0)
	open, err := net.Dial("tcp", c.Brokers()[place(c, old)])
	must(t, err)
	defer open.Close()
	old.Pause()
	_, err = open.Write([]byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0}) // ApiVersions
	must(t, err)
	if c.Leader(t, "orders", 0) == old {
		t.Fatal("the paused node still leads")
	}
	w.awaitMore(t)

	must(t, open.SetDeadline(time.Now().Add(time.Second)))
	if _, err := open.Read(make([]byte, 1)); !os.IsTimeout(err) {
		t.Errorf("the Kafka port: got %v, want silence", err)
	}
	admin := adminapi.NewClient(c.AdminAddrs()[place(c, old)], nil)
	defer admin.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if _, err := adminapi.HealthPage.Get(ctx, admin); ctx.Err() == nil {
		t.Errorf("the admin port: got %v, want silence", err)
	}

	old.Resume()
	c.Leader(t, "orders", 0).Kill() // only the resumed node can complete a majority
	w.awaitMore(t)
	w.check(t)
}

func TestNode_RestartKeepsTheData(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 5} {
		c := vtoptest.Start(t, vtoptest.Config{Nodes: nodes})
		c.CreateTopic(t, "orders", 1)
		w := startWriter(t, c, "orders", quick...)
		w.awaitMore(t)
		c.Nodes()[0].Pause()
		for _, n := range c.Nodes() {
			n.Kill()
		}
		for _, n := range c.Nodes() {
			n.Restart(t)
		}
		w.awaitMore(t)
		w.check(t)
	}
}

func TestCluster_Logins(t *testing.T) {
	t.Parallel()
	for _, required := range []bool{false, true} {
		c := vtoptest.Start(t, vtoptest.Config{Nodes: 1, RequireLogin: required})
		c.CreateUser(t, "shop", "secret")
		c.CreateTopic(t, "orders", 1)
		right := scram.Auth{User: "shop", Pass: "secret"}
		for _, login := range []sasl.Mechanism{right.AsSha256Mechanism(), right.AsSha512Mechanism(),
			plain.Auth{User: "shop", Pass: "secret"}.AsMechanism()} {
			must(t, connect(t, c, kgo.SASL(login)).ProduceSync(limited(t), &kgo.Record{Topic: "orders"}).FirstErr())
		}
		wrong := kgo.SASL(scram.Auth{User: "shop", Pass: "guess"}.AsSha256Mechanism())
		if err := connect(t, c, wrong).Ping(limited(t)); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("a wrong password: got %v", err)
		}
		if err := connect(t, c).Ping(limited(t)); (err != nil) != required {
			t.Errorf("no login, with RequireLogin %t: got %v", required, err)
		}
	}
}

func TestCluster_CreateTopicSetsRangesAndSettings(t *testing.T) {
	t.Parallel()
	c := vtoptest.Start(t, vtoptest.Config{})
	c.CreateTopic(t, "prices", 4, "cleanup.policy=compact,delete")
	admin := adminapi.NewClient(c.AdminAddrs()[2], nil)
	defer admin.Close()
	topic, err := adminapi.GetTopic.Call(limited(t), admin, adminapi.TopicRequest{Topic: "prices"})
	must(t, err)
	if topic.Ranges != 4 || topic.Replicas != 3 || topic.Config["cleanup.policy"] != "compact,delete" {
		t.Errorf("got %+v", topic.Topic)
	}
}

func TestCluster_ExplainsMistakes(t *testing.T) {
	t.Parallel()
	c := vtoptest.Start(t, vtoptest.Config{Nodes: 1})
	c.CreateTopic(t, "orders", 2)
	for _, mistake := range []struct {
		make func(testing.TB)
		want string
	}{
		{func(t testing.TB) { vtoptest.Start(t, vtoptest.Config{Nodes: 2}) }, "Config.Nodes is 2: want 1, 3 or 5"},
		{func(t testing.TB) { c.CreateTopic(t, "orders", 1) }, "exists"},
		{func(t testing.TB) { c.CreateTopic(t, "a", 0) }, "0 ranges: want 1 or more"},
		{func(t testing.TB) { c.CreateTopic(t, "a", 1, "compact") }, `setting "compact": want NAME=VALUE`},
		{func(t testing.TB) { c.CreateTopic(t, "a", 1, "retention=1") }, "retention"},
		{func(t testing.TB) { c.CreateUser(t, "", "secret") }, `create user ""`},
		{func(t testing.TB) { c.Leader(t, "order", 0) }, `topic "order" not found`},
		{func(t testing.TB) { c.Leader(t, "orders", 2) }, "range 2 not found: want 0 to 1"},
		{func(t testing.TB) { c.MoveLease(t, "orders", 0) }, "no other running node has a replica"},
		{func(t testing.TB) { c.Nodes()[0].Pause(); c.Leader(t, "orders", 0) }, "must run; n1 is paused"},
		{func(t testing.TB) { c.Nodes()[0].Kill(); c.CreateTopic(t, "a", 1) }, "must run; n1 is down"},
	} {
		if got := fatalOf(t, mistake.make); !strings.Contains(got, mistake.want) {
			t.Errorf("got %q, want %q", got, mistake.want)
		}
	}
}
