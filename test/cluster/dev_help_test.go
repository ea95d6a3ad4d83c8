//go:build cluster

package cluster

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

func regexpFind(t *testing.T, pattern, text string) string {
	t.Helper()
	m := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if m == nil {
		t.Fatalf("%s not in %s", pattern, text)
	}
	return m[1]
}

// killDevNode finds the process of a node by its data directory and kills it, as a person with ps and kill would.
func killDevNode(t *testing.T, dir, node string) {
	t.Helper()
	if err := syscall.Kill(devNodePID(t, dir, node), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
}

func devNodePID(t *testing.T, dir, node string) int {
	t.Helper()
	procs, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	want := filepath.Join(dir, node)
	for _, p := range procs {
		b, err := os.ReadFile(p)
		if err != nil || !strings.Contains(string(b), "--data-dir\x00"+want+"\x00") {
			continue
		}
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(p)))
		if err != nil {
			t.Fatal(err)
		}
		return pid
	}
	t.Fatalf("no process has --data-dir %s", want)
	return 0
}
