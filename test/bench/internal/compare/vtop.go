package compare

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/apps"
)

// StartVtop starts three nodes. bin is the directory of the programs, or empty for this build, which gets VTOPD_FLAGS.
func StartVtop(t testing.TB, name, bin string) *System {
	return build{name: name, bin: bin}.start(t, plainSetup)
}

// build is a version of vtop.
type build struct {
	name, bin string
	// syncDelay makes each sync of a node return later.
	syncDelay time.Duration
}

func (b build) start(t testing.TB, how setup) (system *System) {
	defer func() {
		if system == nil && !t.Skipped() {
			t.Errorf("the system %q did not start", b.name)
		}
	}()
	options := harness.Options{Nodes: nodes, Bin: b.bin, Balance: true}
	if b.bin == "" {
		if options.Flags = strings.Fields(os.Getenv("VTOP_BENCH_FLAGS")); len(options.Flags) > 0 {
			fmt.Printf("%s runs with %s\n", b.name, strings.Join(options.Flags, " "))
		}
	}
	if b.syncDelay > 0 {
		options.Wrap = delaySyncs(t, b.syncDelay)
	}
	if how == plainSetup {
		return b.startPlain(t, options)
	}
	return b.startSecure(t, options, mountVolumes(t, how))
}

func delaySyncs(t testing.TB, delay time.Duration) (wrap func(*harness.Node) []string) {
	if _, err := exec.LookPath("strace"); err != nil {
		t.Fatalf("SYNC_DELAY needs strace: %v", err)
	}
	// With -D, the node keeps the process id. With the filter, its other system calls don't stop.
	return func(*harness.Node) []string {
		return []string{"strace", "-D", "-f", "--seccomp-bpf", "-qq", "-o", os.DevNull, "-e", "trace=fdatasync,fsync",
			"-e", fmt.Sprintf("inject=fdatasync,fsync:delay_exit=%dus", delay.Microseconds())}
	}
}

func (b build) startPlain(t testing.TB, options harness.Options) *System {
	c := harness.Start(t, options)
	return &System{
		Name: b.name, PIDs: func() []int { return pidsOf(c) }, Dirs: dirsOf(c), transactional: c.Bootstrap(), cluster: c,
		another: func(t testing.TB) *System { return b.startPlain(t, options) },
		restart: func(server int) { apps.Restart(t, c, c.Nodes[server]) },
		Create:  func(spec TopicSpec) Topic { return createKafkaTopic(t, c.Bootstrap(), spec, map[string]*string{}) },
		startIn: func(network *harness.Network, first int) ([]string, []int) {
			apart := harness.Start(t, harness.Options{
				Nodes: nodes, Bin: b.bin, Balance: true,
				Flags: append([]string{"--allow-plaintext", "--kafka-allow-anonymous"}, options.Flags...),
				Host:  func(i int) string { return network.Host(first + i) },
				Wrap:  func(n *harness.Node) []string { return network.Wrap(&harness.Node{Index: first + n.Index}) },
			})
			return apart.Bootstrap(), pidsOf(apart)
		},
	}
}

// startSecure follows docs/install.md to its end, and adds the users of the applications.
func (b build) startSecure(t testing.TB, options harness.Options, on volumes) *System {
	options.TLS = true
	if on != nil {
		dirs := on.dirs(t)
		options.Dir = func(i int) string { return dirs[i] }
	}
	c := harness.New(t, options)
	for _, n := range c.Nodes {
		base := filepath.Join(c.CertDir(), n.Name)
		n.Extra = []string{"--kafka-tls-cert", base + ".crt", "--kafka-tls-key", base + ".key",
			"--kafka-sasl-mechanisms", "SCRAM-SHA-512"}
		n.Start()
	}
	c.WaitReady()
	file := filepath.Join(c.CertDir(), "password.txt")
	if err := os.WriteFile(file, []byte(password), 0o600); err != nil {
		t.Fatal(err)
	}
	c.MustCtl("user", "create", adminUser, "--admin", "--password-file", file)
	c.MustCtl("user", "create", writerUser, "--password-file", file)
	c.MustCtl("user", "create", readerUser, "--password-file", file)
	c.MustCtl("acl", "enforce", "--yes")
	add := []string{"acl", "add", "--resource-pattern-type", "prefixed", "--topic", benchPrefix, "--allow-principal"}
	c.MustCtl(append(add, "User:"+writerUser, "--producer")...)
	c.MustCtl(append(add, "User:"+readerUser, "--consumer", "--group", benchPrefix)...)
	access := newAccess(t, c.Bootstrap(), filepath.Join(c.CertDir(), "ca.crt"))
	return &System{
		Name: b.name, PIDs: func() []int { return pidsOf(c) }, Dirs: dirsOf(c), access: access, volumes: on, cluster: c,
		Create: func(spec TopicSpec) Topic {
			return createKafkaTopic(t, access.seeds, spec, map[string]*string{}, access.login(adminUser)...)
		},
	}
}

func dirsOf(c *harness.Cluster) (dirs []string) {
	for _, n := range c.Nodes {
		dirs = append(dirs, n.Dir)
	}
	return dirs
}

func pidsOf(c *harness.Cluster) (pids []int) {
	for _, n := range c.Nodes {
		pids = append(pids, n.PID())
	}
	return pids
}
