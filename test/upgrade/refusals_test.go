//go:build cluster

package upgrade

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
)

func wantCheck(t *testing.T, n *harness.Node, flags []string, code int, says ...string) string {
	t.Helper()
	out, got := upgradeCheck(t, harness.Binary(t, "vtopd"), n, flags...)
	if wantWords(t, "upgrade-check", out, says...); got != code {
		t.Errorf("upgrade-check %q ended with %d, want %d:\n%s", flags, got, code, out)
	}
	return out
}

// A node of the last release has every setting that this build refuses. The check finds them with and without its
// settings, and the old release accepts the remedies.
func TestUpgradeCheck_NamesRefusedSettings(t *testing.T) {
	memory, net := harness.NewMemoryDisk(t, 512<<20).Dir, harness.NewNetwork(t, 1)
	c := harness.New(t, harness.Options{Nodes: 1, Bin: release.Latest().Binaries(t), Host: net.Host, Wrap: net.Wrap,
		Flags: []string{"--allow-plaintext"}})
	n := c.Nodes[0]
	restart := func(flags ...string) {
		if n.Runs() {
			n.Stop(time.Minute)
		}
		n.Extra = flags
		n.Start()
		c.WaitReady()
	}
	store, password := filepath.Join(n.Dir, "backups"), filepath.Join(t.TempDir(), "password")
	if err := os.MkdirAll(store, 0o700); err != nil {
		t.Fatal(err)
	} else if err := os.WriteFile(password, []byte("a long password"), 0o600); err != nil {
		t.Fatal(err)
	}
	restart("--store", store, "--journal-dir", memory)
	c.MustCtl("user", "create", "ann", "--password-file", password)
	c.MustCtl("backup", "now")
	all := []string{"not safe to upgrade", "--kafka-allow-anonymous", "is inside --data-dir", "VTOP_THROWAWAY=true",
		"lack the passwords of 1 user", "--bootstrap-expect 1"}
	wantCheck(t, n, nil, 1, all...)
	if out := wantCheck(t, n, n.Args(), 1, all...); strings.Count(out, "is not loopback") != 1 {
		t.Errorf("want each refusal once:\n%s", out)
	}
	n.Stop(time.Minute)
	wantCheck(t, n, nil, 1, "is inside --data-dir", "unchecked whether the Kafka listener at "+n.Kafka)
	for _, n.Extra = range [][]string{nil, {"--store", "backups"}} { // a variable, or another working directory
		wantCheck(t, n, n.Args(), 1, "is inside --data-dir")
	}

	moved := filepath.Join(t.TempDir(), "backups")
	if err := os.Rename(store, moved); err != nil {
		t.Fatal(err)
	}
	restart("--store", moved, "--kafka-allow-anonymous")
	wantCheck(t, n, nil, 1, "pass it to this check too")
	wantCheck(t, n, []string{"--kafka-allow-anonymous"}, 0, "safe to upgrade")
	if out := wantCheck(t, n, n.Args(), 0, "lack the passwords"); strings.Contains(out, "unchecked") {
		t.Errorf("with all settings, want nothing unchecked:\n%s", out)
	}
	logins := []string{"--store", moved, "--kafka-sasl-mechanisms", "SCRAM-SHA-512"}
	restart(logins...)
	wantCheck(t, n, nil, 0, "safe to upgrade")
	restart(append(logins, "--kafka-allow-anonymous")...)
	wantCheck(t, n, nil, 0, "safe to upgrade")

	_, port, _ := strings.Cut(n.Kafka, ":")
	restart("--store", moved, "--kafka-addr", "0.0.0.0:"+port, "--kafka-advertise", n.Kafka)
	wantCheck(t, n, nil, 1, "is not loopback")
	n.Bin = ""
	restart("--store", moved, "--kafka-allow-anonymous") // the missing key does not prevent the start
}

// The node has the settings of the last release's install.md.
func TestUpgradeCheck_PassesAnInstalledNode(t *testing.T) {
	net := harness.NewNetwork(t, 1)
	c := harness.New(t, harness.Options{Nodes: 1, Bin: release.Latest().Binaries(t), TLS: true, Host: net.Host,
		Wrap: net.Wrap})
	n := c.Nodes[0]
	base := filepath.Join(c.CertDir(), n.Name)
	n.Extra = []string{"--kafka-tls-cert", base + ".crt", "--kafka-tls-key", base + ".key", "--kafka-sasl-mechanisms",
		"SCRAM-SHA-512"}
	n.Start()
	c.WaitReady()
	if out := wantCheck(t, n, n.Args(), 0); !strings.HasSuffix(out, "\nsafe to upgrade\n") {
		t.Errorf("want a verdict without exceptions:\n%s", out)
	}
	wantCheck(t, n, tlsFlags(n), 0, "safe to upgrade, except")

	n.Stop(time.Minute)
	n.Extra = n.Extra[:4] // TLS alone is no login
	n.Start()
	c.WaitReady()
	wantCheck(t, n, tlsFlags(n), 1, "--kafka-allow-anonymous")
}
