package harness

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// RepairRun is a `vtopctl repair -o json` that runs in the background.
type RepairRun struct {
	cluster *Cluster
	args    []string
	cmd     *exec.Cmd
	out     bytes.Buffer
	errOut  bytes.Buffer
	done    chan struct{}
	once    sync.Once
}

// StartRepair starts `vtopctl repair -o json` with the given arguments against the node. The process is killed when
// the test ends.
func (n *Node) StartRepair(args ...string) *RepairRun {
	c := n.cluster
	c.T.Helper()
	r := &RepairRun{cluster: c, args: args, done: make(chan struct{})}
	r.cmd = n.CtlCommand(append(append([]string{"repair"}, args...), "-o", "json")...)
	r.cmd.Stdout, r.cmd.Stderr = &r.out, &r.errOut
	r.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := r.cmd.Start(); err != nil {
		c.T.Fatal(err)
	}
	go func() { _ = r.cmd.Wait(); close(r.done) }()
	c.T.Cleanup(r.Kill)
	return r
}

// Kill sends SIGKILL and waits for the process to exit.
func (r *RepairRun) Kill() {
	r.once.Do(func() { _ = r.cmd.Process.Kill() })
	<-r.done
}

// Ended reports whether the process has exited.
func (r *RepairRun) Ended() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// Done is closed when the process has exited.
func (r *RepairRun) Done() <-chan struct{} { return r.done }

// Code returns the exit code after the process has exited, or -1 if a signal killed it.
func (r *RepairRun) Code() int {
	<-r.done
	return r.cmd.ProcessState.ExitCode()
}

// Text waits for the process to exit and returns its output.
func (r *RepairRun) Text() (stdout, stderr string) {
	<-r.done
	return r.out.String(), r.errOut.String()
}

// Wait waits for the process to exit, and returns the job that it printed, its standard error and its exit code.
func (r *RepairRun) Wait(limit time.Duration) (job adminapi.Repair, stderr string, code int) {
	t := r.cluster.T
	t.Helper()
	if !closed(r.done, atLeastMinTimeout(limit)) {
		jobs, err := r.cluster.Repairs(false)
		t.Fatalf("vtopctl repair %s did not finish within %s; running repairs: %+v (%v)", strings.Join(r.args, " "),
			atLeastMinTimeout(limit), jobs, err)
	}
	if r.out.Len() > 0 {
		if err := json.Unmarshal(r.out.Bytes(), &job); err != nil {
			t.Fatalf("vtopctl repair %s: %v in %q", strings.Join(r.args, " "), err, r.out.String())
		}
	}
	return job, r.errOut.String(), r.cmd.ProcessState.ExitCode()
}

// Repair runs `vtopctl repair -o json` and waits for it.
func (n *Node) Repair(limit time.Duration, args ...string) (job adminapi.Repair, stderr string, code int) {
	n.cluster.T.Helper()
	return n.StartRepair(args...).Wait(limit)
}

// Repairs returns the running repairs from the first node that responds. With all, it includes finished ones.
func (c *Cluster) Repairs(all bool) ([]adminapi.Repair, error) {
	path := "/v1/repairs"
	if all {
		path += "?all=true"
	}
	var last error
	for _, n := range c.Running() {
		var out []adminapi.Repair
		if last = n.Get(path, &out); last == nil {
			return out, nil
		}
	}
	return nil, fmt.Errorf("no node listed repairs: %w", last)
}

// ReplicaOn returns the replica of a range on node, as reported by another node.
func (c *Cluster) ReplicaOn(topic string, index int32, node *Node) (adminapi.Replica, error) {
	var last error
	for _, n := range c.Running() {
		d, err := n.LeaseDetail(topic, index)
		if err != nil {
			last = err
			continue
		}
		for _, r := range d.Replicas {
			if r.Node == node.Name {
				return r, nil
			}
		}
		return adminapi.Replica{}, fmt.Errorf("no replica on %s in %+v", node.Name, d.Replicas)
	}
	return adminapi.Replica{}, fmt.Errorf("no node returned the lease of %s/%d: %w", topic, index, last)
}

// LeadAt moves the lease of a range to node and waits until it serves there.
func (c *Cluster) LeadAt(topic string, index int32, node *Node) Lease {
	c.T.Helper()
	var lease Lease
	c.Eventually(60*time.Second, fmt.Sprintf("lease of %s/%d at %s", topic, index, node.Name), func() error {
		holder, l := c.Holder(topic, index)
		if lease = l; holder == node {
			return nil
		}
		_, errOut, code := node.Ctl("lease", "transfer", topic+"/"+strconv.Itoa(int(index)), "--to", node.Name)
		return fmt.Errorf("lease is %+v; lease transfer: exit %d: %s", l, code, errOut)
	})
	return lease
}

// RangeDir is where the node keeps its replica of a range.
func (c *Cluster) RangeDir(topic string, index int32, node *Node) string {
	c.T.Helper()
	id, err := c.TopicID(topic)
	if err != nil {
		c.T.Fatal(err)
	}
	return filepath.Join(node.Dir, "store", "ranges", fmt.Sprintf("%s-%d", id, index))
}

// SealedFiles returns the sorted paths of the segments in dir that have a manifest.
func SealedFiles(dir string) []string {
	manifests, _ := filepath.Glob(filepath.Join(dir, "*.manifest"))
	var out []string
	for _, m := range manifests {
		log := strings.TrimSuffix(m, ".manifest") + ".log"
		if _, err := os.Stat(log); err == nil {
			out = append(out, log)
		}
	}
	slices.Sort(out)
	return out
}

// SegmentBase is the base offset in a segment's name.
func SegmentBase(path string) int64 {
	name, ok := manifest.ParseName(filepath.Base(path), manifest.LogSuffix)
	if !ok {
		return -1
	}
	return int64(name.Base)
}

// CompareSealed compares every sealed segment below end in directory a with the file of the same name in b, byte for
// byte. It returns the number of segments.
func CompareSealed(a, b string, end int64) (int, error) {
	n := 0
	for _, file := range SealedFiles(a) {
		if SegmentBase(file) >= end {
			continue
		}
		want, err := os.ReadFile(file)
		if err != nil {
			return n, err
		}
		got, err := os.ReadFile(filepath.Join(b, filepath.Base(file)))
		if err != nil {
			return n, err
		}
		if !bytes.Equal(want, got) {
			return n, fmt.Errorf("segment %s differs: %d bytes in %s, %d in %s", filepath.Base(file), len(want), a,
				len(got), b)
		}
		n++
	}
	return n, nil
}

// Listing returns the names, sizes and modification times of all files under dir.
// It leaves out checkpoints, which a node writes on its own schedule, and so also the times of directories.
func Listing(dir string) (string, error) {
	var out strings.Builder
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || strings.HasPrefix(d.Name(), "checkpoint") {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(dir, path)
		if d.IsDir() {
			fmt.Fprintf(&out, "%s/\n", rel)
			return err
		}
		fmt.Fprintf(&out, "%s %d %s\n", rel, info.Size(), info.ModTime().Format(time.RFC3339Nano))
		return err
	})
	return out.String(), err
}

// Unlinked returns the number and disk usage of the deleted files that the node still has open.
func (n *Node) Unlinked() (files int, size int64) {
	names, size := n.UnlinkedFiles()
	return len(names), size
}

// UnlinkedFiles is like Unlinked, but returns the former names of the files.
func (n *Node) UnlinkedFiles() (names []string, size int64) {
	dir := filepath.Join("/proc", strconv.Itoa(n.PID()), "fd")
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, 0
	}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		target, err := os.Readlink(path)
		if err != nil || !strings.HasSuffix(target, " (deleted)") {
			continue
		}
		var st syscall.Stat_t
		if syscall.Stat(path, &st) == nil {
			names, size = append(names, strings.TrimSuffix(target, " (deleted)")), size+st.Blocks*512
		}
	}
	return names, size
}

// PeakRSS is the highest resident memory of the node's process since ResetPeak, in bytes.
func (n *Node) PeakRSS() int64 { return n.memory("VmHWM:") }

// RSS is the resident memory of the node's process in bytes.
func (n *Node) RSS() int64 { return n.memory("VmRSS:") }

func (n *Node) memory(field string) int64 {
	b, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(n.PID()), "status"))
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(b)) {
		if text, ok := strings.CutPrefix(line, field); ok {
			kb, _ := strconv.ParseInt(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(text), "kB")), 10, 64)
			return kb << 10
		}
	}
	return 0
}

// ResetPeak resets PeakRSS.
func (n *Node) ResetPeak() {
	if err := os.WriteFile(filepath.Join("/proc", strconv.Itoa(n.PID()), "clear_refs"), []byte("5"), 0); err != nil {
		n.cluster.T.Fatal(err)
	}
}

// CertDir returns the certificate directory of the node's cluster, if it uses TLS.
func (n *Node) CertDir() string { return n.cluster.certs }
