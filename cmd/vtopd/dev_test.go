package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Invalid arguments cause the exit code on which supervisors don't restart vtopd.
func TestCommands_WrongUsageIsFinal(t *testing.T) {
	three := t.TempDir()
	for _, n := range []string{"n1", "n2", "n3"} {
		if err := os.MkdirAll(filepath.Join(three, n, "store"), 0o750); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ args, want string }{
		{"nonsense", "nonsense"},
		{"dev nonsense", "nonsense"},
		{"--nonsense", "--nonsense"},
		{"dev --nonsense", "--nonsense"},
		{"dev --nodes 0", "want 1 to 9"},
		{"dev --nodes 10", "want 1 to 9"},
		{"dev --port-base -1", "or 0 for free ports"},
		{"dev -o yaml", "want text or json"},
		{"dev --ephemeral --data-dir " + three, "takes no --data-dir"},
		{"dev --nodes 1 --data-dir " + three, "--nodes 3"},
	} {
		cmd := rootCommand()
		cmd.SetArgs(strings.Fields(c.args))
		err := cmd.ExecuteContext(t.Context())
		if !errors.Is(err, errUsage) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("vtopd %s: %v, want a usage error that says %q", c.args, err, c.want)
		}
	}
}
