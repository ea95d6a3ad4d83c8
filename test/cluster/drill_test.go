//go:build cluster

package cluster

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/vtop-log/vtop/drill"
	"github.com/vtop-log/vtop/test/harness"
)

// drillRun is a `vtopctl drill` that runs in the background.
type drillRun struct {
	t       *testing.T
	cmd     *exec.Cmd
	out     bytes.Buffer
	errOut  bytes.Buffer
	done    chan struct{}
	started time.Time
}

func startDrill(t *testing.T, cmd *exec.Cmd) *drillRun {
	t.Helper()
	r := &drillRun{t: t, cmd: cmd, done: make(chan struct{}), started: time.Now()}
	cmd.Stdout, cmd.Stderr = &r.out, &r.errOut
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { _ = cmd.Wait(); close(r.done) }()
	t.Cleanup(func() { _ = cmd.Process.Kill(); <-r.done })
	return r
}

// drilled runs longer and longer drills until one has injected the given number of faults, because a busy machine
// recovers more slowly. It returns the last report.
func drilled(t *testing.T, c *harness.Cluster, faults int, args ...string) *drill.Report {
	t.Helper()
	for length := 5 * time.Second; ; length *= 4 {
		run := startDrill(t, c.Nodes[0].CtlCommand(append([]string{"drill", "-o", "json", "--interval", "1s", "--duration",
			length.String()}, args...)...))
		code := run.supervise(c)
		report := run.report()
		logReport(t, report)
		if len(report.Faults) < faults && length < time.Minute {
			continue
		}
		if code != 0 || !report.Held() || len(report.Faults) < faults {
			t.Fatalf("vtopctl drill %v: exit %d, %d faults, want %d: %s", args, code, len(report.Faults), faults,
				run.errOut.String())
		}
		return report
	}
}

// supervise restarts every node that exits until the drill ends. It returns the drill's exit code.
func (r *drillRun) supervise(c *harness.Cluster) int {
	r.t.Helper()
	for deadline := time.Now().Add(6 * time.Minute); ; {
		select {
		case <-r.done:
			return r.cmd.ProcessState.ExitCode()
		case <-time.After(50 * time.Millisecond):
		}
		for _, n := range c.Nodes {
			if !n.Runs() {
				r.t.Logf("%s after %s: started again", n.Name, time.Since(r.started).Round(100*time.Millisecond))
				n.Start()
			}
		}
		if time.Now().After(deadline) {
			r.t.Fatalf("the drill has not ended within 6 minutes; so far:\n%s%s", r.out.String(), r.errOut.String())
		}
	}
}

// report decodes the output of -o json.
func (r *drillRun) report() *drill.Report {
	r.t.Helper()
	out := new(drill.Report)
	if err := json.Unmarshal(r.out.Bytes(), out); err != nil {
		r.t.Fatalf("vtopctl drill: %v in %q; on standard error: %s", err, r.out.String(), r.errOut.String())
	}
	return out
}

// logReport logs a report as text.
func logReport(t *testing.T, r *drill.Report) {
	t.Helper()
	var text bytes.Buffer
	r.Draw(&text)
	t.Log("\n" + text.String())
}

// Every drill passes on a correct cluster, even when a fault hits vtopctl's only endpoint. The reports are complete,
// and no topic is left behind.
func TestDrill_EachKindPasses(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 4, Flags: []string{"--allow-drills", "--supervised"}})
	for _, kind := range drill.Kinds() {
		t.Run(kind, func(t *testing.T) {
			page := filepath.Join(t.TempDir(), "page.html")
			report := drilled(t, c, 1, kind, "--pause", "3s", "--rate", "300", "--html", page)
			if report.Load.Acked == 0 || report.Load.Read < report.Load.Acked || report.Down.WorstMS < 0 ||
				len(report.Seconds) < 5 || len(report.Leases) == 0 {
				t.Errorf("the report lacks something: load %+v, down %+v, %d seconds, %d spans", report.Load, report.Down,
					len(report.Seconds), len(report.Leases))
			}
			checkDefaultClient(t, report)
			html, err := os.ReadFile(page)
			if err != nil || !bytes.Contains(html, []byte("<svg")) || bytes.Contains(html, []byte("<script")) {
				t.Errorf("the page: %v, %d bytes", err, len(html))
			}
			inChromium(t, page)
			nothingLeft(t, c)
		})
	}
}

// checkDefaultClient checks that the drills with a silent node, and no others, have measured the default client.
func checkDefaultClient(t *testing.T, r *drill.Report) {
	t.Helper()
	c := r.DefaultClient
	if want := r.Drill == "leader-pause" || r.Drill == "cut-off"; want != (c != nil) {
		t.Fatalf("%s has the default client %+v", r.Drill, c)
	} else if !want {
		return
	}
	if c.Acked == 0 || c.Delivered < c.Acked || len(c.Faults) != len(r.Faults) || r.Load.Read != r.Load.Acked {
		t.Errorf("default client %+v, load %+v, %d faults", c, r.Load, len(r.Faults))
	}
	for _, f := range c.Faults {
		if f.OnNode.Ranges+f.Others.Ranges != r.Ranges || r.Drill == "leader-pause" && f.OnNode.Ranges == 0 {
			t.Errorf("got %+v, want all %d ranges, and one or more on a paused node", f, r.Ranges)
		}
		for _, w := range []drill.Waits{f.OnNode, f.Others} {
			if w.Ranges > 0 && w.SlowestAckMS < 0 {
				t.Errorf("fault %d was not measured: %+v", f.N, w)
			}
		}
	}
}

// nothingLeft waits until no node lists a drill topic. A node that was down applies the deletion a little later.
func nothingLeft(t *testing.T, c *harness.Cluster) {
	t.Helper()
	c.Eventually(20*time.Second, "no topic of a drill left behind", func() error {
		for _, n := range c.Nodes {
			if out, errOut, code := n.Ctl("topic", "list"); code != 0 || strings.Contains(out, "vtop-drill") {
				return fmt.Errorf("%s: exit %d: %s%s", n.Name, code, out, errOut)
			}
		}
		return nil
	})
}

// inChromium opens the page as a person would, if there is a browser.
func inChromium(t *testing.T, page string) {
	t.Helper()
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome", "chromium-headless-shell"} {
		path, err := exec.LookPath(name)
		if err != nil {
			continue
		}
		out, err := exec.Command(path, "--headless", "--no-sandbox", "--disable-gpu", "--dump-dom", "file://"+page).Output()
		if err != nil || !bytes.Contains(out, []byte("<polyline")) {
			t.Errorf("%s: %v: %d bytes", name, err, len(out))
		}
		return
	}
	t.Log("did not run: no headless Chromium on this machine to open the page in")
}

// A node without --allow-drills refuses faults and gives the reason. Drills that don't need the flag still work.
func TestDrill_RefusedWithoutAllowDrills(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3})
	pids := []int{c.Nodes[0].PID(), c.Nodes[1].PID(), c.Nodes[2].PID()}
	for _, kind := range drill.Kinds() {
		if !drill.NeedsAllowDrills(kind) {
			continue
		}
		_, errOut, code := c.Nodes[0].Ctl("drill", kind, "--duration", "5s")
		if code != 3 || !strings.Contains(errOut, "--allow-drills") {
			t.Errorf("drill %s: exit %d: %s", kind, code, errOut)
		}
	}
	for i, n := range c.Nodes {
		// Case: it also refuses a direct request to its admin port.
		req := fmt.Sprintf(`{"node":%q,"fault":"kill"}`, n.Name)
		out, _ := exec.Command("curl", "-s", "-X", "POST", "-d", req, "http://"+n.Admin+"/v1/local/drill").CombinedOutput()
		if !strings.Contains(string(out), "not_allowed") {
			t.Errorf("%s answers %s", n.Name, out)
		}
		if !n.Runs() || n.PID() != pids[i] {
			t.Errorf("%s got a fault", n.Name)
		}
	}
	// Case: two drills on an existing topic that another client writes to. The topic and its records remain.
	createTopic(t, c, "orders", 2, 3)
	others := harness.StartLedger(t, c.Bootstrap(), "orders",
		harness.LedgerOptions{Ranges: 2, InFlight: 16, PerSecond: 200})
	others.WaitMore(100, 30*time.Second)
	for range 2 {
		report := drilled(t, c, 2, "leader-transfer", "--topic", "orders")
		if report.OwnTopic || report.Load.Read <= report.Load.Acked {
			t.Errorf("leader-transfer on orders: own topic %v, load %+v", report.OwnTopic, report.Load)
		}
	}
	others.Stop(30 * time.Second)
	if _, errOut, code := c.Nodes[0].Ctl("topic", "describe", "orders"); code != 0 {
		t.Errorf("the topic is gone: %s", errOut)
	}
}

// A node without a supervisor restarts itself, with the same command and disk.
func TestDrill_NodeStartsItsOwnSuccessor(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--allow-drills"}})
	t.Cleanup(func() { killByDir(t, c) })
	run := startDrill(t, c.Nodes[0].CtlCommand("drill", "leader-kill", "--duration", "8s", "--interval", "2s", "-o",
		"json"))
	<-run.done
	report := run.report()
	logReport(t, report)
	if code := run.cmd.ProcessState.ExitCode(); code != 0 {
		t.Fatalf("exit %d: %s", code, run.errOut.String())
	}
	hit := map[string]bool{}
	for _, b := range report.Faults {
		hit[b.Node] = true
	}
	for _, n := range c.Nodes {
		if n.Runs() == hit[n.Name] {
			t.Errorf("%s got a fault: %v; its first process runs: %v", n.Name, hit[n.Name], n.Runs())
		}
		if err := n.Get("/readyz", nil); err != nil {
			t.Errorf("%s: %v", n.Name, err)
		}
	}
}

// killByDir kills the processes of all nodes, including those that the test did not start.
func killByDir(t *testing.T, c *harness.Cluster) {
	procs, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range procs {
		b, err := os.ReadFile(p)
		if err != nil {
			continue
		}
		for _, n := range c.Nodes {
			if pid, err := strconv.Atoi(filepath.Base(filepath.Dir(p))); err == nil &&
				strings.Contains(string(b), "--data-dir\x00"+n.Dir+"\x00") {
				if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
					t.Error(err)
				}
			}
		}
	}
}

// After Ctrl-C during a fault, no further fault is injected, the paused node resumes, and the checks run.
func TestDrill_InterruptHeals(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--allow-drills", "--supervised"}})
	cmd := c.Nodes[0].CtlCommand("drill", "leader-pause", "--duration", "5m", "--interval", "1s", "--pause", "6s")
	lines, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	var errOut bytes.Buffer
	cmd.Stderr = &errOut
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var faults atomic.Int32
	var output strings.Builder
	for sc := bufio.NewScanner(lines); sc.Scan(); {
		output.WriteString(sc.Text() + "\n")
		if strings.HasPrefix(sc.Text(), "fault ") && faults.Add(1) == 1 {
			time.Sleep(time.Second) // into the pause
			if err := cmd.Process.Signal(os.Interrupt); err != nil {
				t.Error(err)
			}
		}
	}
	_ = cmd.Wait() // the exit code is checked below
	t.Log("\n" + output.String() + errOut.String())
	if code := cmd.ProcessState.ExitCode(); code != 130 || faults.Load() != 1 ||
		!strings.Contains(output.String(), "SLOWEST-DELIVERY") ||
		!strings.Contains(output.String(), "interrupted after 1 fault, nothing lost") {
		t.Errorf("exit %d after %d faults", code, faults.Load())
	}
	for _, n := range c.Nodes {
		if err := n.Get("/readyz", nil); err != nil {
			t.Errorf("%s is not ready: %v", n.Name, err)
		}
	}
	nothingLeft(t, c)
}

// The example from the README: vtopd dev allows drills, and vtopctl finds it without flags.
func TestDrill_OnDev(t *testing.T) {
	dev := startDev(t, filepath.Join(t.TempDir(), "vtop-data"))
	defer func() { _ = dev.Process.Kill() }()
	run := startDrill(t, exec.Command(harness.Binary(t, "vtopctl"), "drill", "leader-kill", "--duration", "15s",
		"--interval", "5s"))
	<-run.done
	t.Log("\n" + run.out.String() + run.errOut.String())
	if code := run.cmd.ProcessState.ExitCode(); code != 0 {
		t.Errorf("exit %d", code)
	}
	stopDev(t, dev)
}

// With TLS, a drill needs the operator's certificate, like every other change. It is refused without one.
func TestDrill_OverTLS(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, TLS: true, Flags: []string{"--allow-drills", "--supervised"}})
	out, err := exec.Command(harness.Binary(t, "vtopctl"), "--endpoint", c.Nodes[0].Admin, "drill", "leader-kill",
		"--duration", "5s").CombinedOutput()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() == 1 {
		t.Errorf("without a certificate: %v: %s", err, out)
	}
	drilled(t, c, 1, "leader-kill")
}
