package main

import (
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
)

const sample = `package sample

import ("testing"; "time")

func TestPasses(t *testing.T) {}
func TestSkips(t *testing.T) { t.Skip("no disk here") }
func TestFails(t *testing.T) { t.Run("a case", func(t *testing.T) { t.Error("got 1, want 2") }) }
func TestPanics(t *testing.T) { t.Run("a case", func(t *testing.T) { panic("in the test") }) }
func TestCrashes(t *testing.T) { go panic("in the background"); time.Sleep(time.Hour) }
`

// The real go test runs a small module. The command in the last line must fail with the same message.
func TestRun_EndsWithTheTestItsMessageAndItsCommand(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"go.mod": "module sample\n", "sample_test.go": sample,
		"broken.go": "//go:build broken\n\npackage sample\n\nvar _ = missing\n"} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ flag, failed, message string }{
		{"-failfast", "sample TestFails/a_case", "got 1, want 2"},
		{"-run=Panics", "sample TestPanics", "panic: in the test"},
		{"-run=Crashes", "sample TestCrashes", "panic: in the background"},
		{"-tags=broken", "sample", "undefined: missing"},
	} {
		var out strings.Builder
		passed := run(&out, []string{c.flag, "."})
		_, end, _ := strings.Cut(out.String(), "\nFAILED: "+c.failed+"\n")
		message, command, _ := strings.Cut(end, "To repeat it: ")
		if passed || !strings.Contains(message, c.message) || strings.Count(command, "\n") != 1 {
			t.Fatalf("%s: passed is %v, want a failure of %s with %q:\n%s", c.flag, passed, c.failed, c.message, &out)
		}
		again, err := exec.Command("sh", "-c", command).CombinedOutput()
		if err == nil || !strings.Contains(string(again), c.message) {
			t.Errorf("%s: %v, want a failure with %q:\n%s", command, err, c.message, again)
		}
	}
	var out strings.Builder
	if !run(&out, []string{"-run=Passes|Skips", "."}) || !strings.Contains(out.String(), "no disk here") ||
		!strings.HasSuffix(out.String(), "1 passed, 0 failed, 1 skipped\n") {
		t.Errorf("want success, with the reason of the skipped test:\n%s", &out)
	}
	if run(io.Discard, []string{"-run=Renamed", "."}) {
		t.Error("a run without any test passed")
	}
}
