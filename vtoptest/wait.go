package vtoptest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
)

const (
	// patience only ends a test that hangs.
	patience  = time.Minute
	pollEvery = 5 * time.Millisecond
)

var errNoMajority = errors.New("a majority of the nodes must run")

// permanent marks an error that no wait can end.
type permanent struct{ error }

func (p permanent) Unwrap() error { return p.error }

// await waits until whyNot returns nil, or ends the test with its last error. It counts its pauses instead of reading
// the clock, so that time at a breakpoint does not count.
func (c *Cluster) await(t testing.TB, goal string, whyNot func() error) {
	t.Helper()
	for waited := time.Duration(0); ; waited += pollEvery {
		err := whyNot()
		switch _, final := errors.AsType[permanent](err); {
		case err == nil:
			return
		case final:
			t.Fatalf("vtoptest: %s: %v%s", goal, err, c.describe())
		case waited >= patience:
			t.Fatalf("vtoptest: %s: gave up after %s: %v%s%s", goal, patience, err, c.describe(), c.log.recent())
		}
		time.Sleep(pollEvery)
	}
}

// live returns the processes of the nodes that are neither killed nor paused, if these are a majority.
func (c *Cluster) live() (live []*process, err error) {
	for _, n := range c.nodes {
		if p := n.live(); p != nil {
			live = append(live, p)
		}
	}
	if len(live) <= len(c.nodes)/2 {
		return nil, permanent{errNoMajority}
	}
	return live, nil
}

// whyUnsettled returns nil if the live nodes serve clients, know each other, and follow one of them in Raft.
func (c *Cluster) whyUnsettled() error {
	live, err := c.live()
	if err != nil {
		return err
	}
	var raftLeader vtop.NodeName
	for _, p := range live {
		if p.Cluster.Meta().IsLeader() {
			raftLeader = p.Cluster.Self()
		}
	}
	for _, p := range live {
		if err := p.whyUnsettled(live, raftLeader); err != nil {
			return fmt.Errorf("node %s is not ready: %w", p.Cluster.Self(), err)
		}
	}
	return nil
}

func (p *process) whyUnsettled(live []*process, raftLeader vtop.NodeName) error {
	if p.hasFailed() {
		return permanent{errors.New("it has failed")} // the end of the test reports why
	}
	if err := p.Ready(); err != nil {
		return err
	}
	if leader, known := p.Cluster.RaftLeader(); !known || leader != raftLeader {
		return errors.New("it follows no running Raft leader")
	}
	for _, other := range live {
		self := other.Cluster.Identity()
		known, _ := p.Cluster.State().Node(self.Name)
		if known == nil || known.Incarnation != self.Incarnation || !p.Cluster.Alive(self.Name) {
			return fmt.Errorf("it has not heard of node %s", self.Name)
		}
	}
	return nil
}
