package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/vtop-log/vtop/internal/base/volatile"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/vtop-log/vtop/cmd/internal/child"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/wait"
)

const (
	devRestartPause = 2 * time.Second
	devStopLimit    = 12 * time.Second
	devReadyLimit   = 60 * time.Second
	devMaxNodes     = 9

	// The first node's Kafka port is the port base. Its other ports are at the same distance as the default ports.
	devPortBase     = 9092
	devPeerOffset   = 9640 - devPortBase
	devGossipOffset = 9641 - devPortBase
	devAdminOffset  = 9642 - devPortBase
	devNodeOffset   = 100 // from one node's ports to the next node's
)

// devNode is one child of vtopd dev.
type devNode struct {
	name                       string
	kafka, peer, gossip, admin int
	dir                        string
	pid                        atomic.Int64 // of the newest process; 0 before the first one
}

func devCommand() *cobra.Command {
	dataDir := "./vtop-data"
	var nodes, portBase int
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Start a local cluster to try vtop",
		Long: `Starts three nodes on loopback, each in its own process. A node that exits is restarted after two seconds, so you can
experiment with kill -9 and vtopctl drill.

The first node uses the default ports: kcat -b 127.0.0.1:9092 and vtopctl without flags connect to it. If the ports are
in use, move them with --port-base. Ctrl-C shuts the cluster down. The next vtopd dev continues with the same data.
The cluster keeps its backups in the directory backups, next to those of the nodes. The printed link opens
the console, which shows the cluster in a browser.`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			// A script may stop reading at "ready". Unlike signal.Ignore, this is not passed on to the nodes.
			signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
			return runDev(cmd.Context(), cmd.OutOrStdout(), dataDir, nodes, portBase)
		},
	}
	cmd.Flags().Var(input.PathFlag(&dataDir), "data-dir", "parent of the nodes' data directories")
	cmd.Flags().IntVar(&nodes, "nodes", 3, "number of nodes")
	cmd.Flags().IntVar(&portBase, "port-base", devPortBase,
		"Kafka port of the first node; all other ports move by the same amount")
	return cmd
}

func devNodes(dataDir string, count, portBase int) ([]*devNode, error) {
	if count < 1 || count > devMaxNodes {
		return nil, fmt.Errorf("%w: --nodes %d: want 1 to %d", errUsage, count, devMaxNodes)
	}
	if highest := math.MaxUint16 - devAdminOffset - devNodeOffset*(count-1); portBase < 1 || portBase > highest {
		return nil, fmt.Errorf("%w: --port-base %d: want 1 to %d", errUsage, portBase, highest)
	}
	abs, err := filepath.Abs(dataDir)
	if err != nil {
		return nil, err
	}
	// Fewer nodes than the cluster was bootstrapped with may not be a majority, and would wait silently for the others.
	for existing := devMaxNodes; existing > count; existing-- {
		if _, err := os.Stat(filepath.Join(abs, "n"+strconv.Itoa(existing), "store")); err == nil {
			return nil, fmt.Errorf("%w: --nodes %d, but %s has the data of %d nodes: use --nodes %d, or another --data-dir",
				errUsage, count, dataDir, existing, existing)
		}
	}
	nodes := make([]*devNode, count)
	for i := range nodes {
		name, port := "n"+strconv.Itoa(i+1), portBase+devNodeOffset*i
		nodes[i] = &devNode{
			name: name, dir: filepath.Join(abs, name),
			kafka: port, peer: port + devPeerOffset, gossip: port + devGossipOffset, admin: port + devAdminOffset,
		}
	}
	return nodes, nil
}

func runDev(ctx context.Context, out io.Writer, dataDir string, count, portBase int) error {
	nodes, err := devNodes(dataDir, count, portBase)
	if err != nil {
		return err
	}
	if err := portsFree(nodes); err != nil {
		return err
	}
	if err := os.MkdirAll(nodes[0].store(), 0o750); err != nil {
		return fmt.Errorf("create the directory for backups: %w", err)
	}
	exe, err := os.Executable()
	if err != nil {
		return fmt.Errorf("own executable: %w", err)
	}
	group, ctx := errgroup.WithContext(ctx)
	// The nodes outlive the console, which needs them to finish a drill.
	running, stopNodes := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		<-ctx.Done()
		fmt.Fprintln(out, "stopping")
	}()
	for _, n := range nodes {
		group.Go(func() error {
			if err := n.supervise(running, out, exe, nodes); running.Err() == nil {
				return err
			}
			return nil // it must not hide the error that has stopped the nodes
		})
	}
	group.Go(func() error {
		defer stopNodes()
		fmt.Fprintf(out, "starting %d nodes, data under %s\n", count, dataDir)
		noteVolatileDev(out, nodes)
		if err := devReady(ctx, nodes); err != nil {
			return err
		}
		printDevTable(out, nodes)
		return cmp.Or(serveDevConsole(ctx, out, nodes), ctx.Err())
	})
	err = group.Wait()
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		fmt.Fprintln(out, "stopped")
		return nil
	}
	return err
}

func portsFree(nodes []*devNode) error {
	otherBase := 19092
	if nodes[0].kafka == otherBase {
		otherBase = 29092
	}
	for _, n := range nodes {
		for _, port := range []int{n.kafka, n.peer, n.gossip, n.admin} {
			if err := portFree(port); err != nil {
				return fmt.Errorf("node %s can't use port %d: %w; stop the program that uses it (Kafka, or another vtopd dev), "+
					"or choose other ports: vtopd dev --port-base %d", n.name, port, err, otherBase)
			}
		}
	}
	return nil
}

// portFree also tries to connect. macOS lets a node listen on loopback while another program, such as Kafka, listens on
// all addresses. The node would then take over that program's local clients.
func portFree(port int) error {
	l, err := net.Listen("tcp", loopbackAddr(port))
	if err != nil {
		return err
	}
	if err := l.Close(); err != nil {
		return err
	}
	if other, err := net.DialTimeout("tcp", loopbackAddr(port), time.Second); err == nil {
		_ = other.Close()
		return syscall.EADDRINUSE
	}
	return nil
}

func loopbackAddr(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// store is the directory for backups, which all nodes share.
func (n *devNode) store() string { return filepath.Join(filepath.Dir(n.dir), "backups") }

func (n *devNode) args(nodes []*devNode) []string {
	peers := make([]string, len(nodes))
	for i, p := range nodes {
		peers[i] = loopbackAddr(p.peer)
	}
	return []string{
		"--node-id", n.name, "--data-dir", n.dir,
		"--kafka-addr", loopbackAddr(n.kafka), "--peer-addr", loopbackAddr(n.peer),
		"--gossip-addr", loopbackAddr(n.gossip), "--admin-addr", loopbackAddr(n.admin),
		"--join", strings.Join(peers, ","), "--bootstrap-expect", strconv.Itoa(len(nodes)), "--bootstrap-wait", "0s",
		"--allow-drills", "--supervised", "--store", n.store(),
	}
}

// supervise runs the node until ctx ends, and restarts it whenever it exits. It gives up after a usage error, or if
// the first process can't be created, because a retry would fail in the same way.
func (n *devNode) supervise(ctx context.Context, out io.Writer, exe string, nodes []*devNode) error {
	for {
		err := n.runOnce(ctx, out, exe, n.args(nodes))
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		var exit *exec.ExitError
		if errors.As(err, &exit) && exit.ExitCode() == exitUsage {
			return fmt.Errorf("node %s has invalid settings; see %s", n.name, n.logPath())
		}
		if err != nil && exit == nil && n.pid.Load() == 0 {
			return fmt.Errorf("node %s cannot be started: %w", n.name, err)
		}
		fmt.Fprintf(out, "node %s (pid %d) ended: %s; starting it again in %s\n", n.name, n.pid.Load(), endText(err),
			devRestartPause)
		if err := wait.Sleep(ctx, devRestartPause); err != nil {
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

func (n *devNode) logPath() string { return filepath.Join(n.dir, "vtopd.log") }

func (n *devNode) runOnce(ctx context.Context, out io.Writer, exe string, args []string) error {
	if err := os.MkdirAll(n.dir, 0o750); err != nil {
		return err
	}
	logFile, err := os.OpenFile(n.logPath(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	defer logFile.Close()
	cmd := exec.CommandContext(ctx, exe, args...)
	cmd.Stdout, cmd.Stderr = logFile, logFile
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = devStopLimit
	if err := child.Start(cmd); err != nil {
		return err
	}
	if n.pid.Swap(int64(cmd.Process.Pid)) != 0 {
		fmt.Fprintf(out, "node %s started again, pid %d\n", n.name, cmd.Process.Pid)
	}
	return cmd.Wait()
}

// devReady returns when every node says that it is ready.
func devReady(ctx context.Context, nodes []*devNode) error {
	ctx, cancel := context.WithTimeout(ctx, devReadyLimit)
	defer cancel()
	for _, n := range nodes {
		for !answersReady(ctx, n.admin) {
			if err := wait.Sleep(ctx, 100*time.Millisecond); errors.Is(err, context.DeadlineExceeded) {
				return fmt.Errorf("node %s was not ready within %s; see %s", n.name, devReadyLimit, n.logPath())
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

func answersReady(ctx context.Context, port int) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+loopbackAddr(port)+"/readyz", nil)
	if err != nil {
		return false
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	_ = resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

func printDevTable(out io.Writer, nodes []*devNode) {
	w := tabwriter.NewWriter(out, 0, 4, 3, ' ', 0)
	fmt.Fprintln(w, "NODE\tPID\tKAFKA\tADMIN\tPEER\tLOG")
	for _, n := range nodes {
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%s\n", n.name, n.pid.Load(), loopbackAddr(n.kafka), loopbackAddr(n.admin),
			loopbackAddr(n.peer), n.logPath())
	}
	_ = w.Flush()
	ctl := vtopctlCommand(os.Args[0])
	if nodes[0].kafka != devPortBase {
		ctl += " --endpoint " + loopbackAddr(nodes[0].admin)
	}
	fmt.Fprintf(out, `ready. Try:
  seq 1 1000 | %[2]s topic produce numbers --create
  %[2]s topic consume numbers --last 3
  %[2]s lease list
  %[2]s drill leader-kill
Kafka clients connect to %[1]s. Ctrl-C stops the cluster.
`, loopbackAddr(nodes[0].kafka), ctl)
}

// vtopctlCommand returns how the user runs vtopctl, given how they have run vtopd: installed, from an unpacked archive,
// or from a checkout.
func vtopctlCommand(vtopd string) string {
	dir, _ := filepath.Split(vtopd)
	for _, path := range []string{"vtopctl", dir + "vtopctl"} {
		if _, err := exec.LookPath(path); err == nil {
			return display.ShellWord(path)
		}
	}
	return "go run ./cmd/vtopctl"
}

// noteVolatileDev is for vtopd dev, whose nodes log only to files.
func noteVolatileDev(out io.Writer, nodes []*devNode) {
	for _, n := range nodes {
		if dirs := volatile.Find(n.dir, "", ""); len(dirs) > 0 {
			fmt.Fprintf(out, "%s is in memory (%s): %s. To keep them, use a --data-dir on a disk\n", dirs[0].Path,
				dirs[0].FileSystem, volatile.Loss(volatile.DataDir))
			return
		}
	}
}
