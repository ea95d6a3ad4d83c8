package dev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/child"
	"github.com/vtop-log/vtop/internal/base/freeport"
	"github.com/vtop-log/vtop/wait"
)

const (
	restartPause = 2 * time.Second
	stopLimit    = 12 * time.Second
	// exitUsage is vtopd's exit code for a failure that a restart would repeat.
	exitUsage = 2
)

// member is one node of the cluster.
type member struct {
	name                       string
	kafka, peer, gossip, admin int
	pid                        atomic.Int64 // of the newest process; 0 before the first one
}

func (c *cluster) dirOf(n *member) string { return filepath.Join(c.dir, n.name) }

func (c *cluster) logOf(n *member) string { return filepath.Join(c.dirOf(n), "vtopd.log") }

func (c *cluster) argsOf(n *member) []string {
	peers := make([]string, len(c.nodes))
	for i, p := range c.nodes {
		peers[i] = freeport.Addr(p.peer)
	}
	return append([]string{
		"--node-id", n.name, "--data-dir", c.dirOf(n),
		"--kafka-addr", freeport.Addr(n.kafka), "--peer-addr", freeport.Addr(n.peer),
		"--gossip-addr", freeport.Addr(n.gossip), "--admin-addr", freeport.Addr(n.admin),
		"--join", strings.Join(peers, ","), "--bootstrap-expect", strconv.Itoa(len(peers)), "--bootstrap-wait", "0s",
		"--throwaway", "--allow-drills", "--supervised", "--store", c.store(), "--backup-without-passwords",
	}, c.NodeArgs...)
}

// supervise runs the node until ctx ends, and restarts it whenever it exits. It gives up after a usage error, or if
// the first process can't be created, because a retry would fail in the same way. It also gives up if a node fails
// before the cluster is ready, and nobody can watch its log.
func (c *cluster) supervise(ctx context.Context, n *member) error {
	for {
		err := c.runOnce(ctx, n)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		switch exit, ran := errors.AsType[*exec.ExitError](err); {
		case ran && exit.ExitCode() == exitUsage:
			return fmt.Errorf("node %s has invalid settings%s", n.name, c.reasonOf(n))
		case ran && !c.ready.Load() && (c.Ephemeral || c.JSON != nil):
			return fmt.Errorf("node %s failed to start (%w)%s", n.name, err, c.reasonOf(n))
		case !ran && err != nil && n.pid.Load() == 0:
			return fmt.Errorf("node %s cannot be started: %w", n.name, err)
		}
		fmt.Fprintf(c.Out, "node %s (pid %d) ended: %s; starting it again in %s\n", n.name, n.pid.Load(), endText(err),
			restartPause)
		if err := wait.Sleep(ctx, restartPause); err != nil {
			return err
		}
	}
}

// endText says how a process ended.
func endText(err error) string {
	if err == nil {
		return "stopped on request"
	}
	return err.Error()
}

func (c *cluster) runOnce(ctx context.Context, n *member) error {
	if err := os.MkdirAll(c.dirOf(n), 0o750); err != nil {
		return err
	}
	logFile, err := os.OpenFile(c.logOf(n), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	defer logFile.Close()
	cmd := exec.CommandContext(ctx, c.exe, c.argsOf(n)...)
	cmd.Stdout, cmd.Stderr = logFile, logFile
	if err := c.start(cmd); err != nil {
		return err
	}
	if n.pid.Swap(int64(cmd.Process.Pid)) != 0 {
		fmt.Fprintf(c.Out, "node %s started again, pid %d\n", n.name, cmd.Process.Pid)
	}
	return cmd.Wait()
}

// start starts a node's process. An ephemeral node has nothing to save, so the end of its context kills it.
func (c *cluster) start(cmd *exec.Cmd) error {
	if c.Ephemeral {
		cmd.ExtraFiles = []*os.File{c.janitor.inUse}
		return child.StartDisposable(cmd)
	}
	cmd.WaitDelay = stopLimit
	cmd.Cancel = func() error {
		err := cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Process.Signal(syscall.SIGCONT) // for a paused node; any other may have exited already
		return err
	}
	return child.Start(cmd)
}

// reasonOf returns the end of an error about a node: the last words of its log, and the log's path if it is kept.
func (c *cluster) reasonOf(n *member) string {
	reason := ""
	if words := lastWords(c.logOf(n)); words != "" {
		reason = ": " + words
	}
	if c.Ephemeral {
		return reason
	}
	return reason + "; see " + c.logOf(n)
}

// lastWords returns the error with which vtopd has exited, which may have several lines, or else the log's last line.
func lastWords(path string) string {
	log, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer log.Close()
	info, err := log.Stat()
	if err != nil {
		return ""
	}
	tail := make([]byte, 16<<10)
	size, _ := log.ReadAt(tail, max(0, info.Size()-int64(len(tail)))) // a short log ends with io.EOF
	lines := strings.Split(strings.TrimSpace(string(tail[:size])), "\n")
	for i := len(lines) - 1; i >= 0 && !isLogEntry(lines[i]); i-- {
		if first, ok := strings.CutPrefix(lines[i], "vtopd: "); ok {
			lines[i] = first
			return strings.Join(lines[i:], "\n")
		}
	}
	return lines[len(lines)-1]
}

// isLogEntry reports whether a line begins with a time, or is JSON.
func isLogEntry(line string) bool { return strings.IndexAny(line, "0123456789{") == 0 }
