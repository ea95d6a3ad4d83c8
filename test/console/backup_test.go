//go:build cluster

package console

import (
	"errors"
	"strings"
	"testing"
	"time"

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
	b.click("See the backups")
	b.click("Take a backup")
	b.see("vtopctl backup now")
	b.apply()
	b.until(`document.querySelectorAll("tbody tr").length >= 2`)
	b.inspect("backups", "Last complete backup", "complete 1")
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

func TestConsole_TieredRecords(t *testing.T) {
	browserPath(t)
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--store", t.TempDir(), "--backup-interval", "1s"}})
	ctl(t, c, "", "topic", "create", "old", "--ranges", "1", "--config", "remote.storage.enable=true",
		"--config", "local.retention.ms=0")
	ctl(t, c, "in the store\n", "topic", "produce", "old")
	ctl(t, c, "", "seal", "old/0")
	ctl(t, c, "on the disk\n", "topic", "produce", "old")
	c.Eventually(time.Minute, "the segment is tiered", func() error {
		if got := ctl(t, c, "", "topic", "describe", "old"); !strings.Contains(got, "only in the store") {
			return errors.New(got)
		}
		return nil
	})
	b := newBrowser(t, start(t, c.Nodes[0].CtlCommand("console", "--listen", "127.0.0.1:0")))
	if got := strings.Fields(ctl(t, c, "", "topic", "list")); got[8] != "TIERED" || got[len(got)-3] == "0" {
		t.Errorf("the list lacks the tiered bytes: %q", got)
	}
	b.open("/topics")
	b.inspect("tiered-topics", " B tiered")
	b.open("/topic?topic=old")
	b.inspect("tiered-topic", "Only in the store")
	b.click("old/0")
	b.inspect("tiered-range", "tiered", "tail")
	b.click("Records")
	b.see("in the store", "on the disk")
}
