package repo

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/internal/base/doctest"
)

// The real script runs three steps in a small project. The second one fails until a file exists.
func TestSteps_ContinueAfterThoseThatPassed(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	write("tools/steps.sh", doctest.Read(t, "tools/steps.sh"))
	write("Makefile", "say:\n\t@echo $(WORD) >>ran\ncheck:\n\t@echo check >>ran; test -e fixed\n")
	run := func(wantPass bool, wantRan, wantSaid string) {
		t.Helper()
		write("ran", "")
		out, err := exec.Command("bash", filepath.Join(dir, "tools/steps.sh"), "--record", "passed",
			"say WORD=ab", "check", "say WORD=a").CombinedOutput()
		lines, _ := os.ReadFile(filepath.Join(dir, "ran")) // a missing file is an empty list, which fails below
		ran := strings.Join(strings.Fields(string(lines)), " ")
		if (err == nil) != wantPass || ran != wantRan || !strings.Contains(string(out), wantSaid) {
			t.Fatalf("ran %q with the error %v, want %q and the message %q:\n%s", ran, err, wantRan, wantSaid, out)
		}
	}
	run(false, "ab check", "The next run continues with this step")
	run(false, "check", "make say WORD=ab passed earlier")
	write("fixed", "")
	run(true, "check a", "1 of 3 passed in earlier runs")
	run(true, "ab check a", "all checks passed")
}
