package measure

import (
	"fmt"
	"io"
	"net/http"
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
			url := fmt.Sprintf("http://%s/debug/pprof/%s?seconds=%d", n.Admin, r.page, seconds)
			if err := download(url, prefix+"-"+n.Name+r.suffix); err != nil {
				t.Errorf("save a %s of %s: %v", r.page, n.Name, err)
			}
		})
	}
	return all.Wait
}

func download(url, path string) error {
	resp, err := http.Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", resp.Status, body)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return err
	}
	return os.WriteFile(path, body, 0o600)
}
