//go:build cluster

package cluster

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const testPassword = "correct horse battery staple"

// A change of users or ACLs holds on every node when vtopctl returns, also if the Raft leader dies just before or just
// after it. It survives a Raft snapshot, a restart of all nodes, and vtopd recover.
func TestAccess_ChangesHoldEverywhereAndSurvive(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, TLS: true,
		Flags: []string{"--kafka-sasl-mechanisms", "SCRAM-SHA-512", "--kafka-allow-anonymous"}})
	createTopic(t, c, "orders", 1, 1)
	createTopic(t, c, "payments", 1, 1)
	dryRunThenEnforce(t, c)

	for _, n := range c.Nodes {
		wantCtl(t, n, 0, "1 ACL added", aclOn("add", "payments")...)
		wantAllowed(t, c, "payments", true)
		wantCtl(t, n, 0, "1 ACL removed", aclOn("remove", "payments")...)
		wantAllowed(t, c, "payments", false)
	}
	wantCtl(t, c.Nodes[0], 0, "user alice created", "user", "create", "alice", "--password-stdin")
	wantLogin(t, c, "alice", testPassword, true)
	wantCtl(t, c.Nodes[1], 1, "already exists", "user", "create", "alice", "--password-stdin")
	wantCtl(t, c.Nodes[1], 1, "not found", "user", "password", "bob", "--password-stdin")
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("another one\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	wantCtl(t, c.Nodes[2], 0, "changed", "user", "password", "alice", "--password-file", file)
	wantLogin(t, c, "alice", testPassword, false)
	wantLogin(t, c, "alice", "another one", true)

	leader := c.RaftLeader()
	wantCtl(t, leader, 0, "added", aclOn("add", "payments")...)
	wantCtl(t, leader, 0, "Cluster:kafka-cluster", "user", "create", "root", "--admin", "--password-stdin")
	leader.Kill()
	wantUsers(t, c, "alice", "root")
	wantCtl(t, c.Running()[0], 0, "1 ACL removed", aclOn("remove", "payments")...) // waits for the election
	wantAllowed(t, c, "payments", false)
	wantCtl(t, c.Running()[1], 0, "user alice deleted", "user", "delete", "alice")
	wantLogin(t, c, "alice", "another one", false)

	unchanged := func() {
		t.Helper()
		wantAllowed(t, c, "payments", false)
		wantAllowed(t, c, "orders", true)
		wantUsers(t, c, "root")
		wantLogin(t, c, "root", testPassword, true)
	}
	leader.Start() // its disk still allows payments
	unchanged()
	restartFromSnapshots(t, c)
	unchanged()
	recoverFirstNode(t, c)
	unchanged()
	wantCtl(t, c.Nodes[0], 0, "User:root", "acl", "list", "--cluster", "-o", "json")

	var logs string
	for _, n := range c.Nodes {
		logs += n.Log()
	}
	if want := `principal="Operator:operator" address="127.0.0.1" request="DELETE /v1/user" ` +
		`resource="User:alice"`; !strings.Contains(logs, want) {
		t.Errorf("no node has logged %s", want)
	}
}

// dryRunThenEnforce allows the topic orders with the command that acl status suggests.
func dryRunThenEnforce(t *testing.T, c *harness.Cluster) {
	t.Helper()
	n := c.Nodes[0]
	wantCtl(t, n, 2, "no ACL exists", "acl", "enforce")
	wantCtl(t, n, 0, "dry-run", "acl", "dry-run")
	wantAllowed(t, c, "orders", true)
	suggested := aclOn("add", "orders")
	wantCtl(t, n, 1, "  vtopctl "+strings.Join(suggested, " ")+"\n", "acl", "status")
	wantCtl(t, n, 1, `"count": 3`, "acl", "status", "-o", "json") // one request on each node
	wantCtl(t, n, 0, "not enforced", suggested...)
	wantCtl(t, n, 0, "allow all recorded requests", "acl", "status")
	wantCtl(t, n, 0, "enforce", "acl", "enforce")
	wantAllowed(t, c, "payments", false)
	wantAllowed(t, c, "orders", true)
	wantCtl(t, n, 2, "add --yes", "acl", "disable")
	if out, _, _ := n.Ctl("status"); !strings.Contains(out, "mode enforce") {
		t.Errorf("vtopctl status does not show the ACL mode:\n%s", out)
	}
}

func aclOn(verb, topic string) []string {
	return []string{"acl", verb, "--allow-principal", "User:ANONYMOUS", "--operation", "DescribeConfigs", "--topic", topic}
}

// wantCtl runs vtopctl once, with testPassword as its input, and checks its exit code and output.
func wantCtl(t *testing.T, n *harness.Node, code int, text string, args ...string) {
	t.Helper()
	cmd := n.CtlCommand(args...)
	cmd.Stdin = strings.NewReader(testPassword + "\n")
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), text) {
		t.Fatalf("vtopctl %v on %s: %v, want exit code %d and %q:\n%s", args, n.Name, err, code, text, out)
	}
}

// wantAllowed checks the first decision of every running node. It repeats a request only if the node decided nothing.
func wantAllowed(t *testing.T, c *harness.Cluster, topic string, want bool) {
	t.Helper()
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.SetVersion(4)
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}}
	for _, n := range c.Running() {
		c.Eventually(time.Minute, "a decision of "+n.Name, func() error {
			conn, err := net.DialTimeout("tcp", n.Kafka, 5*time.Second)
			if err != nil {
				return err
			}
			_ = conn.Close() // the port is open, so DialRaw will not fail the test
			raw := harness.DialRaw(t, n.Kafka)
			defer raw.Conn.Close()
			resp, err := raw.Ask(req, 15*time.Second)
			if err != nil {
				return err
			}
			err = kerr.ErrorForCode(resp.(*kmsg.DescribeConfigsResponse).Resources[0].ErrorCode)
			if kerr.IsRetriable(err) {
				return err
			}
			if want && err != nil || !want && !errors.Is(err, kerr.TopicAuthorizationFailed) {
				t.Fatalf("%s answers %v for %s, want allowed = %t", n.Name, err, topic, want)
			}
			return nil
		})
	}
}

// wantLogin is like wantAllowed, for a login with SCRAM.
func wantLogin(t *testing.T, c *harness.Cluster, user, password string, want bool) {
	t.Helper()
	for _, n := range c.Running() {
		c.Eventually(time.Minute, "a login on "+n.Name, func() error {
			cl, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka),
				kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))
			if err != nil {
				return err
			}
			defer cl.Close()
			_, err = cl.SeedBrokers()[0].Request(t.Context(), kmsg.NewPtrDescribeClusterRequest())
			if err != nil && !errors.Is(err, kerr.SaslAuthenticationFailed) {
				return err
			}
			if (err == nil) != want {
				t.Fatalf("%s answers %v to the login of %s, want accepted = %t", n.Name, err, user, want)
			}
			return nil
		})
	}
}

// wantUsers checks the first list of users that every running node returns. A node reads it from its own state.
func wantUsers(t *testing.T, c *harness.Cluster, want ...string) {
	t.Helper()
	for _, n := range c.Running() {
		var users []adminapi.User
		c.Eventually(time.Minute, "the users of "+n.Name, func() error { return n.Get("/v1/users", &users) })
		if !slices.EqualFunc(users, want, func(u adminapi.User, name string) bool { return u.Name == name }) {
			t.Fatalf("%s has the users %v, want %v", n.Name, users, want)
		}
	}
}

// restartFromSnapshots restarts all nodes. With 1,000 ranges, a node takes a Raft snapshot when it stops.
func restartFromSnapshots(t *testing.T, c *harness.Cluster) {
	t.Helper()
	c.MustCtl("topic", "create", "wide", "--ranges", "1000", "--replicas", "1")
	for _, n := range c.Nodes {
		c.Eventually(time.Minute, "the topic on "+n.Name, func() error { return n.Get("/v1/topics/wide", nil) })
	}
	for _, n := range c.Nodes {
		n.Signal(syscall.SIGTERM)
	}
	for _, n := range c.Nodes {
		n.WaitEnd(time.Minute)
		if files, _ := filepath.Glob(filepath.Join(n.Dir, "raft", "snapshots", "*", "state.bin")); len(files) == 0 {
			t.Fatalf("%s has no Raft snapshot:\n%s", n.Name, n.LogTail(10))
		}
	}
	for _, n := range c.Nodes {
		n.Start()
	}
}

// recoverFirstNode kills all nodes, and makes the first one the only Raft voter.
func recoverFirstNode(t *testing.T, c *harness.Cluster) {
	t.Helper()
	for _, n := range c.Nodes {
		n.Kill()
	}
	n := c.Nodes[0]
	args := slices.Concat([]string{"recover", "--accept-data-loss"}, n.Args())
	out, err := exec.Command(harness.Binary(t, "vtopd"), args...).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "WARNING: changes of users and ACLs") {
		t.Fatalf("vtopd recover: %v, want a warning about users and ACLs:\n%s", err, out)
	}
	n.Start()
}

// A drill logs in, and needs only the ACLs that docs/drills.md names.
func TestAccess_DrillLogsIn(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3,
		Flags: []string{"--kafka-sasl-mechanisms", "SCRAM-SHA-512", "--allow-drills"}})
	n, file := c.Nodes[0], filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte(testPassword), 0o600); err != nil {
		t.Fatal(err)
	}
	c.MustCtl("user", "create", "drill", "--password-file", file)
	c.MustCtl("acl", "dry-run", "--yes")
	c.MustCtl("acl", "add", "--allow-principal", "User:drill", "--operation", "read,write", "--topic", "vtop-drill-",
		"--resource-pattern-type", "prefixed")
	c.MustCtl("acl", "enforce")
	wantCtl(t, n, 0, "", "drill", "leader-pause", "--duration", "2s", "--pause", "1s", "--kafka-user", "drill",
		"--kafka-password-file", file)
	if denied, err := n.Metric(`vtop_audit_events_total{result="denied"}`); err != nil || denied > 0 {
		t.Errorf("%v requests were denied: %v", denied, err)
	}
}
