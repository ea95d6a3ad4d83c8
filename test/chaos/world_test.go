//go:build cluster

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	founders = 3
	nodes    = 4 // one more than the replication factor
	diskSize = 2 << 30
	// healAfter is short, so that lost replicas are rebuilt within a round.
	healAfter = "8s"
	// waitLimit is the timeout of every wait. It is generous because the machine may be shared and slow. A passing run
	// never waits long, and a failing run waits this long once or twice.
	waitLimit = 5 * time.Minute
	// exitDiskStall is the exit code of vtopd when its disk hangs for too long.
	exitDiskStall = 5
)

// world is the cluster and the clients of one run.
type world struct {
	t       *testing.T
	c       *harness.Cluster
	disks   []*harness.Disk
	net     *harness.Network
	missing map[need]string // the reason for each missing capability
	adm     *kadm.Client
	// release is the directory of the older binaries in a run with mixed versions, and otherwise empty.
	release string
	// store is nil in such a run.
	store *store
	// topics are the permanent topics, and ranges has the number of ranges of each.
	topics []string
	ranges map[string]int32
	// group is the group whose coordinator gets faults.
	group string

	// claims ensure that a node has one fault at a time, and that the supervisor leaves it alone meanwhile.
	claims [nodes]sync.Mutex

	load   *load
	leases *audit.Leases
	report *report
	// keyedEnd is the end offset of topic keyed at the previous check.
	keyedEnd int64

	began time.Time
	// stalledBefore is the total stall time of the machine before the round.
	stalledBefore time.Duration

	mu     sync.Mutex
	errs   []error // found while a round ran
	stalls int     // restarts after the disk watchdog ended a process
}

// newWorld starts a cluster. The flags override those of every run.
func newWorld(t *testing.T, seed uint64, rep *report, flags ...string) *world {
	t.Helper()
	w := &world{t: t, missing: map[need]string{}, ranges: map[string]int32{}, group: "classic", report: rep,
		began: time.Now()}
	if r, mixed := releaseOfRun(t); mixed {
		w.release = r.Binaries(t)
	}
	w.prepare()
	opt := harness.Options{Nodes: founders, Bin: w.release, Flags: []string{
		"--log-level", "debug", "--heal-after", healAfter, "--disk-reserve", "64MiB", "--auto-create-topics=false",
		"--repair-hold", "20s",
	}}
	if w.net != nil {
		opt.Flags = append(opt.Flags, "--allow-plaintext", "--kafka-allow-anonymous")
		opt.Host, opt.Wrap = w.net.Host, w.net.Wrap
	}
	if w.disks != nil {
		opt.Dir = func(i int) string { return filepath.Join(w.disks[i].Dir, "data") }
	}
	w.startStore(seed, &opt)
	opt.Flags = append(opt.Flags, flags...)
	w.c = harness.Start(t, opt)
	for len(w.c.Nodes) < nodes {
		n := w.c.AddNode()
		n.Start()
		n.WaitReady()
	}
	client, err := kgo.NewClient(harness.ClientOptions(w.c.Bootstrap())...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	w.adm = kadm.NewClient(client)
	return w
}

// prepare creates the disks and the network, and records which capabilities the machine lacks.
func (w *world) prepare() {
	for range nodes {
		d, err := harness.TryDisk(w.t, diskSize)
		if err != nil {
			w.missing[needDisks], w.disks = err.Error(), nil
			break
		}
		w.disks = append(w.disks, d)
	}
	if len(w.disks) == nodes {
		if err := w.disks[0].TryPowerCut(); err != nil {
			w.missing[needDisks] = err.Error()
		}
		w.disks[0].Remount()
	}
	var err error
	if w.net, err = harness.TryNetwork(w.t, nodes); err != nil {
		w.missing[needNetwork], w.net = err.Error(), nil
	}
	if _, err := exec.LookPath("strace"); err != nil {
		w.missing[needStrace] = err.Error()
	}
}

// fails records an error, which fails the round.
func (w *world) fails(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.errs = append(w.errs, fmt.Errorf(format, args...))
}

func (w *world) taken() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return errors.Join(w.errs...)
}

// supervise watches the nodes without a fault. It restarts a process that its disk watchdog ended. Any other exit is
// a bug in vtop.
func (w *world) supervise(ctx context.Context) {
	for ctx.Err() == nil {
		for i, n := range w.c.Nodes {
			if !w.claims[i].TryLock() {
				continue
			}
			if code, ended := n.Exited(); ended {
				w.restart(n, code)
			}
			w.claims[i].Unlock()
		}
		pause(ctx, 100*time.Millisecond)
	}
}

func (w *world) restart(n *harness.Node, code int) {
	if code == exitDiskStall {
		w.stalled(n)
	} else {
		w.fails("%s exited unexpectedly with code %d; its log ends with: %s", n.Name, code, n.LogTail(3))
	}
	n.Start()
}

func (w *world) stalled(n *harness.Node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stalls++
	w.t.Logf("%s was ended by its disk watchdog, and is started again", n.Name)
}

// watchLeases keeps polling the nodes in turn for their leases, to check that no epoch has two holders (K6).
func (w *world) watchLeases(ctx context.Context) {
	for i := 0; ctx.Err() == nil; i++ {
		if running := w.c.Running(); len(running) > 0 {
			var out []adminapi.Lease
			if running[i%len(running)].Get("/v1/leases", &out) == nil {
				w.leases.Saw(time.Now(), out)
			}
		}
		pause(ctx, 250*time.Millisecond)
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// ctl runs vtopctl against a node, with a timeout.
func ctl(n *harness.Node, limit time.Duration, args ...string) error {
	cmd := n.CtlCommand(args...)
	done := make(chan struct{})
	defer close(done)
	timer := time.AfterFunc(limit, func() {
		select {
		case <-done:
		default:
			_ = cmd.Process.Kill()
		}
	})
	defer timer.Stop()
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("vtopctl %v: %w: %s", args, err, out)
	}
	return nil
}

func (w *world) createTopic(name string, ranges int32, config map[string]*string) {
	w.t.Helper()
	if w.store == nil {
		delete(config, "remote.storage.enable")
		delete(config, "local.retention.ms")
		delete(config, "local.retention.bytes")
	}
	w.c.Eventually(waitLimit, "topic "+name, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		resp, err := w.adm.CreateTopic(ctx, ranges, 3, config, name)
		return errors.Join(err, resp.Err)
	})
	for i := range ranges {
		w.c.Holder(name, i)
	}
	w.topics, w.ranges[name] = append(w.topics, name), ranges
}
