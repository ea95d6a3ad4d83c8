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

// await waits until whyNot returns nil, or ends the test with its last error. An attempt counts for at most a tenth of
// the patience, because the process may have been at a breakpoint.
func (c *Cluster) await(t testing.TB, goal string, whyNot func() error) {
	t.Helper()
	for waited := time.Duration(0); ; {
		began := time.Now()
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
		waited += min(time.Since(began), patience/10)
	}
}

// live returns the processes of the nodes that are neither killed nor paused, if these are a majority.
func (c *Cluster) live() (live []*process, err error) {
	if err := whyNoMajority(c.nodes, errNoMajority); err != nil {
		return nil, err
	}
	for _, n := range c.nodes {
		if p := n.live(); p != nil {
			live = append(live, p)
		}
	}
	if len(live) == 0 {
		return nil, errors.New("the nodes have just stopped")
	}
	return live, nil
}

// whyNoMajority returns nil if most of the nodes are live. It returns lost as a permanent error, unless restarts that
// have begun will change that.
func whyNoMajority(nodes []*Node, lost error) error {
	live, expected := 0, 0
	for _, n := range nodes {
		starting := n.starting.Load() // before and after, so that neither end of a restart is missed
		if n.live() != nil {
			live++
		} else if starting || n.starting.Load() {
			expected++
		}
	}
	switch {
	case live > len(nodes)/2:
		return nil
	case live+expected > len(nodes)/2:
		return errors.New("a node is restarting")
	}
	return permanent{lost}
}

// whyUnsettled returns nil if the live nodes serve clients, know which nodes are live, and follow one of them in Raft.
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
		if err := p.whyUnsettled(c.nodes, raftLeader); err != nil {
			return fmt.Errorf("node %s is not ready: %w", p.Cluster.Self(), err)
		}
	}
	return nil
}

func (p *process) whyUnsettled(nodes []*Node, raftLeader vtop.NodeName) error {
	if p.hasFailed() {
		return permanent{errors.New("it has failed")} // the end of the test reports why
	}
	if err := p.Ready(); err != nil {
		return err
	}
	if leader, known := p.Cluster.RaftLeader(); !known || leader != raftLeader {
		return errors.New("it follows no running Raft leader")
	}
	for _, n := range nodes {
		name := n.settings.Name
		known, _ := p.Cluster.State().Node(name)
		switch other, alive := n.live(), p.Cluster.Alive(name); {
		case other == nil && alive:
			return fmt.Errorf("it takes node %s for alive", name)
		case other != nil && (!alive || known == nil || known.Incarnation != other.Cluster.Identity().Incarnation):
			return fmt.Errorf("it has not heard of node %s", name)
		}
	}
	return nil
}
