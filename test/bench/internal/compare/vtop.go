package compare

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/apps"
)

// StartVtop starts three nodes. bin is the directory of the programs, or empty for this build, which gets VTOPD_FLAGS.
func StartVtop(t testing.TB, name, bin string) *System { return startVtop(t, name, bin, nil) }

// startSlowVtop is like StartVtop, but each sync of a node returns later by a delay.
func startSlowVtop(t testing.TB, name, bin string, delay time.Duration) *System {
	if _, err := exec.LookPath("strace"); err != nil {
		t.Fatalf("SYNC_DELAY needs strace: %v", err)
	}
	// With -D, the node keeps the process id. With the filter, its other system calls don't stop.
	return startVtop(t, name, bin, func(*harness.Node) []string {
		return []string{"strace", "-D", "-f", "--seccomp-bpf", "-qq", "-o", os.DevNull, "-e", "trace=fdatasync,fsync",
			"-e", fmt.Sprintf("inject=fdatasync,fsync:delay_exit=%dus", delay.Microseconds())}
	})
}

func startVtop(t testing.TB, name, bin string, wrap func(*harness.Node) []string) *System {
	var c *harness.Cluster
	defer func() {
		if c == nil {
			t.Errorf("the system %q did not start", name)
		}
	}()
	var flags []string
	if bin == "" {
		if flags = strings.Fields(os.Getenv("VTOP_BENCH_FLAGS")); len(flags) > 0 {
			fmt.Printf("%s runs with %s\n", name, strings.Join(flags, " "))
		}
	}
	c = harness.Start(t, harness.Options{Nodes: nodes, Bin: bin, Balance: true, Wrap: wrap, Flags: flags})
	var dirs []string
	for _, n := range c.Nodes {
		dirs = append(dirs, n.Dir)
	}
	return &System{
		Name: name, PIDs: func() []int { return pidsOf(c) }, Dirs: dirs, transactional: c.Bootstrap(), cluster: c,
		restart: func(server int) { apps.Restart(t, c, c.Nodes[server]) },
		Create:  func(spec TopicSpec) Topic { return createKafkaTopic(t, c.Bootstrap(), spec, map[string]*string{}) },
		startIn: func(network *harness.Network, first int) ([]string, []int) {
			apart := harness.Start(t, harness.Options{
				Nodes: nodes, Bin: bin, Balance: true, Flags: append([]string{"--allow-plaintext"}, flags...),
				Host: func(i int) string { return network.Host(first + i) },
				Wrap: func(n *harness.Node) []string { return network.Wrap(&harness.Node{Index: first + n.Index}) },
			})
			return apart.Bootstrap(), pidsOf(apart)
		},
	}
}

func pidsOf(c *harness.Cluster) (pids []int) {
	for _, n := range c.Nodes {
		pids = append(pids, n.PID())
	}
	return pids
}
