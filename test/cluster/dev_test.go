//go:build cluster

package cluster

import (
	"bufio"
	"bytes"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vtop-log/vtop/internal/base/doctest"
	"github.com/vtop-log/vtop/test/harness"
)

// realFile returns a file of at least 100,000 lines of real data, taken from the machine's package database. It omits
// empty lines, because kcat does not treat them as records.
func realFile(t *testing.T) string {
	t.Helper()
	sources, err := filepath.Glob("/var/lib/dpkg/info/*.list")
	if err != nil || len(sources) == 0 {
		sources, _ = filepath.Glob("/usr/share/doc/*/copyright")
	}
	sources = append(sources, "/var/lib/dpkg/status", "/var/lib/dpkg/available")
	var out bytes.Buffer
	lines := 0
	for _, src := range sources {
		f, err := os.Open(src)
		if err != nil {
			continue
		}
		for sc := bufio.NewScanner(f); sc.Scan(); {
			if len(sc.Bytes()) > 0 {
				out.Write(sc.Bytes())
				out.WriteByte('\n')
				lines++
			}
		}
		_ = f.Close()
	}
	if lines < 100_000 {
		t.Skipf("the package database of this machine has only %d lines, need 100,000", lines)
	}
	path := filepath.Join(t.TempDir(), "lines")
	if err := os.WriteFile(path, out.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func needs(t *testing.T, program string) string {
	t.Helper()
	path, err := exec.LookPath(program)
	if err != nil {
		t.Skipf("%s is not installed: %v", program, err)
	}
	return path
}

func kcat(t *testing.T, args ...string) []byte {
	t.Helper()
	cmd := exec.Command(needs(t, "kcat"), args...)
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	if err := cmd.Run(); err != nil {
		t.Fatalf("kcat %s: %v: %s", strings.Join(args, " "), err, errOut.String())
	}
	return out.Bytes()
}

// needsDevPorts skips the test if the default ports of `vtopd dev` are in use.
func needsDevPorts(t *testing.T) {
	t.Helper()
	for _, port := range []string{"9092", "9192", "9292", "9642"} {
		l, err := net.Listen("tcp", "127.0.0.1:"+port)
		if err != nil {
			t.Skipf("port %s is in use on this machine: %v", port, err)
		}
		_ = l.Close()
	}
}

// startDev runs `vtopd dev` and returns when it has printed that it is ready.
func startDev(t *testing.T, dir string) *exec.Cmd {
	t.Helper()
	needsDevPorts(t)
	cmd := exec.Command(harness.Binary(t, "vtopd"), "dev", "--data-dir", dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ready := make(chan struct{})
	go func() {
		seen := false
		for sc := bufio.NewScanner(out); sc.Scan(); {
			t.Log("dev: " + sc.Text())
			if strings.HasPrefix(sc.Text(), "ready") && !seen {
				seen = true
				close(ready)
			}
		}
	}()
	select {
	case <-ready:
	case <-time.After(3 * time.Minute):
		_ = cmd.Process.Kill()
		t.Fatal("vtopd dev was not ready within 3 minutes")
	}
	return cmd
}

func stopDev(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	_ = cmd.Process.Signal(syscall.SIGTERM)
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	select {
	case err := <-done:
		if err != nil {
			t.Errorf("vtopd dev ended with %v", err)
		}
	case <-time.After(2 * time.Minute):
		_ = cmd.Process.Kill()
		t.Error("vtopd dev did not stop within 2 minutes")
	}
}

// The README's first steps: vtopd dev, a record, a seal and a repair, a killed leader, and the record again.
func TestDev_FirstStepsOfTheReadme(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "vtop-data")
	defer stopDev(t, startDev(t, dir))
	shell := readmeShell(t, dir)
	blocks := doctest.Blocks(t, "README.md", "sh run", "sh")
	list, rest, _ := strings.Cut(blocks[2], "kill -9 PID")
	regexpFind(t, `(?m)^greetings/0 +0 .* (hello)$`, shell(blocks[0]))
	// The scrub fails unless the cluster has already repaired the loss. Either way, a repair must have copied the file.
	regexpFind(t, `(?s)(1 record sealed).*greetings/0 on n2: (healthy|nothing-to-repair)`,
		shell(strings.Replace(blocks[1], "vtopctl scrub", "vtopctl scrub ||:", 1)))
	regexpFind(t, `(3 ok, 0 bad, 0 unknown)`, shell("for try in $(seq 120); do vtopctl scrub && exit; sleep 0.5; done"))
	regexpFind(t, `greetings/0 +n2 +(healthy)`, shell("vtopctl repair list --all"))
	killDevNode(t, dir, regexpFind(t, `greetings/0 +(n\d)`, shell(list)))
	regexpFind(t, `(?m)^greetings/0 +0 .* (hello)$`, shell(rest))
	regexpFind(t, `(?m)^greetings/0 +0 .* (hello)$`, shell(`
		vtopctl topic delete greetings
		vtopctl backup now
		vtopctl topic undelete greetings
		vtopctl topic consume greetings --bootstrap 127.0.0.1:9092,127.0.0.1:9192,127.0.0.1:9292`))
}

// The README promises that the cluster notices and repairs the loss by itself, and that repair needs no scrub.
func TestDev_FirstStepsOfTheReadmeWithoutTheScrub(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "vtop-data")
	defer stopDev(t, startDev(t, dir))
	shell, blocks := readmeShell(t, dir), doctest.Blocks(t, "README.md", "sh run", "sh")
	steps := strings.Split(strings.TrimSpace(blocks[1]), "\n")
	if len(steps) != 4 || !strings.HasPrefix(steps[1], "rm ") || !strings.Contains(steps[2], "scrub") {
		t.Fatalf("the README has the steps %q, want seal, rm, scrub and repair", steps)
	}
	const restored = "ls vtop-data/n2/store/ranges/*/00000000000000000000.log"
	shell(blocks[0] + "\n" + steps[0] + "\n" + steps[1])
	regexpFind(t, `greetings/0 +n2 +(healthy)`, shell(
		"for try in $(seq 120); do vtopctl repair list --all | grep healthy && exit; sleep 0.5; done; exit 1"))
	shell(restored)
	shell(steps[1] + "\n" + steps[3] + "\n" + restored)
}

// readmeShell runs scripts next to the data directory of vtopd dev.
func readmeShell(t *testing.T, dir string) func(script string) string {
	return func(script string) string {
		t.Helper()
		cmd := exec.Command("bash", "-eo", "pipefail", "-c", script)
		cmd.Dir = filepath.Dir(dir)
		cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(harness.Binary(t, "vtopctl"))+":"+os.Getenv("PATH"))
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return string(out)
	}
}

// The basic use case: a real file is produced with kcat and consumed byte for byte, also after the leader was killed
// and after a restart of the whole cluster.
func TestDev_RealFileThroughKcatSurvivesKillOfTheLeader(t *testing.T) {
	needs(t, "kcat")
	file := realFile(t)
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "vtop-data")
	dev := startDev(t, dir)
	defer func() { _ = dev.Process.Kill() }()
	kcat(t, "-P", "-b", "127.0.0.1:9092", "-t", "lines", "-l", file)
	consume := func(when string) {
		t.Helper()
		got := kcat(t, "-C", "-b", "127.0.0.1:9092,127.0.0.1:9192,127.0.0.1:9292", "-t", "lines", "-o", "beginning", "-e",
			"-q")
		if !bytes.Equal(got, want) {
			t.Fatalf("%s: read %d bytes, wrote %d, not the same", when, len(got), len(want))
		}
	}
	consume("at first")

	ctl := harness.Binary(t, "vtopctl")
	out, err := exec.Command(ctl, "lease", "list", "lines", "-o", "json").CombinedOutput()
	if err != nil {
		t.Fatalf("a bare vtopctl: %v: %s", err, out)
	}
	holder := regexpFind(t, `"holder": "(n\d)"`, string(out))
	killDevNode(t, dir, holder)
	consume("after kill -9 of " + holder)
	stopDev(t, dev)
	dev = startDev(t, dir)
	consume("after a restart of all")
	stopDev(t, dev)
}

// A script may stop reading at "ready", as grep -m1 does. The link to the console and "stopping" come after that.
func TestDev_OutlivesTheReaderOfItsOutput(t *testing.T) {
	const base = "31092" // above the ports of the harness, and below those that the kernel gives out
	cmd := exec.Command(harness.Binary(t, "vtopd"), "dev", "--nodes", "1", "--port-base", base, "--data-dir", t.TempDir())
	cmd.SysProcAttr, cmd.Stderr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}, os.Stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer stopDev(t, cmd)
	defer out.Close()
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if strings.HasPrefix(lines.Text(), "ready") {
			return
		}
	}
	t.Error("vtopd dev did not print that it is ready")
}
