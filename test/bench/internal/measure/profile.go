package measure

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/vtop-log/vtop/test/harness"
)

// Recording is something that a node can record about itself.
type Recording struct{ page, suffix string }

// The recordings for go tool pprof and go tool trace.
var (
	Profile = Recording{"profile", ".prof"}
	Trace   = Recording{"trace", ".trace"}
)

// Start lets every node record for some seconds, into a file that is named by the prefix and the node.
func (r Recording) Start(t testing.TB, c *harness.Cluster, prefix string, seconds int) (wait func()) {
	var all sync.WaitGroup
	for _, n := range c.Nodes {
		all.Go(func() {
			page := fmt.Sprintf("/debug/pprof/%s?seconds=%d", r.page, seconds)
			if err := download(n, page, prefix+"-"+n.Name+r.suffix); err != nil {
				t.Errorf("save a %s of %s: %v", r.page, n.Name, err)
			}
		})
	}
	return all.Wait
}

func download(n *harness.Node, page, path string) error {
	body, err := n.Download(page)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return err
	}
	return os.WriteFile(path, body, 0o600)
}
