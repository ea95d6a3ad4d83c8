//go:build cluster

package upgrade

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
)

// contents returns the hash of every file below a directory.
func contents(t *testing.T, dir string) map[string][sha256.Size]byte {
	t.Helper()
	files := map[string][sha256.Size]byte{}
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[path] = sha256.Sum256(mustRead(t, path))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func wantContents(t *testing.T, dir string, before map[string][sha256.Size]byte) {
	t.Helper()
	after := contents(t, dir)
	for _, files := range []map[string][sha256.Size]byte{before, after} {
		for path := range maps.Keys(files) {
			if before[path] != after[path] {
				t.Fatalf("%s was changed, created or deleted", path)
			}
		}
	}
}

// upgradeCheck runs vtopd upgrade-check on a node's directory.
func upgradeCheck(t *testing.T, vtopd string, n *harness.Node, flags ...string) (output string, code int) {
	t.Helper()
	cmd := exec.Command(vtopd, append([]string{"upgrade-check", "--data-dir", n.Dir}, flags...)...)
	out, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// wantSafe expects "safe to upgrade". It passes the node's certificate, if it has one.
func wantSafe(t *testing.T, n *harness.Node, says ...string) {
	t.Helper()
	out, code := upgradeCheck(t, harness.Binary(t, "vtopd"), n, tlsFlags(n)...)
	wantWords(t, "upgrade-check", out, append(says, "safe to upgrade")...)
	if code != 0 {
		t.Errorf("upgrade-check ended with %d:\n%s", code, out)
	}
}

// wantRefusalAfter makes a change, expects "not safe to upgrade", and undoes the change.
func wantRefusalAfter(t *testing.T, n *harness.Node, says string, set func(changed bool) error) {
	t.Helper()
	err := set(true)
	out, code := upgradeCheck(t, harness.Binary(t, "vtopd"), n, tlsFlags(n)...)
	wantWords(t, "upgrade-check", out, "not safe to upgrade", says)
	if err := errors.Join(err, set(false)); err != nil || code != 1 {
		t.Errorf("upgrade-check ended with %d, want 1; changing the files: %v", code, err)
	}
}

func tlsFlags(n *harness.Node) []string {
	if n.CertDir() == "" {
		return nil
	}
	base := filepath.Join(n.CertDir(), n.Name)
	return []string{"--tls-cert", base + ".crt", "--tls-key", base + ".key", "--tls-ca", n.CertDir() + "/ca.crt"}
}

// withChangedRule builds a vtopd whose state machine treats a pause of balancing differently.
func withChangedRule(t *testing.T) string {
	t.Helper()
	file, err := filepath.Abs("../../fsm/cmd_set_balance.go")
	if err != nil {
		t.Fatal(err)
	}
	dir, source := t.TempDir(), string(mustRead(t, file))
	apply := regexp.MustCompile(`func \(c \*SetBalance\) apply\(.*\n`).FindString(source)
	if apply == "" {
		t.Fatalf("%s lacks the method SetBalance.apply", file)
	}
	err = errors.Join(os.WriteFile(dir+"/rule.go", []byte(strings.Replace(source, apply, apply+"c.At++\n", 1)), 0o600),
		os.WriteFile(dir+"/overlay.json", fmt.Appendf(nil, `{"Replace": {%q: %q}}`, file, dir+"/rule.go"), 0o600))
	if err == nil {
		err = external.Run("../..", "env", "CGO_ENABLED=0", "go", "build", external.Unoptimized, "-overlay",
			dir+"/overlay.json", "-o", dir, "./cmd/vtopd")
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir + "/vtopd"
}

// The rehearsal runs next to a node of a release with TLS. It finds a changed rule through the running node, and
// through the snapshot of the stopped one.
func TestUpgradeCheck_FindsAChangedRuleAndOnlyReads(t *testing.T) {
	changed := withChangedRule(t)
	for _, r := range release.Rolling() {
		t.Run(r.Commit, func(t *testing.T) {
			n := harness.Start(t, harness.Options{Nodes: 1, Bin: r.Binaries(t), TLS: true}).Nodes[0]
			wantDifference := func(says string) {
				t.Helper()
				out, code := upgradeCheck(t, changed, n, tlsFlags(n)...)
				if wantWords(t, "upgrade-check", out, "not safe to upgrade", "differs at index", says); code != 1 {
					t.Errorf("with a changed rule, upgrade-check ended with %d, want 1", code)
				}
			}
			wantSafe(t, n, "n1, running", "equal to the old version's")
			wantDifference("the running node has")
			if out, code := upgradeCheck(t, harness.Binary(t, "vtopd"), n); code != 2 || !strings.Contains(out, "--tls-") {
				t.Errorf("without a certificate, upgrade-check ended with %d, want 2 and the flags:\n%s", code, out)
			}
			n.Kill()
			wantSafe(t, n, "n1, stopped", "not compared")
			wantRefusalAfter(t, n, "all users can access it", func(changed bool) error {
				return os.Chmod(filepath.Join(n.CertDir(), "n1.key"), map[bool]os.FileMode{true: 0o644, false: 0o600}[changed])
			})
			t.Run("without a temporary directory", func(t *testing.T) {
				vtopd := harness.Binary(t, "vtopd")
				t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
				if out, code := upgradeCheck(t, vtopd, n); code != 2 || !strings.Contains(out, "TMPDIR") {
					t.Errorf("upgrade-check ended with %d, want 2 and the variable:\n%s", code, out)
				}
			})

			n.Start()
			n.WaitReady()
			// With this many ranges, a node takes a snapshot when it stops.
			if err := succeeds(n.Ctl("topic", "create", "wide", "--ranges", "1000", "--replicas", "1")); err != nil {
				t.Fatal(err)
			}
			n.Stop(patience)
			before := contents(t, n.Dir)
			wantSafe(t, n, "n1, stopped", "equal to the old version's")
			wantDifference("but snapshot")
			wantContents(t, n.Dir, before)
			wantNewerFilesRefused(t, n)
		})
	}
}

func TestUpgradeCheck_RehearsesAMigration(t *testing.T) {
	c := startRelease(t, release.All[0], harness.Options{})
	n := c.Nodes[0]
	c.createTopic("orders", 1, 1)
	c.produce("orders", 0, 10, 100, kgo.NoCompression())
	c.createTopic("vtop.audit", 1, 1)
	wantSafe(t, n, "n1, running", "equal to the old version's", "stop all nodes", "renamed to vtop.audit-renamed")
	c.killAll()
	before := contents(t, n.Dir)
	wantSafe(t, n, "n1, stopped", "stop all nodes")
	wantContents(t, n.Dir, before)
	wantRefusalAfter(t, n, "has no Raft log", func(changed bool) error {
		if changed {
			return os.Rename(n.Dir+"/raft/raft.db", n.Dir+"/away")
		}
		return os.Rename(n.Dir+"/away", n.Dir+"/raft/raft.db")
	})
	c.startAll("")
	c.waitForLog(n, "replaced the metadata of data format 1")
	wantSafe(t, n, "n1, running", "equal to the old version's")
}

// wantNewerFilesRefused gives the files outside the store, one at a time, the version of a future build.
func wantNewerFilesRefused(t *testing.T, n *harness.Node) {
	t.Helper()
	snapshots, err := filepath.Glob(filepath.Join(n.Dir, "raft/snapshots/*/state.bin"))
	if err != nil || len(snapshots) == 0 {
		t.Fatalf("found no snapshot: %v", err)
	}
	// nextFormat changes a file whose last four bytes are the CRC32C of the bytes from start on.
	nextFormat := func(data []byte, start, version int) []byte {
		data[start+version] = 9
		end := len(data) - 4
		return binary.BigEndian.AppendUint32(data[:end], crc32.Checksum(data[start:end], crc32.MakeTable(crc32.Castagnoli)))
	}
	n.Bin = ""
	for path, change := range map[string]func([]byte) []byte{
		snapshots[0]:                 func(b []byte) []byte { return nextFormat(b, 4+int(binary.BigEndian.Uint32(b)), 9) },
		n.Dir + "/store/identity":    func(b []byte) []byte { return nextFormat(b, 0, 11) },
		n.Dir + "/meta/cluster.json": func([]byte) []byte { return []byte(`{"version": 9}`) },
	} {
		original := mustRead(t, path)
		if err := os.WriteFile(path, change(mustRead(t, path)), 0o600); err != nil {
			t.Fatal(err)
		}
		before := contents(t, n.Dir)
		n.Start()
		if code := n.WaitEnd(patience); code != 2 {
			t.Errorf("with a newer %s, vtopd ended with %d, want 2", path, code)
		}
		wantWords(t, "vtopd", n.LogTail(1), path+" needs a newer vtopd", "format version 9", "reads up to")
		wantContents(t, n.Dir, before)
		if err := os.WriteFile(path, original, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
