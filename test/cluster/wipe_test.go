//go:build cluster

package cluster

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// copyDir copies a data directory as a backup tool would.
func copyDir(t *testing.T, from, to string) {
	t.Helper()
	if out, err := exec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
		t.Fatalf("cp -a %s %s: %v: %s", from, to, err, out)
	}
}

func removeAll(t *testing.T, path string) {
	t.Helper()
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("the path to remove does not exist: %v", err)
	}
	if err := os.RemoveAll(path); err != nil {
		t.Fatal(err)
	}
}

// follower returns a node that neither holds range 0 of topic nor leads Raft.
func follower(t *testing.T, c *harness.Cluster, topic string) *harness.Node {
	t.Helper()
	holder, _ := c.PlaceHolder(topic, true)
	return c.Nodes[(holder.Index+1)%len(c.Nodes)]
}

// replicaOf returns the replica of range 0 on node, as reported by another node.
func replicaOf(c *harness.Cluster, topic string, node *harness.Node) (adminapi.Replica, error) {
	for _, n := range c.Running() {
		d, err := n.LeaseDetail(topic, 0)
		if err != nil {
			continue
		}
		for _, r := range d.Replicas {
			if r.Node == node.Name {
				return r, nil
			}
		}
		return adminapi.Replica{}, fmt.Errorf("no replica on %s in %+v", node.Name, d.Replicas)
	}
	return adminapi.Replica{}, fmt.Errorf("no node returned the lease of %s/0", topic)
}

// statusNames polls vtopctl status -o json until check returns nil.
func statusNames(t *testing.T, from *harness.Node, what string, check func(*adminapi.Status) error) {
	t.Helper()
	harness.Eventually(t, 60*time.Second, what, func() error {
		out, errOut, code := from.Ctl("status", "-o", "json")
		s := new(adminapi.Status)
		if err := json.Unmarshal([]byte(out), s); err != nil {
			return fmt.Errorf("vtopctl status: exit %d: %w: %s", code, err, errOut)
		}
		return check(s)
	})
	if out, errOut, code := from.Ctl("status"); code > 1 {
		t.Errorf("vtopctl status as a table: exit %d: %s%s", code, out, errOut)
	}
}

// I10: a node returns under its old name after losing its entire disk, or only its store. It has no vote, status lists
// it as claiming the name, and no record is lost. If the other follower also dies, no write is acknowledged.
func TestWipe_DiskOrStoreIsAClaimant(t *testing.T) {
	for _, lost := range []string{"", "store"} {
		name := "entire disk"
		if lost != "" {
			name = "only " + lost
		}
		t.Run(name, func(t *testing.T) {
			c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
			createTopic(t, c, "ledger", 1, 3)
			ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 1, InFlight: 16})
			ledger.WaitMore(500, 30*time.Second)
			victim := follower(t, c, "ledger")
			victim.Kill()
			removeAll(t, filepath.Join(victim.Dir, lost))
			victim.Start()
			holder, _ := c.Holder("ledger", 0)
			statusNames(t, holder, "claimant in status", func(s *adminapi.Status) error {
				for _, p := range s.PendingNodes {
					if p.Name == victim.Name && p.StorageID != p.HolderStorageID && p.Reason != "" {
						return nil
					}
				}
				return fmt.Errorf("pending_nodes is %+v", s.PendingNodes)
			})
			awaitKafkaPort(t, victim, false) // clients that connect to it would not try another node
			ledger.WaitMore(200, 30*time.Second)
			withoutMajority(t, c, ledger, holder, victim)
			c.VerifyReadable("ledger", ledger.Stop(60*time.Second))
		})
	}
}

// awaitKafkaPort waits until the Kafka port of a node is open or closed.
func awaitKafkaPort(t *testing.T, n *harness.Node, open bool) {
	t.Helper()
	harness.Eventually(t, 60*time.Second, "Kafka port of "+n.Name, func() error {
		conn, err := net.DialTimeout("tcp", n.Kafka, 5*time.Second)
		if err == nil {
			_ = conn.Close()
		}
		if (err == nil) != open {
			return fmt.Errorf("open: %t, want %t", err == nil, open)
		}
		return nil
	})
}

// withoutMajority kills the healthy follower. The holder and the wiped node must not form a majority.
func withoutMajority(t *testing.T, c *harness.Cluster, ledger *harness.Ledger, holder, forgot *harness.Node) {
	t.Helper()
	healthy := c.Nodes[3-holder.Index-forgot.Index]
	healthy.Kill()
	acked := ledger.Count()
	for range 10 { // let acknowledgements in flight arrive
		time.Sleep(time.Second)
		now := ledger.Count()
		if now == acked {
			break
		}
		acked = now
	}
	time.Sleep(6 * time.Second)
	if now := ledger.Count(); now != acked {
		t.Errorf("%d records were acknowledged by counting the vote of %s, which has lost its data", now-acked,
			forgot.Name)
	}
	healthy.Start()
	ledger.WaitMore(200, 60*time.Second)
}

// newVoter returns nil if the node's replica is a voter in sync under another replica id than old's.
func newVoter(c *harness.Cluster, node *harness.Node, old adminapi.Replica) error {
	r, err := replicaOf(c, "ledger", node)
	if err != nil {
		return err
	}
	if r.ReplicaID == old.ReplicaID || r.Role != "voter" || r.State != "following" && r.State != "leading" {
		return fmt.Errorf("replica %+v, before the loss it had id %d", r, old.ReplicaID)
	}
	return nil
}

// A node restored from an old copy of its disk lacks its later promises and acknowledgements. Its incarnation reveals
// that, so all its replicas are declared lost and rebuilt.
func TestWipe_RestoredFromAnOldCopy(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	createTopic(t, c, "ledger", 1, 3)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 1, InFlight: 16})
	ledger.WaitMore(500, 30*time.Second)
	victim := follower(t, c, "ledger")
	victim.Kill()
	backup := victim.Dir + ".copy"
	copyDir(t, victim.Dir, backup)
	victim.Start()
	victim.WaitReady()
	c.WaitInSync("ledger", 60*time.Second)
	old, err := replicaOf(c, "ledger", victim)
	if err != nil {
		t.Fatal(err)
	}
	ledger.WaitMore(500, 30*time.Second)
	victim.Kill()
	removeAll(t, victim.Dir)
	copyDir(t, backup, victim.Dir)
	victim.Start()
	holder, _ := c.Holder("ledger", 0)
	statusNames(t, holder, "the restored copy in status", func(s *adminapi.Status) error { return lostNamed(s, victim) })
	c.Eventually(90*time.Second, "a new voter on "+victim.Name, func() error { return newVoter(c, victim, old) })
	ledger.WaitMore(200, 60*time.Second)
	c.VerifyLedger("ledger", ledger.Stop(60*time.Second))
}

// A node on an ephemeral disk starts with an empty directory each time. Earlier disks keep no claim to its name. Only
// the running process claims it, and gets it when an operator admits it.
func TestWipe_ClaimsOfDisksThatAreGoneDoNotCount(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	victim, other := c.Nodes[2], c.Nodes[0]
	claims := map[string]bool{}
	for range 6 {
		victim.Kill()
		removeAll(t, victim.Dir)
		victim.Start()
		statusNames(t, other, "the claim of the disk that is there now", func(s *adminapi.Status) error {
			for _, p := range s.PendingNodes {
				if !claims[p.StorageID] {
					claims[p.StorageID] = true
					return nil
				}
			}
			return fmt.Errorf("pending_nodes is %+v, all of earlier disks", s.PendingNodes)
		})
	}
	if out, errOut, code := other.Ctl("node", "replace", victim.Name, victim.Name); code != 0 {
		t.Fatalf("node replace: exit %d: %s%s", code, out, errOut)
	}
	victim.WaitReady()
	awaitKafkaPort(t, victim, true)
	statusNames(t, other, "no claim after the disk was admitted", func(s *adminapi.Status) error {
		if len(s.PendingNodes) != 0 {
			return fmt.Errorf("pending_nodes is %+v", s.PendingNodes)
		}
		return nil
	})
}

// The claim of a node that leaves permanently is dropped, even if the owner of the name never returns to reject it.
func TestWipe_ClaimantThatGoesAwayTakesItsClaimWithIt(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	victim, other := c.Nodes[2], c.Nodes[0]
	victim.Kill()
	removeAll(t, victim.Dir)
	victim.Start()
	claims := func(want int) func(*adminapi.Status) error {
		return func(s *adminapi.Status) error {
			if len(s.PendingNodes) != want {
				return fmt.Errorf("pending_nodes is %+v, want %d", s.PendingNodes, want)
			}
			return nil
		}
	}
	statusNames(t, other, "the claim", claims(1))
	victim.Kill()
	statusNames(t, other, "no claim after the claimant has gone", claims(0))
}

// I12: nodes that have lost their Raft data run with their registered disks, but can't vote. Status must not announce
// an election that will never end.
func TestWipe_StatusNamesVotersThatLostTheirRaftData(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3})
	createTopic(t, c, "ledger", 1, 3)
	for _, n := range c.Nodes[1:] {
		n.Kill()
	}
	for _, n := range c.Nodes[1:] {
		removeAll(t, filepath.Join(n.Dir, "raft"))
		n.Start()
	}
	statusNames(t, c.Nodes[0], "status names both nodes", func(s *adminapi.Status) error {
		if want := "because n2 and n3 lost their Raft data"; !strings.Contains(s.Summary, want) {
			return fmt.Errorf("the summary is %q, want %q in it", s.Summary, want)
		}
		return nil
	})
}
