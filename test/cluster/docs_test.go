//go:build cluster

package cluster

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/internal/base/doctest"
	"github.com/vtop-log/vtop/test/harness"
)

// The blocks of the docs that are marked "sh run" must succeed in bash, in the order of their page.
func TestDocs_CommandsRun(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3,
		Flags: append([]string{"--kafka-sasl-mechanisms", "SCRAM-SHA-512", "--kafka-allow-anonymous"}, steady...)})
	// The page on operations comes last, because it removes a node. It needs a range on n2, and n4 as a spare.
	const last = "docs/operations.md"
	for _, page := range doctest.Pages(t) {
		if page != last {
			runPage(t, c, page)
		}
	}
	c.AddNode().Start()
	c.WaitReady()
	runPage(t, c, last)
}

// runPage runs the blocks in a directory that has the files that they read. systemctl does nothing. ACLs are off,
// unless the page assumes another mode.
func runPage(t *testing.T, c *harness.Cluster, page string) {
	blocks := doctest.Blocks(t, page, "sh run")
	if len(blocks) == 0 {
		return
	}
	t.Run(page, func(t *testing.T) {
		dir := t.TempDir()
		for _, name := range []string{"admin.txt", "shop.txt", "alice.txt", "new.txt", "logo.png"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(testPassword), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		mode := cmp.Or(map[string]string{"docs/security.md": "enforce", "docs/drills.md": "dry-run"}[page], "disable")
		script := "systemctl() { :; }\nvtopctl acl " + mode + " --yes\n" + strings.Join(blocks, "")
		cmd := exec.CommandContext(ctx, "bash", "-euxo", "pipefail", "-c", script)
		cmd.Dir, cmd.WaitDelay = dir, time.Second
		cmd.Env = append(os.Environ(), "VTOPCTL_ENDPOINT="+c.Nodes[0].Admin,
			"PATH="+filepath.Dir(harness.Binary(t, "vtopctl"))+":"+os.Getenv("PATH"))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v:\n%s", err, out)
		}
	})
}
