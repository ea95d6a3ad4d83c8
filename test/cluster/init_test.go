//go:build cluster

package cluster

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// lasting undoes the variables of the harness, so that nodes have the defaults of vtopd.
var lasting = []string{"VTOP_THROWAWAY=false", "VTOP_INITIAL_ACL_MODE="}

const waitsForInit = "waits for vtopctl cluster init"

// founder is an operator with a home directory, and nodes that have the bootstrap settings of earlier releases.
type founder struct {
	*harness.Cluster
	home string
}

func newFounder(t *testing.T, nodes int, flags ...string) founder {
	c := harness.New(t, harness.Options{Nodes: nodes, Env: lasting, Flags: flags, BootstrapWait: true})
	f := founder{c, t.TempDir()}
	if err := os.WriteFile(filepath.Join(f.home, "admin.txt"), []byte("a long password\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return f
}

func startAll(nodes []*harness.Node) {
	for _, n := range nodes {
		n.Start()
	}
}

func endpointsOf(nodes []*harness.Node) string {
	var all []string
	for _, n := range nodes {
		all = append(all, n.Admin)
	}
	return strings.Join(all, ",")
}

// run returns the output of vtopctl, which must end with code and print the texts.
func (f founder) run(code int, args string, texts ...string) string {
	f.T.Helper()
	cmd := exec.CommandContext(f.T.Context(), harness.Binary(f.T, "vtopctl"), strings.Fields(args)...)
	cmd.Dir, cmd.Env = f.home, []string{"HOME=" + f.home}
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdout, _ := cmd.Output()
	all := string(stdout) + stderr.String()
	if got := cmd.ProcessState.ExitCode(); got != code ||
		slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(all, text) }) {
		f.T.Errorf("vtopctl %s: exit %d, want %d and %q:\n%s", args, got, code, texts, all)
	}
	return string(stdout)
}

const (
	adminLogin = " --kafka-user admin --kafka-password-file admin.txt"
	withSCRAM  = "--kafka-sasl-mechanisms=SCRAM-SHA-512"
)

// restartWith stops the nodes, and starts them on their directories with the suffix.
func (f founder) restartWith(suffix string) {
	for _, n := range f.Nodes {
		n.Stop(time.Minute)
		n.Dir = strings.TrimSuffix(n.Dir, ".unmounted") + suffix
	}
	startAll(f.Nodes)
}

func TestInit_ARepeatOnUnmountedDisksDoesNoHarm(t *testing.T) {
	f := newFounder(t, 3, withSCRAM)
	startAll(f.Nodes)
	waitInNoCluster(f.Cluster, f.Nodes, waitsForInit)
	f.run(2, "cluster init --endpoint "+endpointsOf(f.Nodes), "needs a first administrator")
	f.run(0, "profile create p --use --endpoint "+endpointsOf(f.Nodes)+adminLogin)
	f.run(0, "cluster init", " created\n", "user admin created", "ACL mode enforce")
	id := clusterOf(t, f.Nodes[0])
	f.run(0, "topic produce payroll --create --value secret")
	f.run(0, "user create shop --password-file admin.txt")
	f.run(3, "topic consume payroll --kafka-user shop --kafka-password-file admin.txt", "missing ACL")

	access := f.run(0, "acl list") + f.run(0, "user list")
	if out := f.run(0, "cluster init -o json", `"created": false`, id); strings.Contains(out, `"admin"`) ||
		access != f.run(0, "acl list")+f.run(0, "user list") {
		t.Errorf("the second run has changed something: %s", out)
	}
	f.run(3, "cluster init --replace "+id, "still belong to that cluster")

	f.restartWith(".unmounted")
	for _, flags := range []string{"", " --for-restore", " --endpoint " + f.Nodes[1].Admin} {
		f.run(3, "cluster init"+flags, "profile p is for cluster "+id, "mount")
	}
	waitInNoCluster(f.Cluster, f.Nodes, waitsForInit)
	f.restartWith("")
	f.WaitReady()
	f.run(0, "topic consume payroll", "secret")

	t.Log("the cluster is lost for good")
	f.restartWith(".unmounted")
	f.run(0, "cluster init --for-restore --replace "+id, " created\n", "ACL mode enforce")
	f.run(0, "acl status -o json", `"users": 0`, `"acls": 0`)
	f.run(0, "cluster init --for-restore --replace "+id, "already exists")
	f.restartWith("")
	f.run(3, "cluster init", "is in cluster "+id)
}

// Without a profile, only the calls of the other nodes show that the cluster exists.
func TestInit_IsRefusedWhileAClusterCallsTheNodes(t *testing.T) {
	f := newFounder(t, 3)
	f.AddNode()
	f.AddNode()
	startAll(f.Nodes)
	f.run(0, "cluster init --endpoint "+endpointsOf(f.Nodes), "ACL mode off", "No profile has recorded its id")
	old := clusterOf(t, f.Nodes[4])
	killAndEmpty(t, f.Nodes[:3])
	startAll(f.Nodes[:3])
	cmd := exec.Command(harness.Binary(t, "vtopctl"), "cluster", "init", "--timeout=10s", "--endpoint",
		endpointsOf(f.Nodes[:3]))
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), old) {
		t.Errorf("got %v, want a failure that names cluster %s:\n%s", err, old, out)
	}
	waitForOldCluster(f.Cluster, f.Nodes[:3], old)
}

func TestInit_AtAllNodesTogetherCreatesOneCluster(t *testing.T) {
	f := newFounder(t, 3)
	startAll(f.Nodes)
	var all sync.WaitGroup
	results := make([]struct {
		ID string `json:"cluster_id"`
	}, len(f.Nodes))
	for i, n := range f.Nodes {
		all.Go(func() { _ = json.Unmarshal([]byte(f.run(0, "cluster init -o json --endpoint "+n.Admin)), &results[i]) })
	}
	all.Wait()
	for i, n := range f.Nodes {
		if got := clusterOf(t, n); got == "" || got != results[i].ID || got != results[0].ID {
			t.Errorf("%s is in cluster %q, and the commands have reported %v", n.Name, got, results)
		}
	}
}

func TestInit_CreatesNothingWhileANodeIsMissing(t *testing.T) {
	f := newFounder(t, 3)
	startAll(f.Nodes[:2])
	f.run(0, "profile create p --use --endpoint "+f.Nodes[0].Admin)
	f.run(1, "cluster init --timeout 6s", "no answer from "+f.Nodes[2].Peer)
	f.Nodes[2].Start()
	waitInNoCluster(f.Cluster, f.Nodes, waitsForInit)
	f.run(0, "cluster init", " created\n")
}

func TestInit_RefusesNodesThatCannotFindEachOther(t *testing.T) {
	f := newFounder(t, 2)
	for _, n := range f.Nodes {
		args := n.Args()
		n.Bare = args[:slices.Index(args, "--join")]
	}
	startAll(f.Nodes)
	f.run(3, "cluster init --endpoint "+endpointsOf(f.Nodes), "n1 and n2 have no --join")
	waitInNoCluster(f.Cluster, f.Nodes, waitsForInit)
}

func TestInit_LeavesAClusterThatWaitsForARestoreAlone(t *testing.T) {
	f := newFounder(t, 1, withSCRAM)
	startAll(f.Nodes)
	at := " --endpoint " + f.Nodes[0].Admin
	f.run(0, "cluster init --for-restore"+at+adminLogin)
	f.run(0, "cluster init"+at+adminLogin, "already exists", "vtopctl user create NAME --admin")
	f.run(0, "acl status -o json"+at, `"users": 0`, `"acls": 0`)
	f.run(0, "user create admin --admin --password-file admin.txt"+at)
	f.run(0, "cluster init --for-restore"+at, "cannot take the restore")
}

func TestInit_AKilledCommandLeavesAnAdministratorAndARecord(t *testing.T) {
	f := newFounder(t, 3, withSCRAM)
	startAll(f.Nodes)
	first := f.Nodes[0]
	f.run(0, "profile create p --use --endpoint "+endpointsOf(f.Nodes)+adminLogin)
	cmd := exec.Command(harness.Binary(t, "vtopctl"), "cluster", "init")
	cmd.Dir, cmd.Env = f.home, []string{"HOME=" + f.home}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for limit := harness.NewLimit(time.Minute); !strings.Contains(first.Log(), "cluster bootstrapped") && !limit.Over(); {
		time.Sleep(time.Millisecond)
	}
	_, _ = cmd.Process.Kill(), cmd.Wait() // it may have ended
	f.Eventually(time.Minute, "the administrator", func() error {
		if out, _, _ := first.Ctl("acl", "list"); !strings.Contains(out, "User:admin") {
			return errors.New(out)
		}
		return nil
	})
	id := clusterOf(t, first)
	f.restartWith(".unmounted")
	f.run(3, "cluster init", "no cluster was created", "mount")
	f.restartWith("")
	f.run(0, "cluster init", "already exists")
	f.run(0, "profile show p", id)
}

func TestInit_RefusesNodesWithDifferentACLModes(t *testing.T) {
	f := newFounder(t, 3)
	f.Nodes[1].Extra = []string{withSCRAM}
	startAll(f.Nodes)
	f.run(1, "cluster init --timeout 6s --endpoint "+f.Nodes[0].Admin, "would begin with the ACL mode enforce")
	waitInNoCluster(f.Cluster, f.Nodes, waitsForInit)
}

func TestInit_CreatesNoClusterThatItCannotRecord(t *testing.T) {
	harness.NeedRoot(t, "a read-only mount")
	f := newFounder(t, 1)
	startAll(f.Nodes)
	f.run(0, "profile create p --use --endpoint "+f.Nodes[0].Admin)
	cmd := exec.Command("unshare", "--mount", "sh", "-c", `mount --bind -o ro "$HOME" "$HOME" && exec "$0" cluster init`,
		harness.Binary(t, "vtopctl"))
	cmd.Env = []string{"HOME=" + f.home, "PATH=" + os.Getenv("PATH")}
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "profile p cannot record") {
		t.Errorf("got %v: %s", err, out)
	}
	waitInNoCluster(f.Cluster, f.Nodes, waitsForInit)
}

// A colleague or a pipeline has the plan, but not the profile.
func TestInit_ThePlanRemembersItsCluster(t *testing.T) {
	f := newFounder(t, 1)
	n := f.Nodes[0]
	f.run(0, "cluster plan p n1=127.0.0.1")
	certs := filepath.Join(f.home, "p/certs")
	n.Extra = []string{"--tls-cert", certs + "/n1.crt", "--tls-key", certs + "/n1.key", "--tls-ca", certs + "/ca.crt",
		"--gossip-key", harness.GossipKey}
	n.Start()
	init := "cluster init --tls-cert p/certs/operator.crt --tls-key p/certs/operator.key --tls-ca p/certs/ca.crt " +
		"--endpoint " + n.Admin
	id := strings.Fields(f.run(0, init, " created\n") + " ? ?")[1]
	f.restartWith(".unmounted")
	f.run(3, init, "the plan in p is for cluster "+id)
	f.run(0, "profile delete p")
	f.run(0, "cluster plan p", "joins the cluster")
	f.run(0, "profile show p", id)
}

func TestInit_NeedsABackupKeyForTheFirstPassword(t *testing.T) {
	f := newFounder(t, 1, withSCRAM, "--store", t.TempDir())
	startAll(f.Nodes)
	f.run(3, "cluster init --endpoint "+f.Nodes[0].Admin+adminLogin, "--backup-key-file")
	waitInNoCluster(f.Cluster, f.Nodes, waitsForInit)
}

func TestBootstrap_AClusterToThrowAwayWithLoginsEnforcesACLs(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{withSCRAM}, Env: []string{"VTOP_INITIAL_ACL_MODE="}})
	if out, _, _ := c.Nodes[0].Ctl("acl", "status"); !strings.Contains(out, "mode   enforce") {
		t.Errorf("ACLs are not enforced:\n%s", out)
	}
}
