//go:build cluster

package cluster

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/internal/base/doctest"
	"github.com/vtop-log/vtop/test/harness"
)

// The blocks of the docs that are marked "sh run" must succeed in bash, in the order of their page.
func TestDocs_CommandsRun(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	// The page on operations comes last, because it removes a node. It needs a range on n2, and n4 as a spare.
	const last = "docs/operations.md"
	for _, page := range doctest.Pages(t) {
		if page != last {
			runPage(t, c, page)
		}
	}
	c.AddNode().Start()
	c.WaitReady()
	runPage(t, c, last)
}

// runPage runs the blocks with ACLs off, in a directory that has the files that they read. systemctl does nothing.
func runPage(t *testing.T, c *harness.Cluster, page string) {
	blocks := doctest.Blocks(t, page, "sh run")
	if len(blocks) == 0 {
		return
	}
	t.Run(page, func(t *testing.T) {
		dir := t.TempDir()
		for _, name := range []string{"admin.txt", "shop.txt", "alice.txt", "new.txt", "logo.png"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(testPassword), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		script := "systemctl() { :; }\nvtopctl acl disable --yes\n" + strings.Join(blocks, "")
		cmd := exec.CommandContext(ctx, "bash", "-euxo", "pipefail", "-c", script)
		cmd.Dir, cmd.WaitDelay = dir, time.Second
		cmd.Env = append(os.Environ(), "VTOPCTL_ENDPOINT="+c.Nodes[0].Admin,
			"PATH="+filepath.Dir(harness.Binary(t, "vtopctl"))+":"+os.Getenv("PATH"))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v:\n%s", err, out)
		}
	})
}

// The steps of install.md, on loopback and without the package, must end with a Kafka port that needs TLS and a login.
func TestDocs_InstallEndsWithASecuredCluster(t *testing.T) {
	const page = "docs/install.md"
	needs(t, "openssl")
	dir := t.TempDir()
	local := strings.NewReplacer("10.0.0.", "127.0.71.", "/etc/vtop", dir+"/certs", "THE-GOSSIP-KEY", harness.GossipKey)
	blocks := doctest.Blocks(t, page, "", "sh run", "toml")
	block := func(with string) string {
		i := slices.IndexFunc(blocks, func(b string) bool { return strings.Contains(b, with) })
		if i < 0 {
			t.Fatalf("%s has no block with %q", page, with)
		}
		return blocks[i]
	}
	bash := func(script string) (string, error) {
		cmd := exec.Command("timeout", "120", "bash", "-euo", "pipefail", "-c", local.Replace(script))
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(harness.Binary(t, "vtopctl"))+":"+os.Getenv("PATH"),
			"VTOPCTL_PROFILE_DIR="+filepath.Join(dir, "profiles"))
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	if out, err := bash(block("cert init")); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	c := harness.New(t, harness.Options{Nodes: 3})
	for _, n := range c.Nodes {
		own := strings.NewReplacer("n1", n.Name, `addr = "10.0.0.1`, `addr = "10.0.0.`+n.Name[1:])
		file := filepath.Join(dir, n.Name+".toml")
		if err := os.WriteFile(file, []byte(local.Replace(own.Replace(block("gossip-key =")))), 0o600); err != nil {
			t.Fatal(err)
		}
		n.Bare = []string{"--config", file, "--data-dir", n.Dir}
		n.Start()
	}
	status := block("profile create")
	c.Eventually(time.Minute, "the status", func() error {
		_ = os.RemoveAll(filepath.Join(dir, "profiles")) // of the last attempt
		if out, err := bash(status); err != nil || !strings.Contains(out, "3 of 3 nodes alive") {
			return errors.New(out)
		}
		return nil
	})
	if out, err := bash(block("user create")); err != nil || !strings.HasSuffix(out, "hello\n") {
		t.Fatalf("the first user does not get its record (%v):\n%s", err, out)
	}
	for flags, lacks := range map[string]string{
		"--kafka-user admin --kafka-password-file admin.txt": "--kafka-tls", "--kafka-tls-ca certs/ca.crt": "--kafka-user",
	} {
		out, err := bash("vtopctl profile use --none; vtopctl topic consume greetings --bootstrap 10.0.0.1:9092 " + flags)
		if err == nil || !strings.Contains(out, lacks) {
			t.Errorf("with only %s, want a refusal that names %s, but got %v:\n%s", flags, lacks, err, out)
		}
	}
}
