package harness

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Node is one vtopd, running or not.
type Node struct {
	Name                       string
	Index                      int
	Dir                        string
	Kafka, Peer, Gossip, Admin string
	// Extra flags for the next start.
	Extra []string
	// Bare, if set, replaces all arguments of the next start.
	Bare []string
	// Env is added to the environment of the next start.
	Env []string
	// Bin is the directory with the vtopd of the next start, and with the vtopctl of Ctl. Empty means this build.
	Bin string

	cluster *Cluster
	keeps   []string // see KeepsAside
	logPath string

	paused atomic.Bool

	mu     sync.Mutex
	cmd    *exec.Cmd
	ended  chan struct{}
	result error
}

// testDefaults let the nodes form their cluster by themselves, with ACLs off as in earlier releases.
// They are variables, because those releases would refuse the flags. Options.Env overrides them.
var testDefaults = []string{"VTOP_THROWAWAY=true", "VTOP_INITIAL_ACL_MODE=off"}

// GossipKey is the default gossip key of a cluster with TLS.
const GossipKey = "dGhlIGdvc3NpcCBrZXkgb2YgdGhlIHRlc3RzIDAwMDE="

// Twin returns a node with the same name but its own data directory, addresses and log. The twin is not started and
// not listed in Cluster.Nodes. It is killed when the test ends.
func (n *Node) Twin(dir string) *Node {
	twin := &Node{Name: n.Name, Index: n.Index, Dir: dir, cluster: n.cluster, logPath: n.logPath + ".twin"}
	twin.Move()
	n.cluster.T.Cleanup(twin.killQuietly)
	return twin
}

// Args are the arguments of vtopd.
func (n *Node) Args() []string {
	c := n.cluster
	if n.Bare != nil {
		return n.Bare
	}
	args := []string{
		"--node-id", n.Name, "--data-dir", n.Dir,
		"--kafka-addr", n.Kafka, "--peer-addr", n.Peer, "--gossip-addr", n.Gossip, "--admin-addr", n.Admin,
		"--join", c.founders(), "--bootstrap-expect", strconv.Itoa(c.opt.Nodes),
	}
	if !c.opt.BootstrapWait {
		args = append(args, "--bootstrap-wait", "0s")
	}
	if c.certs != "" {
		base := filepath.Join(c.certs, n.Name)
		args = append(args, "--tls-cert", base+".crt", "--tls-key", base+".key", "--tls-ca", filepath.Join(c.certs, "ca.crt"),
			"--gossip-key", GossipKey)
	}
	args = append(args, c.opt.Flags...)
	if c.opt.NodeFlags != nil {
		args = append(args, c.opt.NodeFlags(n.Index)...)
	}
	return append(args, n.Extra...)
}

// Start starts the process without waiting until it is ready.
func (n *Node) Start() {
	t := n.cluster.T
	t.Helper()
	if n.Runs() {
		t.Fatalf("%s is already running", n.Name)
	}
	if err := os.MkdirAll(n.Dir, 0o750); err != nil {
		t.Fatal(err)
	}
	logFile, err := os.OpenFile(n.logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
	if err != nil {
		t.Fatal(err)
	}
	argv := append([]string{n.binary("vtopd")}, n.Args()...)
	if n.cluster.opt.Wrap != nil {
		argv = append(n.cluster.opt.Wrap(n), argv...)
	}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr = logFile, logFile
	cmd.Env = slices.Concat(os.Environ(), traceable(), testDefaults, n.cluster.opt.Env, n.Env)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	n.mu.Lock()
	n.cmd, n.ended, n.result = cmd, ended, nil
	n.mu.Unlock()
	go func() {
		err := cmd.Wait()
		_ = logFile.Close()
		n.mu.Lock()
		n.result = err
		n.mu.Unlock()
		close(ended)
	}()
}

// binary returns the path of the node's vtopd or vtopctl.
func (n *Node) binary(name string) string {
	if n.Bin != "" {
		return filepath.Join(n.Bin, name)
	}
	return Binary(n.cluster.T, name)
}

// Runs reports whether the process runs, paused or not.
func (n *Node) Runs() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ended == nil {
		return false
	}
	select {
	case <-n.ended:
		return false
	default:
		return true
	}
}

// Exited returns the exit code, or -1 if a signal killed the process. ended is false if the process is running or was
// never started.
func (n *Node) Exited() (code int, ended bool) {
	if n.PID() == 0 || n.Runs() {
		return 0, false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cmd.ProcessState.ExitCode(), true
}

// PID returns the id of the started process. With a wrapper, that is the wrapper's id.
func (n *Node) PID() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cmd == nil {
		return 0
	}
	return n.cmd.Process.Pid
}

// Signal sends a signal to the process group, so that it reaches both vtopd and its wrapper.
func (n *Node) Signal(sig syscall.Signal) {
	n.cluster.T.Helper()
	if err := syscall.Kill(-n.PID(), sig); err != nil && !errors.Is(err, syscall.ESRCH) {
		n.cluster.T.Fatalf("signal %s to %s: %v", sig, n.Name, err)
	}
}

// Kill sends SIGKILL and waits for the process to exit.
func (n *Node) Kill() {
	n.cluster.T.Helper()
	n.Signal(syscall.SIGKILL)
	n.WaitEnd(60 * time.Second)
}

func (n *Node) killQuietly() {
	if n.Runs() {
		_ = syscall.Kill(-n.PID(), syscall.SIGKILL)
		<-n.ended
	}
}

// Pause stops the process with SIGSTOP, and waits until the signal has reached every thread. Runs still returns true
// for a paused node, but Cluster.Running leaves it out.
func (n *Node) Pause() {
	n.Signal(syscall.SIGSTOP)
	n.paused.Store(true)
	for l := NewLimit(10 * time.Second); !stopped(n.PID()) && !l.Over(); {
		time.Sleep(time.Millisecond)
	}
}

// stopped reports whether all threads of the process are in state T (stopped) or t (stopped by a tracer).
func stopped(pid int) bool {
	stats, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	if err != nil || len(stats) == 0 {
		return true
	}
	for _, path := range stats {
		b, err := os.ReadFile(path)
		if err != nil {
			continue // a thread that ended
		}
		_, rest, ok := strings.Cut(string(b), ") ")
		if ok && !strings.HasPrefix(rest, "T") && !strings.HasPrefix(rest, "t") {
			return false
		}
	}
	return true
}

// Resume continues a paused process.
func (n *Node) Resume() { n.Signal(syscall.SIGCONT); n.paused.Store(false) }

// Stop shuts the node down gracefully and returns its exit code.
func (n *Node) Stop(limit time.Duration) int {
	n.cluster.T.Helper()
	n.Signal(syscall.SIGTERM)
	return n.WaitEnd(limit)
}

// WaitEnd waits for the process to exit. It returns the exit code, or -1 if a signal killed the process.
func (n *Node) WaitEnd(limit time.Duration) int {
	n.cluster.T.Helper()
	if limit = atLeastMinTimeout(limit); !closed(n.ended, limit) {
		n.cluster.T.Fatalf("%s did not exit within %s", n.Name, limit)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	var exit *exec.ExitError
	if errors.As(n.result, &exit) {
		return exit.ExitCode()
	}
	if n.result != nil {
		n.cluster.T.Fatalf("%s: %v", n.Name, n.result)
	}
	return 0
}

// Get reads JSON from the admin port into v.
func (n *Node) Get(path string, v any) error {
	body, err := n.read(n.client(), path)
	if err != nil || v == nil {
		return err
	}
	return json.Unmarshal(body, v)
}

// Download reads a page from the admin port without a time limit, such as a profile.
func (n *Node) Download(path string) ([]byte, error) {
	return n.read(&http.Client{Transport: n.client().Transport}, path)
}

func (n *Node) read(client *http.Client, path string) ([]byte, error) {
	resp, err := client.Get(n.url(path))
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s%s: %s: %s", n.Admin, path, resp.Status, bytes.TrimSpace(body))
	}
	return body, err
}

func (n *Node) client() *http.Client { return n.cluster.http }

func (n *Node) url(path string) string {
	if n.cluster.certs != "" {
		return "https://" + n.Admin + path
	}
	return "http://" + n.Admin + path
}

// WaitReady waits until the node is ready.
func (n *Node) WaitReady() {
	t := n.cluster.T
	t.Helper()
	Eventually(t, 60*time.Second, n.Name+" ready", func() error {
		if !n.Runs() {
			t.Fatalf("%s exited before it was ready", n.Name)
		}
		return n.Get("/readyz", nil)
	})
}

// Ctl runs vtopctl against the node and returns its output and exit code.
func (n *Node) Ctl(args ...string) (stdout, stderr string, code int) {
	n.cluster.T.Helper()
	cmd := n.CtlCommand(args...)
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		n.cluster.T.Fatal(err)
	}
	return out.String(), errOut.String(), cmd.ProcessState.ExitCode()
}

// CtlCommand returns a vtopctl command for the node without starting it.
func (n *Node) CtlCommand(args ...string) *exec.Cmd {
	n.cluster.T.Helper()
	flags := []string{"--endpoint", n.Admin}
	if certs := n.cluster.certs; certs != "" {
		base := filepath.Join(certs, operator)
		flags = append(flags, "--tls-cert", base+".crt", "--tls-key", base+".key", "--tls-ca", filepath.Join(certs, "ca.crt"))
	}
	return exec.Command(n.binary("vtopctl"), append(flags, args...)...)
}

// CtlJSON runs vtopctl -o json and decodes the output. It fails the test unless the exit code is 0.
func (n *Node) CtlJSON(v any, args ...string) {
	t := n.cluster.T
	t.Helper()
	out, errOut, code := n.Ctl(append(args, "-o", "json")...)
	if code != 0 {
		t.Fatalf("vtopctl %s: exit %d: %s", strings.Join(args, " "), code, errOut)
	}
	if err := json.Unmarshal([]byte(out), v); err != nil {
		t.Fatalf("vtopctl %s: %v in %q", strings.Join(args, " "), err, out)
	}
}

// Log returns the node's complete log.
func (n *Node) Log() string {
	b, err := os.ReadFile(n.logPath)
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// LogTail returns the last lines of the log.
func (n *Node) LogTail(lines int) string {
	all := strings.Split(strings.TrimRight(n.Log(), "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// traceable returns the environment in which a node stays dumpable, so that a test without root can read its files in
// /proc. Nodes also inherit a limit of one byte on core files, at which Linux neither writes nor pipes a dump.
var traceable = sync.OnceValue(func() []string {
	var core syscall.Rlimit
	err := syscall.Getrlimit(syscall.RLIMIT_CORE, &core)
	if core.Cur = 1; err != nil || syscall.Setrlimit(syscall.RLIMIT_CORE, &core) != nil {
		return nil
	}
	return []string{"GOTRACEBACK=crash"}
})
