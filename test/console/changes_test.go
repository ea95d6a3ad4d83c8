//go:build cluster

package console

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/test/harness"
)

// dryRun opens a change, and submits its form if it has one. fields has names and values.
func (b *browser) dryRun(change string, fields ...string) {
	b.t.Helper()
	b.open("/change/" + change)
	if b.fill(fields...); b.value(`!!document.getElementById("preview")`) == "true" {
		b.click("Show a dry run")
	}
}

// refuses requires that a dry run fails with a text.
func (b *browser) refuses(change, text string, fields ...string) {
	b.t.Helper()
	b.dryRun(change, fields...)
	if got := b.value(visibleText); !strings.Contains(got, text) || strings.Contains(got, "The same as a command") {
		b.t.Errorf("%s %.100q: want the refusal %q, got: %.600s", change, fields, text, got)
	}
}

// runCommand pastes the command of a dry run into a shell.
func (b *browser) runCommand(change string, fields ...string) {
	b.t.Helper()
	b.dryRun(change, fields...)
	b.see("The same as a command")
	shell := exec.Command("bash", "-o", "pipefail", "-c", b.value(`document.getElementById("command").innerText`))
	shell.Env = append(os.Environ(), "PATH="+filepath.Dir(harness.Binary(b.t, "vtopctl")))
	if out, err := shell.CombinedOutput(); err != nil {
		b.t.Fatalf("%s: %v: %s", shell, err, out)
	}
}

// dryRunsRefuse has changes that the cluster would refuse.
func dryRunsRefuse(b *browser, c *harness.Cluster) {
	ctl(b.t, c, "", "topic", "create", "vault", "--ranges", "1", "--config", "vtop.deletion.protection=TRUE",
		"--config", "cleanup.policy=compact", "--config", "max.message.bytes=1000")
	b.refuses("delete?topic=vault", "protected from deletion")
	b.inspect("delete-protected", "vtop.deletion.protection to false")
	b.refuses("produce?topic=absent", `topic "absent" not found`)
	b.refuses("produce?topic=vault", "vault/9 not found", "key", "k", "range", "9")
	b.refuses("produce?topic=vault", "needs a key")
	b.refuses("produce?topic=vault", "max.message.bytes", "key", "k", "value", strings.Repeat("x", 1000))
	b.refuses("create?topic=..", `is not "." or ".."`)
	b.refuses("create?topic="+fsm.OffsetsTopic.Name, "internal topic")
	b.refuses("create?topic=new", fmt.Sprint("0 to ", fsm.MaxRangesPerTopic, " "), "ranges", "99999999")
	b.refuses("create?topic=new", "has no store", "config", "remote.storage.enable=true")
	b.refuses("configure?topic=vault", "has no store", "config", "remote.storage.enable=true")
	b.refuses("replicas?topic=vault", fmt.Sprint("0 to ", fsm.MaxReplicas, " "), "replicas", "99")
	b.refuses("configure?topic=vault", `unknown key "retention.mss"`, "unset", "retention.mss")
	b.refuses("configure?topic=vault", "both set and delete", "config", "retention.ms=1h", "unset", "retention.ms")
	b.refuses("reset?group=billing&topic=orders", `“To” "banana": want`, "to", "banana")
	b.refuses("undrain?node=n9", "n9")
	b.refuses("drill?kind=leader-kill", "--allow-drills")
	b.dryRun("create?topic=new", "replicas", "4")
	b.see("only 3 nodes")

	ctl(b.t, c, "", "topic", "alter", "vault", "--delete-config", "cleanup.policy")
	b.dryRun("configure?topic=vault", "config", "retention.ms=30\nvtop.deletion.protection=false")
	b.see("This change deletes no records now")
	ctl(b.t, c, "precious\n", "topic", "produce", "vault")
	b.apply()
	b.inspect("configure-deletes", "the dry run is out of date", "permanently deletes 1 record", "for 30 days, write 30d")
	b.fill("confirm", "vault")
	b.apply()
	b.dryRun("delete?topic=vault")
	b.fill("confirm", "vault")
	b.apply()
	b.until(`location.pathname == "/topics" && !document.body.innerText.includes("vault")`)
}

func commandsDoTheSame(b *browser, c *harness.Cluster) {
	shows := func(command, want string) {
		b.t.Helper()
		if got := ctl(b.t, c, "", strings.Fields(command)...); !strings.Contains(got, want) {
			b.t.Errorf("vtopctl %s lacks %q:\n%s", command, want, got)
		}
	}
	b.runCommand("create?topic=twin", "ranges", "1", "replicas", "1", "config", "segment.ms=1d")
	b.runCommand("configure?topic=twin", "config", "retention.ms=1h", "unset", "segment.ms")
	b.runCommand("ranges?topic=twin", "ranges", "2")
	b.runCommand("replicas?topic=twin", "replicas", "2")
	shows("topic describe twin", "2 ranges, replication factor 2\nconfig retention.ms=3600000\n")

	const value = " it's $(two)\nlines \\n \u202e\x1b[0m"
	b.runCommand("produce?topic=twin", "key", "-k", "value", value, "headers", "h=a b", "range", "1")
	b.runCommand("resend?topic=twin&range=1&offset=0")
	shows("topic consume twin/1 --key=-k --header h -o raw", value+"\n"+value+"\n")
	ctl(b.t, c, "", "topic", "consume", "twin", "--group", "-twin's")
	b.runCommand("reset?group=-twin's&topic=twin", "range", "1", "to", "1")
	shows("group describe -- -twin's", "total lag 1\n")

	ctl(b.t, c, "to copy\n", "topic", "produce", "twin/0")
	spare, lease := withoutReplica(b.t, c, "twin")
	b.runCommand("repair?topic=twin&range=0", "node", spare, "replace", lease.Replicas[1].Node)
	shows("lease show twin/0", spare+" ")
	b.runCommand("delete?topic=twin")
	if got := ctl(b.t, c, "", "topic", "list"); strings.Contains(got, "twin") {
		b.t.Errorf("the command did not delete the topic:\n%s", got)
	}
}

func createTopic(b *browser, c *harness.Cluster) {
	b.open("/topics")
	b.click("Create a topic")
	b.until(`document.activeElement.name == "topic"`)
	b.fill("topic", "orders", "ranges", "3", "config", "retention.mss=1")
	b.click("Show a dry run")
	b.inspect("create-invalid", `unknown key "retention.mss"`)
	b.fill("config", "retention.ms=7")
	b.click("Show a dry run")
	b.see("retention.ms=7 means 7 milliseconds; for 7 days, write 7d")
	b.fill("config", "retention.ms=1d\nmax.message.bytes=20000000")
	b.click("Show a dry run")
	b.inspect("create", "retention.ms 86400000", "vtopctl topic create orders --ranges 3 --config")
	if list := ctl(b.t, c, "", "topic", "list"); strings.Contains(list, "orders") {
		b.t.Fatalf("the dry run created the topic:\n%s", list)
	}
	b.apply()
	b.see("orders/2", "serving")
	b.click("Settings")
	b.inspect("settings", "retention.ms 86400000 1 day 604800000 7 days")
	b.click("Records")
	b.inspect("empty-records", "no records")
}

func alterAndDelete(b *browser, c *harness.Cluster) {
	for _, change := range [][4]string{{"configure", "config", "cleanup.policy=compact", "cleanup.policy compact delete"},
		{"ranges", "ranges", "2", "guests/1"}, {"replicas", "replicas", "2", "Writers"}} {
		b.open("/change/" + change[0] + "?topic=guests")
		b.fill(change[1], change[2])
		b.click("Show a dry run")
		b.fill("confirm", "guests")
		b.apply()
		b.see(change[3])
	}
	b.until(`document.querySelector("[data-live=ranges] td:nth-child(3)").innerText.split(",").length == 2`)
	spare, lease := withoutReplica(b.t, c, "guests")
	b.click("guests/0")
	b.click("Repair a replica")
	b.fill("node", spare, "replace", lease.Replicas[1].Node)
	b.click("Show a dry run")
	b.inspect("repair", "vtopctl repair guests/0 --node "+spare, "is removed")
	b.fill("confirm", "guests/0")
	b.apply()
	b.inspect("repairs", "guests/0 "+spare+" operator healthy")

	b.open("/topic?topic=guests")
	b.click("Delete the topic")
	b.fill("confirm", "guest")
	b.apply()
	b.inspect("delete", "nothing was changed", "vtopctl topic delete guests", "cannot be undone, because")
	ctl(b.t, c, "", "topic", "delete", "guests", "--yes")
	ctl(b.t, c, "", "topic", "create", "guests")
	b.fill("confirm", "guests")
	b.apply()
	b.see("something else than in the dry run")
	b.fill("confirm", "guests")
	b.apply()
	b.until(`location.pathname == "/topics" && !document.body.innerText.includes("guests")`)

	b.open("/")
	b.click("Drain")
	b.inspect("drain", "vtopctl node drain n1", "Can't move", " more all other")
	b.apply()
	b.click("Cancel the drain")
	b.apply()
	b.until(`location.pathname == "/" && !document.querySelector("[href*=undrain]")`)
}
