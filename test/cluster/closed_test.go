//go:build cluster

package cluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// Both --check-config and a start refuse settings that would expose or lose data, and accept the remedy.
func TestHazards_PreventTheStart(t *testing.T) {
	memory := harness.NewMemoryDisk(t, 64<<20).Dir
	c := harness.New(t, harness.Options{Nodes: 1, TLS: true, Env: []string{"VTOP_THROWAWAY=false"}})
	n := c.Nodes[0]
	for _, row := range []struct{ flags, says, remedy string }{
		{"--kafka-addr n1.invalid:9092", "--kafka-allow-anonymous", "--kafka-allow-anonymous"},
		{"--data-dir " + memory, "is in memory (tmpfs)", "--throwaway"},
		{"--journal-dir " + memory + "/j", "is in memory (tmpfs)", "--throwaway"},
		{"--store " + memory, "backups and tiered records will not survive", "--throwaway"},
		{"--throwaway --store " + filepath.Join(n.Dir, "b"), "is inside --data-dir", "--store " + t.TempDir()},
	} {
		n.Extra = strings.Fields(row.flags)
		check := func(more string) (string, int) {
			cmd := exec.Command(harness.Binary(t, "vtopd"), append(n.Args(), strings.Fields("--check-config "+more)...)...)
			out, _ := cmd.CombinedOutput()
			return string(out), cmd.ProcessState.ExitCode()
		}
		if out, code := check(""); code != 2 || !strings.Contains(out, row.says) {
			t.Fatalf("%s: exit code %d, want 2 and %q: %s", row.flags, code, row.says, out)
		}
		if out, code := check(row.remedy); code != 0 {
			t.Errorf("%s %s: exit code %d: %s", row.flags, row.remedy, code, out)
		}
		if n.Start(); n.WaitEnd(time.Minute) != 2 || !strings.Contains(n.LogTail(1), row.says) {
			t.Errorf("%s: the start was not refused: %s", row.flags, n.LogTail(3))
		}
	}
}

// An open cluster refuses an ACL and a user that would do nothing. It accepts each once that has changed.
func TestAccess_RefusesWhatWouldDoNothing(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	n, other := c.Nodes[0], c.Nodes[2]
	deny := strings.Fields("acl add --deny-principal User:shop --operation read --topic payroll")
	wantCtl(t, n, 3, "vtopctl acl dry-run", deny...)
	wantCtl(t, n, 3, "vtopctl acl enforce", deny...)
	wantCtl(t, n, 0, "ACLs   0", "acl", "dry-run")
	wantCtl(t, n, 0, "1 ACL added", deny...)

	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte(testPassword), 0o600); err != nil {
		t.Fatal(err)
	}
	create := func(code int, text, name string) {
		t.Helper()
		wantCtl(t, n, code, text, "user", "create", name, "--password-file", password)
	}
	create(3, "--kafka-sasl-mechanisms", "ann")
	other.Stop(time.Minute)
	create(0, "created", "ann") // the stopped node may take passwords
	other.Extra = []string{"--kafka-sasl-mechanisms", "SCRAM-SHA-512", "--kafka-allow-anonymous"}
	other.Start()
	c.WaitReady()
	create(0, "created", "bob")
}
