// Package manual runs the commands of a page of the manual against real nodes.
package manual

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/internal/base/doctest"
	"github.com/vtop-log/vtop/test/harness"
)

// Section has the blocks of a section that have not run yet. The test fails if any is left.
type Section struct {
	// Prelude is shell code that runs before each block.
	Prelude string

	t     *testing.T
	node  *harness.Node
	steps []string
}

// Open reads the blocks below a heading. Their vtopctl uses the node n.
func Open(t *testing.T, n *harness.Node, page, heading string) *Section {
	m := &Section{"", t, n, doctest.Steps(t, "docs/"+page, heading)}
	t.Cleanup(func() {
		if len(m.steps) > 0 {
			t.Errorf("these steps did not run: %q", m.steps)
		}
	})
	return m
}

// Skip leaves out a block that another test runs.
func (m *Section) Skip() { m.steps = m.steps[1:] }

// Next runs a block, which must end with the code. values are pairs of an example and its replacement. systemctl does
// nothing.
func (m *Section) Next(code int, values ...string) string {
	m.t.Helper()
	script := "systemctl() { :; }\n" + strings.NewReplacer(values...).Replace(m.steps[0])
	m.steps = m.steps[1:]
	cmd := exec.CommandContext(m.t.Context(), "timeout", "180", "bash", "-euo", "pipefail", "-c", m.Prelude+script)
	cmd.Env = append(os.Environ(), "VTOPCTL_ENDPOINT="+m.node.Admin,
		"PATH="+filepath.Dir(harness.Binary(m.t, "vtopctl"))+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if m.t.Logf("%s\n%s", script, out); cmd.ProcessState.ExitCode() != code {
		m.t.Fatalf("got %v, want the exit code %d", err, code)
	}
	return string(out)
}
