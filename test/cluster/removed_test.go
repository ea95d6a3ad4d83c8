//go:build cluster

package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// impostor connects to the peer port with the certificate and the identity of a node.
type impostor struct {
	id     *tlsid.Identity
	client *transport.Client
	dialer *transport.Dialer
}

func impersonate(t *testing.T, c *harness.Cluster, n *harness.Node) impostor {
	t.Helper()
	base := filepath.Join(c.CertDir(), n.Name)
	id, err := tlsid.Load(tlsid.Files{Cert: base + ".crt", Key: base + ".key", CA: filepath.Join(c.CertDir(), "ca.crt")})
	if err != nil {
		t.Fatal(err)
	}
	self := transport.Self{Name: vtop.NodeName(n.Name)}
	opt := transport.Options{TLS: id, Log: hclog.NewNullLogger(), Self: func() transport.Self { return self }}
	im := impostor{id: id}
	if im.client, err = transport.NewClient(opt); err != nil {
		t.Fatal(err)
	}
	if im.dialer, err = transport.NewDialer(opt); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = errors.Join(im.client.Close(), im.dialer.Close()) })
	who, err := transport.Identify.CallAt(t.Context(), im.client, transport.Target{Addr: n.Peer},
		&peerpb.IdentifyRequest{})
	if err != nil {
		t.Fatal(err)
	}
	copy(self.Cluster[:], who.GetClusterId())
	copy(self.Storage[:], who.GetNode().GetStorageId())
	self.Generation, self.Incarnation, self.ServerID = who.GetGeneration(),
		vtop.Incarnation(who.GetNode().GetIncarnation()), who.GetNode().GetServerId()
	return im
}

// propose forwards a command to the Raft leader, as a node does for an operator.
func (im impostor) propose(t *testing.T, c *harness.Cluster, cmd fsm.Command) error {
	t.Helper()
	raw, err := fsm.Encode(cmd)
	if err != nil {
		t.Fatal(err)
	}
	leader := c.RaftLeader()
	_, err = transport.Propose.CallAt(t.Context(), im.client,
		transport.Target{Name: vtop.NodeName(leader.Name), Addr: leader.Peer},
		&peerpb.ProposeRequest{Command: raw})
	return err
}

// A removed node keeps its certificate and its data directory. After the removal, the other nodes close its
// connections, and their peer and admin ports refuse it with the reason. With an empty data directory, it may rejoin
// under its name.
func TestRemovedNode_IsRefusedImmediately(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 4, TLS: true})
	createTopic(t, c, "orders", 1, 3)
	var topic adminapi.TopicDetail
	c.Nodes[0].CtlJSON(&topic, "topic", "describe", "orders")
	id, err := vtop.ParseUUID(topic.ID)
	if err != nil {
		t.Fatal(err)
	}
	leader := c.RaftLeader()
	i := slices.IndexFunc(c.Nodes, func(n *harness.Node) bool { return n != leader })
	removed := c.Nodes[i]
	others := slices.Delete(slices.Clone(c.Nodes), i, i+1)
	im := impersonate(t, c, removed)
	if err := im.propose(t, c, &fsm.AlterTopicConfig{Topic: id,
		Set: map[string]string{"retention.ms": "3600000"}}); err != nil {
		t.Fatalf("a node of the cluster may propose: %v", err)
	}
	stream, err := im.dialer.DialStream(t.Context(),
		transport.Target{Name: vtop.NodeName(others[0].Name), Addr: others[0].Peer}, transport.Replication)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()

	for _, args := range [][]string{{"node", "drain", removed.Name}, {"node", "remove", removed.Name}} {
		if out, errOut, code := others[0].Ctl(args...); code != 0 {
			t.Fatalf("vtopctl %v: exit %d: %s%s", args, code, out, errOut)
		}
	}
	if err := im.propose(t, c, &fsm.DeleteTopic{ID: id}); !errors.Is(err, transport.ErrRemoved) ||
		!strings.Contains(err.Error(), "was removed") {
		t.Errorf("a removed node deletes a topic: %v, want ErrRemoved", err)
	}
	cut := make(chan error, 1)
	go func() { _, err := stream.Recv(); cut <- err }()
	select {
	case <-cut:
	case <-time.After(2 * time.Minute):
		t.Error("the stream of a removed node is still open")
	}
	admin := adminapi.NewClient(others[0].Admin, im.id)
	defer admin.Close()
	_, err = adminapi.DeleteTopic.Call(t.Context(), admin, adminapi.TopicRequest{Topic: "orders"})
	if err == nil || !strings.Contains(err.Error(), "was removed") {
		t.Errorf("a removed node deletes a topic over the admin port: %v", err)
	}
	others[0].CtlJSON(&topic, "topic", "describe", "orders")
	c.Eventually(time.Minute, "the removed node says so", func() error {
		if err := removed.Get("/readyz", nil); err == nil || !strings.Contains(err.Error(), "was removed") {
			return errors.Join(errors.New("readyz of the removed node"), err)
		}
		if !strings.Contains(removed.Log(), "was removed from the cluster") {
			return errors.New("its log does not say it")
		}
		return nil
	})
	removed.Stop(time.Minute)
	if err := os.RemoveAll(removed.Dir); err != nil {
		t.Fatal(err)
	}
	removed.Start()
	removed.WaitReady()
	again := impersonate(t, c, removed)
	if err := again.propose(t, c, &fsm.AlterTopicConfig{Topic: id,
		Set: map[string]string{"retention.ms": "7200000"}}); err != nil {
		t.Errorf("the node has joined again and is refused: %v", err)
	}
	if err := im.propose(t, c, &fsm.DeleteTopic{ID: id}); err == nil {
		t.Error("the old data directory may propose after another one took its name")
	}
}

// A removed node stops being the Raft leader.
func TestRemovedNode_RaftLeader(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 4})
	removed := c.RaftLeader()
	i := slices.Index(c.Nodes, removed)
	other := c.Nodes[(i+1)%len(c.Nodes)]
	for _, args := range [][]string{{"node", "drain", removed.Name}, {"node", "remove", removed.Name}} {
		if out, errOut, code := other.Ctl(args...); code != 0 {
			t.Fatalf("vtopctl %v: exit %d: %s%s", args, code, out, errOut)
		}
	}
	c.Eventually(time.Minute, "a topic is created without the removed leader", func() error {
		if _, errOut, code := other.Ctl("topic", "create", "after", "--replicas", "3"); code != 0 {
			return errors.New(errOut)
		}
		return nil
	})
	if out, _, code := removed.Ctl("topic", "create", "by-removed", "--replicas", "1"); code == 0 {
		t.Errorf("the removed node created a topic: %s", out)
	}
}
