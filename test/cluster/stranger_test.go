//go:build cluster

package cluster

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/vtop-log/vtop/test/harness"
)

// stranger takes part in gossip without being a node. It knows only what it has read from the network.
type stranger struct {
	meta []byte
}

func (s stranger) NodeMeta(int) []byte               { return s.meta }
func (stranger) NotifyMsg([]byte)                    {}
func (stranger) GetBroadcasts(int, int) [][]byte     { return nil }
func (stranger) LocalState(bool) []byte              { return nil }
func (stranger) MergeRemoteState(buf []byte, _ bool) {}

// gossipAs joins the gossip at addr and advertises meta. It leaves on Shutdown or when the test ends.
func gossipAs(t *testing.T, label, addr, name string, meta []byte) *memberlist.Memberlist {
	t.Helper()
	list := speakGossip(t, label, name, meta, nil)
	if _, err := list.Join([]string{addr}); err != nil {
		t.Fatal(err)
	}
	return list
}

// speakGossip creates a gossip member that has not joined yet. It encrypts if key is set.
func speakGossip(t *testing.T, label, name string, meta, key []byte) *memberlist.Memberlist {
	t.Helper()
	cfg := memberlist.DefaultLANConfig()
	cfg.Name, cfg.Label, cfg.Delegate, cfg.SecretKey = name, label, stranger{meta}, key
	cfg.BindAddr, cfg.BindPort, cfg.AdvertisePort = "127.0.0.1", 0, 0
	cfg.EnableCompression = false // nodes refuse compressed messages
	cfg.Logger = log.New(io.Discard, "", 0)
	list, err := memberlist.Create(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = list.Shutdown() })
	return list
}

// forge returns a node's gossip metadata with a later incarnation and another peer address (see nodeMeta in
// cluster/meta), and the matching member name.
func forge(t *testing.T, meta []byte, peer string) (name string, forged []byte) {
	t.Helper()
	const storage, incarnation, texts = 1, 17, 25
	if len(meta) < texts || meta[0] != 1 {
		t.Fatalf("gossip metadata is %x: the format has changed, update this test", meta)
	}
	forged = append([]byte(nil), meta[:texts]...)
	binary.BigEndian.PutUint64(forged[incarnation:], 1000+binary.BigEndian.Uint64(meta[incarnation:]))
	rest := meta[texts:]
	for i := range 3 { // name, Raft server id, peer address
		text := string(rest[1 : 1+int(rest[0])])
		rest = rest[1+int(rest[0]):]
		switch i {
		case 0:
			name = fmt.Sprintf("%s/%x/%d", text, meta[storage:storage+4], binary.BigEndian.Uint64(forged[incarnation:]))
		case 2:
			text = peer
		}
		forged = append(append(forged, byte(len(text))), text...)
	}
	return name, forged
}

// Without a gossip key, an attacker advertises a false address for every node. The nodes ignore that: after all of
// them restart, they find each other and still have their data.
func TestStranger_GossipMovesNoNode(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	createTopic(t, c, "ledger", 1, 3)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 1, InFlight: 8})
	ledger.WaitMore(200, 30*time.Second)
	status, err := c.Status()
	if err != nil {
		t.Fatal(err)
	}
	listener := gossipAs(t, status.ClusterID, c.Nodes[0].Gossip, "listener", nil)
	c.Eventually(30*time.Second, "the stranger to know all nodes", func() error {
		if n := listener.NumMembers(); n < 4 {
			return fmt.Errorf("%d members", n)
		}
		return nil
	})
	var liars []*memberlist.Memberlist
	for _, m := range listener.Members() {
		if len(m.Meta) == 0 {
			continue // the stranger itself
		}
		name, forged := forge(t, m.Meta, "127.0.0.1:1")
		liars = append(liars, gossipAs(t, status.ClusterID, c.Nodes[0].Gossip, name, forged))
	}
	if len(liars) != 3 {
		t.Fatalf("%d nodes are lied about, want 3", len(liars))
	}
	time.Sleep(3 * time.Second) // the attacker keeps gossiping
	for _, l := range append(liars, listener) {
		if err := l.Shutdown(); err != nil {
			t.Fatal(err)
		}
	}
	ledger.WaitMore(200, 60*time.Second)
	acknowledged := ledger.Stop(60 * time.Second)
	for _, n := range c.Nodes {
		n.Kill()
	}
	for _, n := range c.Nodes {
		n.Start()
	}
	c.WaitReady()
	c.VerifyLedger("ledger", acknowledged)
}

// The gossip key is rotated while a node is down. The rotation stops at a step at which all nodes can still
// communicate, and the same command completes it when the node is back. The old key is then rejected, even after a
// restart with the old --gossip-key.
func TestGossipKey_RotatedWithoutARestart(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, TLS: true, Flags: steady})
	status, err := c.Status()
	if err != nil {
		t.Fatal(err)
	}
	newKey := bytes.Repeat([]byte{7}, 32)
	file := filepath.Join(t.TempDir(), "gossip.key")
	if err := os.WriteFile(file, []byte(base64.StdEncoding.EncodeToString(newKey)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	oldKey, err := base64.StdEncoding.DecodeString(harness.GossipKey)
	if err != nil {
		t.Fatal(err)
	}
	opens := func(what string, key []byte, want ...bool) {
		t.Helper()
		list := speakGossip(t, status.ClusterID, "keeper of the "+what, nil, key)
		defer func() { _ = list.Shutdown() }()
		for i, n := range c.Nodes {
			if !n.Runs() {
				continue
			}
			if _, err := list.Join([]string{n.Gossip}); (err == nil) != want[i%len(want)] {
				t.Errorf("the %s on %s: %v, want accepted: %v", what, n.Name, err, want[i%len(want)])
			}
		}
	}
	c.Nodes[2].Kill()
	if out, errOut, code := c.Nodes[0].Ctl("gossip", "rotate", "--key-file", file); code != 1 ||
		!strings.Contains(out, "old key only") {
		t.Fatalf("with n3 down: exit %d: %s%s", code, out, errOut)
	}
	opens("old key", oldKey, true)
	c.Nodes[2].Start()
	c.WaitReady()
	if out, errOut, code := c.Nodes[1].Ctl("gossip", "rotate", "--key-file", file); code != 0 {
		t.Fatalf("with all nodes: exit %d: %s%s", code, out, errOut)
	}
	for _, restarted := range []bool{false, true} {
		if restarted {
			for _, n := range c.Nodes {
				n.Kill()
				n.Start()
			}
			c.WaitReady()
		}
		opens("old key", oldKey, false)
		opens("new key", newKey, true)
	}
}
