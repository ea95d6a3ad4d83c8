//go:build cluster

package compare

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestMake_NamesTheWrongValueAndLeavesNoData(t *testing.T) {
	root, err := filepath.Abs("../../../..")
	if err != nil {
		t.Fatal(err)
	}
	disk := t.TempDir()
	relative, err := filepath.Rel(root, disk)
	if err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		"bench-peers PEER=pulsar":               `PEER is "pulsar", want kafka or nats`,
		"bench-quick ROW=sync BASELINE=docs":    "want a directory with vtopd",
		"bench-quick ROW=sync TMPDIR=README.md": "README.md, want a directory that you can write to",
		"bench-quick ROW=sync ROUNDS=0":         `ROUNDS is "0"`, // only the compiled program finds this
	} {
		cmd := exec.CommandContext(t.Context(), "make", strings.Fields(args)...)
		cmd.Dir, cmd.Env = root, append(os.Environ(), "TMPDIR="+relative, "MAKEFLAGS=")
		if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("make %s ended with %v, want a failure with %q:\n%s", args, err, want, out)
		}
		if left, _ := os.ReadDir(disk); len(left) > 0 {
			t.Errorf("make %s left %v", args, left)
		}
	}
}
