//go:build cluster

package console

import (
	"testing"

	"github.com/vtop-log/vtop/test/harness"
)

func TestConsole_Undelete(t *testing.T) {
	browserPath(t)
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--store", t.TempDir()}})
	ctl(t, c, "first\n", "topic", "produce", "orders", "--create")
	ctl(t, c, "", "backup", "now")
	ctl(t, c, "after the backup\n", "topic", "produce", "orders")
	b := newBrowser(t, start(t, c.Nodes[0].CtlCommand("console", "--listen", "127.0.0.1:0")))
	b.inspect("backup-overview", "Last complete backup", " ago")
	b.open("/change/delete?topic=orders")
	b.inspect("backup-delete", "vtopctl topic undelete orders can undo this until")
	b.fill("confirm", "orders")
	b.apply()
	b.inspect("backup-topics", "no topics")
	ctl(t, c, "", "backup", "now")
	b.until("!" + visibleText + `.includes("waiting for their last backup")`)
	b.click("Undelete a topic")
	b.fill("topic", "orders")
	b.click("Show a dry run")
	b.inspect("backup-undelete", "Topic orders comes back", "2 offsets", "vtopctl topic undelete orders")
	if got := ctl(t, c, "", "restore", "status"); got != "the cluster has had no restore\n" {
		t.Fatalf("after the dry run: %s", got)
	}
	b.apply()
	b.click("orders")
	b.see("serving")
	b.click("Records")
	b.see("first", "after the backup")
	b.refuses("undelete?topic=orders", "“New name”")
	b.runCommand("undelete?topic=orders", "as", "again")
	if got := ctl(t, c, "", "topic", "consume", "again", "-o", "raw"); got != "first\nafter the backup\n" {
		t.Errorf("the command brought back %q", got)
	}
	b.refuses("undelete?topic=absent", "absent")
}
