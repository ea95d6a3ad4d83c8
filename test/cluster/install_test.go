//go:build cluster

package cluster

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/internal/base/doctest"
)

const (
	installPage  = "docs/install.md"
	mostCommands = 15
	asShop       = " --kafka-user shop --kafka-password-file shop.txt"
)

var (
	fencedBlock  = regexp.MustCompile("(?ms)^ *```(.*?)\n(.*?)^ *```$")
	shellComment = regexp.MustCompile(`(?m)(^|\s)#.*`)
	// compound matches what could put several commands into one line, or edit a file.
	compound = regexp.MustCompile("[;&|`(<>]|\\b(for|while|xargs|sed|tee|vi|nano|edit)\\b")
)

// installSteps returns the blocks of "Set up a cluster", with the output that the page shows for them.
func installSteps(t *testing.T) (steps []doctest.Exchange) {
	_, section, _ := strings.Cut(doctest.Read(t, installPage), "\n## Set up a cluster\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, block := range fencedBlock.FindAllStringSubmatch(section, -1) {
		switch {
		case block[1] == "sh":
			steps = append(steps, doctest.Exchange{Commands: block[2]})
		case block[1] == "text" && len(steps) > 0:
			steps[len(steps)-1].Shown = block[2]
		default:
			t.Fatalf("this block is neither commands nor their output:\n%s", block[0])
		}
	}
	return steps
}

func TestDocs_InstallIsShort(t *testing.T) {
	count := 0
	for _, step := range installSteps(t) {
		for line := range strings.Lines(shellComment.ReplaceAllString(strings.ReplaceAll(step.Commands, "\\\n", ""), "")) {
			if count++; compound.MatchString(line) {
				t.Errorf("want one simple command in each line, and no edit of a file: %s", line)
			}
		}
	}
	if says := fmt.Sprintf("in %d\ncommands", count); count > mostCommands ||
		!strings.Contains(doctest.Read(t, installPage), says) {
		t.Errorf("the page has %d commands: want at most %d, and %q in its introduction", count, mostCommands, says)
	}
}

// A new user follows install.md on empty machines, later adds a node, and finally loses all machines and restores the
// cluster. Each command comes from the manual. standIns lists the programs that are not the real ones.
func TestDocs_Install(t *testing.T) {
	m := startMachines(t, 4)
	for _, step := range installSteps(t) {
		if out := m.run(step.Commands); step.Shown != "" {
			if err := step.Check(out); err != nil {
				t.Error(err)
			}
		}
	}
	m.run("echo a-password-of-shop >shop.txt; vtopctl user create shop --password-file shop.txt")
	wantClosed(m, "production")
	wantInstalled(m)

	m.run(doctest.Steps(t, "docs/operations.md", "Add a node")[0])
	m.await("vtopctl status", "4 of 4 nodes alive")
	m.await("vtopctl store check", "n4: ok")

	m.run("vtopctl acl add --allow-principal User:shop --producer --consumer --topic orders --group billing")
	m.run("vtopctl topic create orders --ranges 3; seq 100 | vtopctl topic produce orders" + asShop)
	const readOrders = "vtopctl topic consume orders -o raw" + asShop + " | sort -n"
	orders := m.run(readOrders, "\n100\n")
	m.run("vtopctl acl dry-run --yes") // a mode that a new cluster does not have by itself
	m.run("vtopctl backup now", "complete")
	for i := range m.nodes {
		m.replace(i)
	}
	steps := doctest.Steps(t, "docs/backup.md", "The cluster is lost")
	for _, step := range steps[:len(steps)-1] { // TestManual_TheClusterIsLost has the last one, which waits for minutes
		m.run(step)
	}
	m.run("vtopctl status", "mode dry-run")
	m.run("vtopctl acl enforce")
	if got := m.run(readOrders); got != orders {
		t.Error("shop does not read the same records after the restore")
	}
	wantClosed(m, "restored")
}

// wantClosed checks that only a client with TLS, a login and an ACL gets the first record.
func wantClosed(m *machines, plan string) {
	m.t.Helper()
	const read = "vtopctl topic consume greetings"
	const withoutProfile = "export VTOPCTL_PROFILE_DIR=/nonexistent; " + read + " --bootstrap 10.0.0.1:9092"
	withTLS := " --kafka-tls-ca " + plan + "/certs/ca.crt"
	const asAdmin = " --kafka-user admin --kafka-password-file production/admin.txt"
	m.run("vtopctl status", "mode enforce: requests without an ACL are refused")
	m.run(withoutProfile+withTLS+asAdmin, "hello")
	m.refused(withoutProfile+asAdmin, "--kafka-tls")
	m.refused(withoutProfile+withTLS, "--kafka-user")
	m.refused(read+asShop, "missing ACL")
}

// wantInstalled checks what the script has left on n1, and that it keeps an installed node as it is.
func wantInstalled(m *machines) {
	m.t.Helper()
	const files = "ssh 10.0.0.1 'stat -c %n:%U:%G:%a /etc/vtop/*; cksum /etc/vtop/*'"
	before := m.run(files, "n1.key:root:vtop:640", "backup.key:root:vtop:640", "vtopd.toml:root:vtop:640")
	m.run("ssh 10.0.0.1 test ! -e n1 -a ! -e /etc/vtop/ca.key")
	m.run("ssh 10.0.0.1 cat /etc/systemd/system/vtopd.service.d/store.conf", `ReadWritePaths="-/mnt/backups"`)
	m.run("scp -r production/nodes/n1 production/nodes/n2 10.0.0.1:; ssh 10.0.0.1 sh n1/install.sh")
	m.refused("ssh 10.0.0.1 sh n2/install.sh", "/etc/vtop/vtopd.toml exists and differs")
	m.run("ssh 10.0.0.1 'mkdir away; mv /etc/vtop/* away'")
	m.refused("ssh 10.0.0.1 sh n2/install.sh", "has the data of a node")
	m.run("ssh 10.0.0.1 'mv away/* /etc/vtop'")
	if m.run(files) != before {
		m.t.Error("the script has changed the files of an installed node")
	}
}
