//go:build cluster

package console

import (
	"testing"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
)

// An operator installs the new vtopctl before the nodes are upgraded.
func TestConsole_ShowsANodeOfTheLatestRelease(t *testing.T) {
	browserPath(t)
	c := harness.Start(t, harness.Options{Nodes: 1, Bin: release.Latest().Binaries(t)})
	c.Nodes[0].Bin = "" // for vtopctl
	ctl(t, c, "first\n", "topic", "produce", "orders", "--create")
	ctl(t, c, "", "topic", "consume", "orders", "--group", "billing")
	b := newBrowser(t, start(t, c.Nodes[0].CtlCommand("console", "--listen", "127.0.0.1:0")))
	for path, text := range map[string]string{"/": "1 of 1", "/topics": "orders", "/topic?topic=orders": "serving",
		"/settings?topic=orders": "retention.ms", "/records?topic=orders": "first", "/groups": "billing 0",
		"/imports": "No import is running",
		"/backups": "No backups are taken", "/topic?topic=orders&q=": "see the page Groups",
		"/leases": "epoch 1", "/repairs": "Balancing", "/change/delete?topic=orders": "cannot be undone"} {
		b.open(path)
		b.see(text)
	}
}
