//go:build cluster

package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

// nextBuild builds a vtopd that supports one more feature level and is otherwise identical.
func nextBuild(t *testing.T) string {
	t.Helper()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	file, now := "internal/base/feature/feature.go", fmt.Sprintf("\tMax = %d\n", fsm.LevelMax)
	src, err := os.ReadFile(filepath.Join(root, file))
	if err != nil || strings.Count(string(src), now) != 1 {
		t.Fatalf("%s does not say %q once: %v", file, now, err)
	}
	dir := t.TempDir()
	write := func(name string, data []byte) string {
		name = filepath.Join(dir, name)
		if err := os.WriteFile(name, data, 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	next := write("feature.go", []byte(strings.Replace(string(src), now,
		fmt.Sprintf("\tMax = %d\n", fsm.LevelMax+1), 1)))
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{filepath.Join(root, file): next}})
	if err != nil {
		t.Fatal(err)
	}
	out := filepath.Join(dir, "vtopd")
	cmd := exec.Command("go", "build", external.Unoptimized, "-overlay", write("overlay.json", overlay), "-o", out,
		"./cmd/vtopd")
	cmd.Dir = root
	if text, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, text)
	}
	return out
}

// versions returns a wrapper that starts the nodes in next with the next build.
func versions(t *testing.T, next map[string]bool) func(*harness.Node) []string {
	path := nextBuild(t)
	return func(n *harness.Node) []string {
		if !next[n.Name] {
			return nil
		}
		// replaces the vtopd in the first argument
		return []string{"sh", "-c", fmt.Sprintf("shift; exec %s \"$@\"", path), "sh"}
	}
}

// M8: under load, the nodes are upgraded one by one and then downgraded. Every mix of builds works, and the feature
// level stays at one that all nodes support.
func TestVersions_RollingUpgradeAndBack(t *testing.T) {
	next := map[string]bool{}
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady, Wrap: versions(t, next)})
	createTopic(t, c, "ledger", 3, 3)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 3, Size: 200, InFlight: 64})
	ledger.WaitMore(500, 60*time.Second)
	last := int64(0)
	for _, newer := range []bool{true, false} {
		for i, n := range c.Nodes {
			if code := n.Stop(30 * time.Second); code != 0 {
				t.Fatalf("%s ended with %d", n.Name, code)
			}
			next[n.Name] = newer
			n.Start()
			n.WaitReady()
			c.WaitInSync("ledger", 60*time.Second)
			createTopic(t, c, fmt.Sprintf("made-%t-%d", newer, i), 1, 3)
			ledger.WaitMore(500, 60*time.Second)
			last = sameStates(t, c, n, last)
			for _, n := range c.Nodes {
				if s, err := n.Status(); err != nil || s.FeatureLevel != uint32(fsm.LevelMax) {
					t.Fatalf("%s: %+v, %v: want feature level %d", n.Name, s, err, fsm.LevelMax)
				}
			}
		}
	}
	c.VerifyLedger("ledger", ledger.Stop(60*time.Second))
}

// M8: a build that does not support the cluster's feature level reports that and exits. It does not affect other
// nodes, and the newer build can still use its disk.
func TestVersions_OlderBuildStopsAtANewerLevel(t *testing.T) {
	next := map[string]bool{"n1": true, "n2": true, "n3": true}
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady, Wrap: versions(t, next)})
	createTopic(t, c, "ledger", 3, 3)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 3, Size: 200, InFlight: 64})
	ledger.WaitMore(500, 60*time.Second)
	old := c.Nodes[2]
	old.Kill()
	next[old.Name] = false
	before := len(old.Log())
	old.Start()
	code := old.WaitEnd(60 * time.Second)
	said := old.Log()[before:]
	t.Logf("ended with %d", code)
	if code != 2 || !strings.Contains(said, fmt.Sprintf("feature level %d", fsm.LevelMax+1)) ||
		strings.Contains(said, "goroutine ") {
		t.Errorf("ended with %d and not with a line that names the level:\n%s", code, tail(said, 30))
	}
	ledger.WaitMore(500, 60*time.Second)
	next[old.Name] = true
	old.Start()
	old.WaitReady()
	c.WaitInSync("ledger", 60*time.Second)
	sameStates(t, c, old, 0)
	written := ledger.Stop(60 * time.Second)
	for _, n := range c.Nodes { // this test's own build cannot read their journals either, and a stop empties them
		n.Stop(time.Minute)
		n.Start()
		n.WaitReady()
	}
	c.VerifyLedger("ledger", written)
}

// tail returns the last lines of a text.
func tail(text string, lines int) string {
	all := strings.Split(strings.TrimRight(text, "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}
