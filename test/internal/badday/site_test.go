//go:build cluster

package badday

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/apps"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/test/internal/release"
)

const (
	founders = 5
	// machines includes a spare one.
	machines = founders + 1
	diskSize = 4 << 30

	// Each user may use the topics, groups and transactional ids that begin with its name.
	shop, nightly, admin = "shop", "nightly", "admin"
	password             = "the password of a test"
)

// site is a cluster as docs/install.md sets it up. Each machine has its own network namespace and file system.
type site struct {
	c     *harness.Cluster
	net   *harness.Network
	disks []*harness.Disk
	// members are the nodes that have not been removed.
	members []*harness.Node
	// storeEnv is the environment with which a program reaches the store.
	storeEnv []string
}

// install starts the nodes of a release. Only the times of backups differ from the defaults, so that points expire
// within the day.
func install(t *testing.T, r release.Release) *site {
	s := &site{net: harness.NewNetwork(t, machines)}
	for range machines {
		s.disks = append(s.disks, harness.NewDisk(t, diskSize))
	}
	store, storeCert := faultys3.Start(t).ListenTLS(t, s.net.TestHost())
	s.storeEnv = []string{"SSL_CERT_FILE=" + storeCert, "AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test"}
	backupKey := filepath.Join(t.TempDir(), "backup.key")
	if err := os.WriteFile(backupKey, []byte(harness.GossipKey), 0o600); err != nil { // any 32 bytes in base64
		t.Fatal(err)
	}
	s.c = harness.New(t, harness.Options{
		Nodes: founders, Bin: r.Binaries(t), TLS: true, Host: s.net.Host, Wrap: s.net.Wrap, Env: s.storeEnv,
		Dir: func(i int) string { return filepath.Join(s.disks[i].Dir, "data") },
		Flags: []string{"--kafka-sasl-mechanisms", "SCRAM-SHA-512", "--store", store, "--backup-interval", "1m",
			"--backup-keep", "5m", "--backup-key-file", backupKey},
		NodeFlags: func(i int) []string {
			files := filepath.Join(s.c.CertDir(), s.c.Nodes[i].Name)
			return []string{"--kafka-tls-cert", files + ".crt", "--kafka-tls-key", files + ".key"}
		},
	})
	for _, n := range s.c.Nodes {
		n.Start()
	}
	s.c.WaitReady()
	s.members = slices.Clone(s.c.Nodes)
	s.secure(t)
	return s
}

func (s *site) secure(t *testing.T) {
	n, file := s.members[0], filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte(password), 0o600); err != nil {
		t.Fatal(err)
	}
	mustCtl(t, n, "user", "create", admin, "--admin", "--password-file", file)
	mustCtl(t, n, "acl", "dry-run", "--yes")
	for _, user := range []string{shop, nightly} {
		mustCtl(t, n, "user", "create", user, "--password-file", file)
		mustCtl(t, n, "acl", "add", "--allow-principal", "User:"+user, "--producer", "--consumer", "--topic", user,
			"--group", user, "--transactional-id", user, "--resource-pattern-type", "prefixed")
	}
	mustCtl(t, n, "acl", "enforce")
	s.c.LogInWith(s.login(admin)...)
}

func (s *site) servers(user string) apps.Servers {
	to := apps.Servers{CA: filepath.Join(s.c.CertDir(), "ca.crt"), User: user, Password: password}
	for _, n := range s.members {
		to.Seeds = append(to.Seeds, n.Kafka)
	}
	return to
}

// login returns the options with which franz-go logs in.
func (s *site) login(user string) []kgo.Opt {
	config, mechanism, err := s.servers(user).Login()
	if err != nil {
		s.c.T.Fatal(err)
	}
	return []kgo.Opt{kgo.DialTLSConfig(config), kgo.SASL(mechanism)}
}

// addNode starts this build on the spare machine.
func (s *site) addNode() *harness.Node {
	n := s.c.AddNode()
	n.Bin, n.Extra = "", []string{"--bootstrap-expect", "0"}
	n.Start()
	n.WaitReady()
	s.members = append(s.members, n)
	return n
}

func (s *site) forget(removed *harness.Node) {
	s.members = slices.DeleteFunc(s.members, func(n *harness.Node) bool { return n == removed })
}

// verifyBackups takes a last point, and reads every byte of the store.
func (s *site) verifyBackups(t *testing.T) {
	mustCtl(t, s.members[0], "backup", "now")
	verify := s.members[0].CtlCommand("backup", "verify", "--deep")
	verify.Env = append(verify.Environ(), s.storeEnv...)
	if out, err := verify.CombinedOutput(); err != nil {
		t.Errorf("vtopctl backup verify: %v: %s", err, out)
	}
}

func mustCtl(t *testing.T, n *harness.Node, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	ctl := n.CtlCommand(args...)
	if out, err := exec.CommandContext(ctx, ctl.Path, ctl.Args[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("vtopctl %q at %s: %v:\n%s", args, n.Name, errors.Join(err, ctx.Err()), out)
	}
}
