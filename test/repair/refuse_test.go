//go:build cluster

package repair

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Sealing an empty tail seals nothing and returns the same end, before and after the lease moves. A range without
// records and a stale epoch are refused with exit code 3 and a remedy, and no file changes (I3).
func TestSeal_TwiceNeverWrittenAndStaleEpoch(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: base})
	createTopic(t, c, "ledger", 1, 3)
	createTopic(t, c, "empty", 1, 2)
	acks := fill(t, c, 1, mib/2, 1024, 1)
	first := seal(t, c, "ledger/0")
	if first.SealedEnd != int64(len(acks)) || first.RecordsSealed != int64(len(acks)) || first.Segments != 1 {
		t.Errorf("first seal of %d records: %+v", len(acks), first)
	}
	for range 2 {
		if again := seal(t, c, "ledger/0"); again.RecordsSealed != 0 || again.SealedEnd != first.SealedEnd ||
			again.Segments != 1 {
			t.Errorf("seal of an empty tail: %+v, the first was %+v", again, first)
		}
	}
	holder, before := c.Holder("ledger", 0)
	c.LeadAt("ledger", 0, replicasOf(t, c, 0)[1])
	if again := seal(t, c, "ledger/0"); again.RecordsSealed != 0 || again.SealedEnd != first.SealedEnd {
		t.Errorf("seal of an empty tail by the next leader: %+v, the first was %+v", again, first)
	}
	c.WaitCaughtUp("ledger", 30*time.Second)
	for _, n := range c.Nodes { // a follower writes its manifest in its next round of duties
		c.Eventually(30*time.Second, "the manifest on "+n.Name, func() error {
			if sealed := harness.SealedFiles(c.RangeDir("ledger", 0, n)); len(sealed) != 1 {
				return fmt.Errorf("got the sealed segments %v, want one", sealed)
			}
			return nil
		})
	}
	unchanged(t, c, "a seal under a stale epoch", func() {
		refused(t, holder, []string{"fenced: range ledger/0 ", "epoch"}, "seal", "ledger/0", "--epoch",
			strconv.Itoa(int(before.Epoch)))
	})
	unchanged(t, c, "seal and repair of a range that was never written", func() {
		refused(t, holder, []string{"never", "produce to the range"}, "seal", "empty/0")
		refused(t, holder, []string{"never", "produce to the range"}, "repair", "empty/0", "--node",
			withoutReplica(t, c, "empty", 0).Name, "--seal-tail")
	})
	acks = append(acks, fill(t, c, 1, mib/4, 1024, after(acks))...)
	c.VerifyLedger("ledger", acks)
}

func seal(t *testing.T, c *harness.Cluster, name string) (out adminapi.SealResult) {
	t.Helper()
	running(t, c).CtlJSON(&out, "seal", name)
	return out
}

// refused runs vtopctl, and expects exit code 3 and an error that contains all words.
func refused(t *testing.T, n *harness.Node, words []string, args ...string) {
	t.Helper()
	out, errOut, code := n.Ctl(args...)
	if code != 3 {
		t.Errorf("vtopctl %s: exit %d, want 3: %s%s", strings.Join(args, " "), code, out, errOut)
	}
	for _, w := range words {
		if !strings.Contains(strings.ToLower(errOut), w) {
			t.Errorf("vtopctl %s doesn't say %q: %s", strings.Join(args, " "), w, errOut)
		}
	}
	t.Logf("vtopctl %s: exit %d: %s", strings.Join(args, " "), code, strings.TrimSpace(errOut))
}

// unchanged checks that do changes no name, size or modification time of the ranges' files.
func unchanged(t *testing.T, c *harness.Cluster, what string, do func()) {
	t.Helper()
	before := map[string]string{}
	for _, n := range c.Running() {
		before[n.Name] = ranges(t, n)
	}
	do()
	for _, n := range c.Running() {
		if now := ranges(t, n); now != before[n.Name] {
			t.Errorf("%s changed files of %s:\n%s\nbefore:\n%s", what, n.Name, now, before[n.Name])
		}
	}
}

func ranges(t *testing.T, n *harness.Node) string {
	t.Helper()
	out, err := harness.Listing(filepath.Join(n.Dir, "store", "ranges"))
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// A node outside the transfer allowlist is refused, and so is an operator with a certificate from another CA. vtopctl
// exits with code 3 and the reason. No job starts and no replica is created.
func TestRepair_AllowlistAndForeignCertificate(t *testing.T) {
	c, spare := withSpare(t, harness.Options{TLS: true, Flags: []string{"--transfer-allow", "n1,n2,n3"}}, 1,
		smallSegments...)
	acks := fill(t, c, 1, 4*mib, 4096, 1)
	has := replicasOf(t, c, 0)
	holder := has[0]
	job, stderr, code := holder.Repair(60*time.Second, "ledger/0", "--node", spare.Name, "--replace", has[1].Name,
		"--seal-tail")
	if code != 3 || job.Outcome != adminapi.OutcomeRefused || !strings.Contains(stderr, "allow") ||
		!strings.Contains(stderr, spare.Name) {
		t.Errorf("repair to a node that is not on the allowlist: exit %d, %q, %+v", code, stderr, job)
	}
	t.Logf("not on the allowlist: %s", strings.TrimSpace(stderr))
	if r, err := c.ReplicaOn("ledger", 0, spare); err == nil {
		t.Errorf("a refused repair made a replica: %+v", r)
	}
	for _, args := range [][]string{{"seal", "ledger/0"}, {"repair", "ledger/0", "--node", spare.Name}} {
		out, err := stranger(t, holder, args...)
		if exit, ok := err.(*exec.ExitError); !ok || exit.ExitCode() != 3 || !strings.Contains(out, "certificate") {
			t.Errorf("vtopctl %v with a certificate from another CA: %v, want exit 3 and an error about the certificate: %s",
				args, err,
				out)
		}
		t.Logf("certificate from another CA: %s", strings.TrimSpace(out))
	}
	// A repair over TLS to a node on the allowlist works.
	for _, n := range c.Nodes {
		n.Extra = []string{"--transfer-allow", "n1,n2,n3,n4"}
	}
	for _, n := range c.Nodes {
		n.Stop(15 * time.Second)
		n.Start()
		n.WaitReady()
		c.WaitInSync("ledger", 60*time.Second)
	}
	has = replicasOf(t, c, 0)
	job, stderr, code = has[0].Repair(60*time.Second, "ledger/0", "--node", spare.Name, "--replace", has[1].Name)
	mustBeRepaired(t, job, stderr, code)
	c.VerifyLedger("ledger", acks)
}

// stranger runs vtopctl with an operator certificate from another CA.
func stranger(t *testing.T, n *harness.Node, args ...string) (string, error) {
	t.Helper()
	dir := t.TempDir()
	ctl := harness.Binary(t, "vtopctl")
	for _, cert := range [][]string{{"init", "--dir", dir}, {"issue", "eve", "--operator", "--dir", dir}} {
		if out, err := exec.Command(ctl, append([]string{"cert"}, cert...)...).CombinedOutput(); err != nil {
			t.Fatalf("vtopctl cert %v: %v: %s", cert, err, out)
		}
	}
	flags := []string{
		"--endpoint", n.Admin, "--tls-cert", filepath.Join(dir, "eve.crt"), "--tls-key", filepath.Join(dir, "eve.key"),
		"--tls-ca", filepath.Join(n.CertDir(), "ca.crt"),
	}
	out, err := exec.Command(ctl, append(flags, args...)...).CombinedOutput()
	return string(out), err
}

// I9: a leader that is cut off from its followers has uncommitted records. A seal reports that (exit code 1: retry),
// and no root hash of these records enters the catalogue. When the followers are back, the seal succeeds. Raft keeps
// its majority throughout, so that the lease doesn't move.
func TestSeal_FollowersCutOffIsNotCommitted(t *testing.T) {
	net := harness.NewNetwork(t, 5)
	c := harness.Start(t, harness.Options{Nodes: 5,
		Flags: append([]string{"--allow-plaintext", "--kafka-allow-anonymous"}, base...),
		Host:  net.Host,
		Wrap:  net.Wrap})
	createTopic(t, c, "ledger", 1, 3)
	acks := fill(t, c, 1, mib/4, 1024, 1)
	has := avoidRaftLeader(t, c)
	holder, before := c.Holder("ledger", 0)
	sealedEnd := seal(t, c, "ledger/0").SealedEnd
	for _, f := range has[1:] {
		net.Cut(holder.Index, f.Index)
	}
	raw := harness.DialRaw(t, holder.Kafka)
	for range 50 { // only in the leader's memory
		resp, err := raw.Ask(harness.ProduceRequest("ledger", 0, 1, harness.NotInLedger), 5*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		if code, _, err := harness.Produced(resp); err != nil || code != 0 {
			t.Fatalf("acks 1 at the leader: code %d, %v", code, err)
		}
	}
	out, errOut, code := c.RaftLeader().Ctl("seal", "ledger/0")
	if code != 1 || !strings.Contains(errOut, "commit") {
		t.Errorf("seal without followers: exit %d, want 1 and an error about uncommitted records: %s%s", code, out, errOut)
	}
	t.Logf("followers cut off: %s", strings.TrimSpace(errOut))
	// the others may be cut off from the holder
	if now, err := c.RaftLeader().LeaseDetail("ledger", 0); err != nil || now.Epoch != before.Epoch {
		t.Logf("the lease moved meanwhile: %+v (%v)", now, err)
	}
	if end, err := catalogued(c, holder); err != nil || end > sealedEnd {
		t.Errorf("I9: catalogued up to %d (%v), committed and sealed is %d", end, err, sealedEnd)
	}
	for _, f := range has[1:] {
		net.Heal(holder.Index, f.Index)
	}
	c.WaitCaughtUp("ledger", 60*time.Second)
	c.Eventually(30*time.Second, "a seal with the followers back", func() error {
		if _, errOut, code := holder.Ctl("seal", "ledger/0"); code != 0 {
			return fmt.Errorf("exit %d: %s", code, errOut)
		}
		return nil
	})
	c.VerifyLedger("ledger", acks)
}

// avoidRaftLeader moves the Raft leader's replica of ledger/0 to another node, if it has one. It returns the replicas.
func avoidRaftLeader(t *testing.T, c *harness.Cluster) []*harness.Node {
	t.Helper()
	if leader := c.RaftLeader(); slices.Contains(replicasOf(t, c, 0), leader) {
		job, stderr, code := leader.Repair(60*time.Second, "ledger/0", "--node", without(t, c, 0).Name,
			"--replace", leader.Name)
		mustBeRepaired(t, job, stderr, code)
	}
	var has []*harness.Node
	c.Eventually(60*time.Second, "three replicas without the Raft leader", func() error {
		if has = replicasOf(t, c, 0); len(has) != 3 || slices.Contains(has, c.RaftLeader()) {
			return fmt.Errorf("the replicas are on %s", names(has))
		}
		return nil
	})
	return has
}

// catalogued returns the end offset of the catalogued segments of the holder's replica.
func catalogued(c *harness.Cluster, n *harness.Node) (int64, error) {
	var segs []adminapi.Segment
	if err := n.Get("/v1/segments/ledger/0?node="+n.Name, &segs); err != nil {
		return 0, err
	}
	var end int64
	for _, s := range segs {
		if s.Catalogued {
			end = max(end, s.End)
		}
	}
	return end, nil
}
