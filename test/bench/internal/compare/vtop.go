package compare

import (
	"testing"

	"github.com/vtop-log/vtop/test/harness"
)

// StartVtop starts three nodes with default settings. bin is the directory of the programs, or empty for this build.
func StartVtop(t testing.TB, name, bin string) *System {
	var c *harness.Cluster
	defer func() {
		if c == nil {
			t.Errorf("the system %q did not start", name)
		}
	}()
	c = harness.Start(t, harness.Options{Nodes: nodes, Bin: bin, Balance: true})
	var pids []int
	var dirs []string
	for _, n := range c.Nodes {
		pids, dirs = append(pids, n.PID()), append(dirs, n.Dir)
	}
	return &System{
		Name: name, PIDs: func() []int { return pids }, Dirs: dirs, transactional: c.Bootstrap(), cluster: c,
		Create: func(spec TopicSpec) Topic { return createKafkaTopic(t, c.Bootstrap(), spec, map[string]*string{}) },
	}
}
