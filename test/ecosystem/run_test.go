//go:build cluster

package ecosystem

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

const (
	// inputs is the number of records that throughFailover feeds to a program.
	inputs = 3000
	// moreInputs is the number of records that follow a fault of the program itself.
	moreInputs = 1000
	// waitLimit only ends a test that hangs.
	waitLimit = 4 * time.Minute
)

// run is one scenario with its cluster and its processes.
type run struct {
	t       *testing.T
	row     *row
	dir     string
	cluster *harness.Cluster
	vtop    *client
	running map[string]*external.Process // by name; the scenario fails if one of them exits
}

func newRun(t *testing.T, row *row) *run {
	return newRunOn(t, row, harness.Options{Nodes: 3, Balance: true})
}

func newRunOn(t *testing.T, row *row, opt harness.Options) *run {
	r := &run{t: t, row: row, running: map[string]*external.Process{}}
	dir, err := os.MkdirTemp("", fmt.Sprintf("vtop-test-%d-", os.Getpid()))
	r.must(err)
	t.Cleanup(func() {
		if keepFiles(t) {
			t.Logf("files and logs of the program are kept under %s", dir)
		} else if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	r.dir, r.cluster = dir, harness.Start(t, opt)
	r.vtop = newClient(r, r.cluster.Bootstrap())
	return r
}

func keepFiles(t *testing.T) bool { return t.Failed() || os.Getenv("VTOP_KEEP") != "" }

// must ends the scenario if err is not nil. A missing runtime fails the short suite, because check-all relies on it.
func (r *run) must(err error) {
	r.t.Helper()
	if err == nil {
		return
	}
	r.row.reason = err.Error()
	if errors.Is(err, external.ErrNotInstalled) && !testing.Short() {
		r.t.Skipf("did not run: %v", err)
	}
	r.t.Fatal(err)
}

// found adds a finding to the page.
func (r *run) found(format string, args ...any) {
	r.row.findings = append(r.row.findings, fmt.Sprintf(format, args...))
}

// eventually polls until check returns nil. It polls slowly, because most checks read entire topics.
func (r *run) eventually(what string, check func() error) {
	r.t.Helper()
	began := time.Now()
	for limit := harness.NewLimit(waitLimit); ; time.Sleep(500 * time.Millisecond) {
		for name, p := range r.running {
			if !p.Runs() {
				r.must(fmt.Errorf("%s: %s exited", what, name))
			}
		}
		err := check()
		if err == nil {
			r.t.Logf("%s: ok after %.1f s", what, time.Since(began).Seconds())
			return
		}
		if limit.Over() {
			r.must(fmt.Errorf("%s: timed out: %w", what, err))
		}
	}
}

// flow is the input and the expected output of a program.
type flow struct {
	// write sends input number i without waiting for the program.
	write func(i int)
	// check returns nil if the output is the expected one for the first n inputs.
	check func(n int) error
}

// feed spreads the inputs over time, so that they form many batches and a fault finds some of them in flight.
func (f flow) feed(from, to int) {
	for i := from; i < to; i++ {
		f.write(i)
		if i%10 == 0 {
			time.Sleep(20 * time.Millisecond)
		}
	}
}

// throughFailover feeds the inputs and kills the leader of a range in the middle. The node stays down until the program
// has caught up, so a program cannot pass by waiting for it.
func (r *run) throughFailover(topic string, index int32, f flow) {
	r.t.Helper()
	f.feed(0, inputs/3)
	r.eventually("output before the kill", func() error { return f.check(inputs / 3) })
	leader := r.leader(topic, index)
	f.feed(inputs/3, inputs/2)
	leader.Kill()
	f.feed(inputs/2, inputs*2/3)
	r.eventually("output while "+leader.Name+" is down", func() error { return f.check(inputs * 2 / 3) })
	leader.Start()
	leader.WaitReady()
	f.feed(inputs*2/3, inputs)
	r.eventually("output after the node returned", func() error { return f.check(inputs) })
}

// leader returns the node that clients see as the leader of a range.
func (r *run) leader(topic string, index int32) (leader *harness.Node) {
	r.eventually(fmt.Sprintf("leader of %s/%d", topic, index), func() error {
		meta, err := r.vtop.admin.Metadata(r.t.Context(), topic)
		p, ok := meta.Topics[topic].Partitions[index]
		for _, b := range meta.Brokers {
			if ok && b.NodeID == p.Leader {
				leader = r.node(b)
				return nil
			}
		}
		return cmp.Or(err, errors.New("no leader"))
	})
	return leader
}

func (r *run) node(b kadm.BrokerDetail) *harness.Node {
	return r.cluster.Nodes[slices.Index(r.vtop.seeds, fmt.Sprintf("%s:%d", b.Host, b.Port))]
}
