//go:build cluster

package cluster

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// devPatience only ends a test that hangs.
const devPatience = 2 * time.Minute

// devRun is a vtopd dev that has printed its line of JSON.
type devRun struct {
	Bootstrap, Admin, Console string
	DataDir                   string `json:"data_dir"`
	Nodes                     []struct {
		Name, Kafka, Admin, Log string
		PID                     int
	}

	t      *testing.T
	cmd    *exec.Cmd
	stdout *bufio.Reader
	stderr string // a file
}

// devArgs is the command line of a user's test.
func devArgs(t *testing.T, more ...string) []string {
	return append([]string{harness.Binary(t, "vtopd"), "dev", "--port-base", "0", "--exit-with-parent", "-o", "json"},
		more...)
}

func startEphemeral(t *testing.T, more ...string) *devRun {
	return startDevRun(t, devArgs(t, append(more, "--ephemeral")...))
}

// startDevRun runs a command in its own process group, and reads the line.
func startDevRun(t *testing.T, args []string) *devRun {
	t.Helper()
	d := &devRun{t: t, cmd: exec.Command(args[0], args[1:]...), stderr: filepath.Join(t.TempDir(), "stderr")}
	stderr, err := os.Create(d.stderr)
	if err != nil {
		t.Fatal(err)
	}
	defer stderr.Close()
	d.cmd.Stderr, d.cmd.SysProcAttr = stderr, &syscall.SysProcAttr{Setpgid: true}
	out, err := d.cmd.StdoutPipe()
	if err == nil {
		err = d.cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if d.cmd.ProcessState == nil {
			_ = d.cmd.Process.Signal(syscall.SIGTERM)
			_ = d.cmd.Wait()
		}
	})
	d.stdout = bufio.NewReader(out)
	line, err := d.stdout.ReadBytes('\n') // dev gives up after a minute
	if err := errors.Join(err, json.Unmarshal(line, d)); err != nil {
		t.Fatalf("got %q: %v\n%s", line, err, d.messages())
	}
	return d
}

func (d *devRun) messages() string {
	text, _ := os.ReadFile(d.stderr)
	return string(text)
}

func (d *devRun) signal(pid int, s syscall.Signal) {
	d.t.Helper()
	if err := syscall.Kill(pid, s); err != nil {
		d.t.Fatal(err)
	}
}

// stop checks that dev ends without an error, and without a second line.
func (d *devRun) stop() {
	d.t.Helper()
	d.signal(d.cmd.Process.Pid, syscall.SIGTERM)
	rest, err := io.ReadAll(d.stdout)
	if err := errors.Join(err, d.cmd.Wait()); err != nil || len(rest) > 0 {
		d.t.Errorf("dev ended with %v, and printed %q\n%s", err, rest, d.messages())
	}
}

func (d *devRun) ctl(args ...string) string {
	d.t.Helper()
	out, err := exec.Command(harness.Binary(d.t, "vtopctl"), append(args, "--endpoint", d.Admin)...).CombinedOutput()
	if err != nil {
		d.t.Fatalf("vtopctl %q: %v\n%s", args, err, out)
	}
	return string(out)
}

// produce writes one record to the topic orders.
func (d *devRun) produce(value string, options ...kgo.Opt) {
	d.t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(d.Bootstrap, ",")...))...)
	if err != nil {
		d.t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(d.t.Context(), devPatience)
	defer cancel()
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr(); err != nil {
		d.t.Fatal(err)
	}
}

// leftover names something of the cluster that still exists, or returns "".
func (d *devRun) leftover() string {
	if _, err := os.Stat(d.DataDir); !errors.Is(err, fs.ErrNotExist) {
		return d.DataDir
	}
	addrs := []string{regexpFind(d.t, `//([^/]+)`, d.Console)}
	for _, n := range d.Nodes {
		// A zombie has no command line.
		if args, _ := os.ReadFile("/proc/" + strconv.Itoa(n.PID) + "/cmdline"); strings.Contains(string(args), d.DataDir) {
			return "the process of " + n.Name
		}
		addrs = append(addrs, n.Kafka, n.Admin)
	}
	for _, addr := range addrs {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			return "the port " + addr
		}
		_ = l.Close()
	}
	return ""
}

func (d *devRun) await(whyNot func() string) {
	d.t.Helper()
	for began := time.Now(); whyNot() != ""; time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > devPatience {
			d.t.Fatalf("still waiting for %s\n%s", whyNot(), d.messages())
		}
	}
}

// Two tests run at the same time. One kills a leader immediately after the line, and the other ends with a paused node.
func TestDev_TwoClustersOfTests(t *testing.T) {
	a, b := startEphemeral(t), startEphemeral(t)
	for _, d := range []*devRun{b, a} {
		d.ctl("topic", "create", "orders", "--replicas", "3")
	}
	leader := regexpFind(t, `"holder": "(n\d)"`, a.ctl("lease", "list", "orders", "-o", "json"))
	var kafka, admin []string
	for _, n := range a.Nodes {
		if _, err := os.Stat(n.Log); err != nil || !strings.HasPrefix(n.Log, a.DataDir) {
			t.Errorf("the log of %s is %s: %v", n.Name, n.Log, err)
		}
		if kafka, admin = append(kafka, n.Kafka), append(admin, n.Admin); n.Name == leader {
			a.signal(n.PID, syscall.SIGKILL)
		}
	}
	if len(kafka) != 3 || a.Bootstrap != strings.Join(kafka, ",") || a.Admin != strings.Join(admin, ",") {
		t.Errorf("the line has %+v", a)
	}
	a.produce("first")
	a.await(func() string {
		if strings.Contains(a.messages(), "node "+leader+" started again") {
			return ""
		}
		return "the restart of " + leader
	})
	if out := b.ctl("topic", "consume", "orders"); strings.Contains(out, "first") {
		t.Errorf("the other cluster has the record:\n%s", out)
	}
	b.signal(b.Nodes[0].PID, syscall.SIGSTOP)
	for _, d := range []*devRun{a, b} {
		if d.stop(); d.leftover() != "" {
			t.Errorf("dev has ended, and left %s", d.leftover())
		}
	}
}

func TestDev_AKillLeavesNothing(t *testing.T) {
	shell := []string{"sh", "-c", `"$@"; exit`, "sh"}
	for name, c := range map[string]struct {
		parent []string
		sign   int
	}{"dev": {nil, 1}, "its process group": {nil, -1}, "its parent": {shell, 1}} {
		t.Run(name, func(t *testing.T) {
			d := startDevRun(t, append(c.parent, devArgs(t, "--ephemeral")...))
			d.signal(d.Nodes[0].PID, syscall.SIGSTOP)
			d.signal(c.sign*d.cmd.Process.Pid, syscall.SIGKILL)
			d.await(d.leftover)
			if rest, err := io.ReadAll(d.stdout); err != nil || len(rest) > 0 {
				t.Errorf("after the line came %q, %v", rest, err)
			}
		})
	}
}

// The second run has other ports than the cluster remembers. A run at the same time fails with the node's reason.
func TestDev_KeptDataOnFreePorts(t *testing.T) {
	args := devArgs(t, "--data-dir", t.TempDir())
	d := startDevRun(t, args)
	d.ctl("topic", "create", "orders")
	d.produce("first")
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err == nil ||
		!strings.Contains(string(out), "locked by another holder") {
		t.Errorf("a second dev on the same data ended with %v:\n%s", err, out)
	}
	d.stop()
	d = startDevRun(t, args)
	d.produce("second")
	regexpFind(t, `(?s)(first.*second)`, d.ctl("topic", "consume", "orders"))
}
