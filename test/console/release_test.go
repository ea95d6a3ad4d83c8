//go:build cluster

package console

import (
	"testing"

	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
)

// An operator installs the new vtopctl before the nodes are upgraded.
func TestConsole_ShowsANodeOfTheLatestRelease(t *testing.T) {
	showsRelease(t, release.Latest(), "billing")
}

// Release 0.4 cannot list the groups of one topic.
func TestConsole_ShowsANodeThatLacksRoutes(t *testing.T) {
	showsRelease(t, release.LastWithout(feature.Imports), "see the page Groups")
}

// showsRelease opens the pages. groups is what the page of a topic says about its groups.
func showsRelease(t *testing.T, r release.Release, groups string) {
	browserPath(t)
	c := harness.Start(t, harness.Options{Nodes: 1, Bin: r.Binaries(t)})
	c.Nodes[0].Bin = "" // for vtopctl
	ctl(t, c, "first\n", "topic", "produce", "orders", "--create")
	ctl(t, c, "", "topic", "consume", "orders", "--group", "billing")
	b := newBrowser(t, start(t, c.Nodes[0].CtlCommand("console", "--listen", "127.0.0.1:0")))
	if b.open("/"); !r.Has(feature.SlowDisks) { // the history of the load came with the same release
		b.see("Without n1: it runs an older release")
	}
	for path, text := range map[string]string{"/": "1 of 1", "/topics": "orders", "/topic?topic=orders": "serving",
		"/settings?topic=orders": "retention.ms", "/records?topic=orders": "first", "/groups": "billing 0",
		"/node?node=n1":                      "orders/0 leading",
		"/change/delete-group?group=billing": "This deletes group billing",
		"/imports":                           "No import is running",
		"/backups":                           "No backups are taken", "/topic?topic=orders&q=": groups,
		"/leases": "epoch 1", "/repairs": "Balancing", "/change/delete?topic=orders": "cannot be undone"} {
		b.open(path)
		b.see(text)
	}
}
