//go:build cluster

package upgrade

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
)

// installed is a cluster that was set up by the commands and settings in the install.md of release 0.6. Its nodes have
// network namespaces, because nodes on loopback are allowed more.
type installed struct {
	t      *testing.T
	c      *harness.Cluster
	dir    string
	blocks []string
	// bin has the vtopctl to use, and local replaces the addresses and paths of the page.
	bin   string
	local *strings.Replacer
}

// block returns the block of the page that contains a text.
func (in *installed) block(with string) string {
	i := slices.IndexFunc(in.blocks, func(b string) bool { return strings.Contains(b, with) })
	if i < 0 {
		in.t.Fatalf("the release's install.md has no block with %q", with)
	}
	return in.blocks[i]
}

func (in *installed) try(script string) (string, error) {
	cmd := exec.Command("timeout", "120", "bash", "-euo", "pipefail", "-c", in.local.Replace(script))
	cmd.Dir = in.dir
	cmd.Env = []string{"HOME=" + in.dir, "PATH=" + in.bin + ":" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (in *installed) run(script string, says ...string) {
	in.t.Helper()
	out, err := in.try(script)
	if err != nil {
		in.t.Fatalf("%s: %v:\n%s", script, err, out)
	}
	wantWords(in.t, script, out, says...)
}

func (in *installed) await(script, says string) {
	in.t.Helper()
	in.c.Eventually(patience, script, func() error {
		if out, err := in.try(script); err != nil || !strings.Contains(out, says) {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
}

// installRelease takes all steps of the page. It adds a store, but no backup key.
func installRelease(t *testing.T, r release.Release) *installed {
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skipf("did not run: the page needs openssl: %v", err)
	}
	read := func(path string) string {
		text, err := os.ReadFile(filepath.Join(r.Source(t), path))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	network := harness.NewNetwork(t, 3)
	in := &installed{t: t, dir: t.TempDir(), bin: r.Binaries(t)}
	for _, m := range regexp.MustCompile("(?ms)^```.*?\n(.*?)^```$").FindAllStringSubmatch(read("docs/install.md"), -1) {
		in.blocks = append(in.blocks, m[1])
	}
	in.local = strings.NewReplacer("10.0.0.", strings.TrimSuffix(network.Host(0), "1"), "/etc/vtop/vtopd.toml",
		in.dir+"/n?.toml", "/etc/vtop/", in.dir+"/certs/", "THE-GOSSIP-KEY", harness.GossipKey, "sudo ", "")
	store := t.TempDir()
	in.c = harness.New(t, harness.Options{Nodes: 3, Bin: in.bin, Wrap: network.Wrap,
		Env: []string{"VTOP_THROWAWAY=false"}})
	in.run(in.block("cert init"))
	for _, n := range in.c.Nodes {
		own := strings.NewReplacer("n1", n.Name, `addr = "10.0.0.1`, `addr = "10.0.0.`+n.Name[1:])
		text := strings.Replace(read("packaging/vtopd.toml"), "/var/lib/vtop", n.Dir, 1) +
			in.local.Replace(own.Replace(in.block("gossip-key ="))) + "store = '" + store + "'\n"
		n.Bare = []string{"--config", filepath.Join(in.dir, n.Name+".toml")}
		if err := os.WriteFile(n.Bare[1], []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		n.Start()
	}
	in.await("rm -rf .config\n"+in.block("profile create production"), "3 of 3 nodes alive")
	in.run(in.block("sed -i") + "grep -qx 'bootstrap-expect = 0' n3.toml")
	in.run(in.block("user create"), "hello")
	return in
}

// Each node is checked and upgraded with the file that it has. The users, the ACL mode and the backups stay.
func TestRollingUpgrade_OfAClusterThatFollowedTheManual(t *testing.T) {
	const asShop = " --kafka-user shop --kafka-password-file shop.txt"
	in := installRelease(t, release.Numbered("0.6"))
	in.run("echo a-password-of-shop >shop.txt; vtopctl user create shop --password-file shop.txt")
	in.run("vtopctl topic create orders; vtopctl acl add --allow-principal User:shop --producer --topic orders")
	in.run("cksum n?.toml >settings")
	wantAsBefore := func() {
		t.Helper()
		in.await("vtopctl status", "3 of 3 nodes alive")
		in.run("vtopctl status", "mode enforce")
		in.run("vtopctl topic consume greetings", "hello")
		in.run("vtopctl topic produce orders --value one"+asShop, "wrote 1 record")
		in.run("! vtopctl topic consume greetings"+asShop, "missing ACL")
		in.await("vtopctl backup now -o json", `"stale_ranges": 0`)
	}

	in.bin = filepath.Dir(harness.Binary(t, "vtopd"))
	for _, n := range in.c.Nodes {
		in.run("vtopd upgrade-check --config "+n.Name+".toml", "safe to upgrade")
		in.await("vtopctl node safe-to-stop "+n.Name, "")
		if code := n.Stop(patience); code != 0 {
			t.Fatalf("%s ended with %d", n.Name, code)
		}
		n.Bin = ""
		n.Start()
		in.await("vtopctl node list --endpoint 10.0.0."+n.Name[1:]+" --profile production", n.Name)
		wantAsBefore()
	}
	in.await("vtopctl upgrade finalize", "")
	wantAsBefore()
	in.run("vtopctl backup now", "no-passwords")
	in.run("cksum n?.toml | cmp settings")
}
