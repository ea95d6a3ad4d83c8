//go:build cluster

package cluster

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// With --throwaway, a journal in memory is named by --check-config, the log and the status of every node, and changes
// no exit code.
func TestJournalDir_InMemoryIsNoted(t *testing.T) {
	journal := filepath.Join(harness.NewMemoryDisk(t, 256<<20).Dir, "journal")
	c := harness.New(t, harness.Options{Nodes: 3, Flags: steady})
	n := c.Nodes[1]
	n.Extra = []string{"--journal-dir", journal}
	warns := func(what, text string) {
		t.Helper()
		text = strings.Join(strings.Fields(text), " ")
		for _, want := range []string{"acknowledged records will not survive a reboot", journal, "tmpfs", "on a disk"} {
			if !strings.Contains(text, want) {
				t.Errorf("%s lacks %q: %.1000s", what, want, text)
			}
		}
	}
	out, err := exec.Command(harness.Binary(t, "vtopd"), append(n.Args(), "--check-config", "--throwaway")...).
		CombinedOutput()
	if warns("--check-config", string(out)); err != nil {
		t.Errorf("--check-config: %v", err)
	}
	for _, node := range c.Nodes {
		node.Start()
	}
	c.WaitReady()
	warns("the log", n.Log())
	for _, asked := range c.Nodes {
		c.Eventually(time.Minute, "a healthy status", func() error {
			status, _, code := asked.Ctl("status")
			if code != 0 {
				return fmt.Errorf("exit code %d: %s", code, status)
			}
			warns("the status of "+asked.Name, status)
			return nil
		})
	}
}
