//go:build cluster

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// These faults give a node a disk with outdated data: emptied while a majority is down, copied, or rolled back.

// late is a topic that is created while one node is away.
const late = "late"

// quartet assigns the four nodes their roles in wipingBehind.
type quartet struct {
	behind *harness.Node // misses the commits of the others
	wiped  *harness.Node // has the commits, then loses its disk
	last   *harness.Node // has the commits, and is down while behind and wiped run
	spare  *harness.Node // has no vote in Raft, and is down as well
}

// wipingBehind creates a topic and writes records while one node is away. Then only that node and an emptied node
// run. By name they are two of three Raft voters, but neither knows the topic, so they must not elect a leader.
func wipingBehind(what string, wipe func(*injection, *harness.Node, string) error) func(*injection) error {
	return func(b *injection) error {
		defer b.claimAll()()
		q, err := b.quartet()
		if err != nil {
			return err
		}
		if err := b.pauseHealing(); err != nil {
			return err
		}
		back := b.sendAway(q.behind)
		b.inject("%s away, topic %s created, %s of %s emptied, %s down", q.behind.Name, late, what, q.wiped.Name, q.last.Name)
		acks, err := b.commitWithout(q.behind)
		q.spare.Kill()
		q.wiped.Kill()
		err = errors.Join(err, wipe(b, q.wiped, ""))
		q.wiped.Start()
		b.hold(0, 2*time.Second)
		q.last.Kill()
		back()
		err = errors.Join(err, b.nobodyLeads(q.behind, q.wiped))
		q.last.Start()
		q.spare.Start()
		err = errors.Join(err, b.resumeHealing())
		for _, n := range b.w.c.Nodes {
			if err == nil { // otherwise each node would use up the time limit
				err = b.ready(n)
			}
		}
		if err != nil {
			return err
		}
		return errors.Join(b.verifyTopic(late, acks, 0), b.deleteTopic(context.Background(), late))
	}
}

// quartet chooses the roles. behind is a leaseholder, so that the other nodes have to move a lease.
func (b *injection) quartet() (q quartet, err error) {
	err = harness.Within(waitLimit, func() error {
		lines, err := b.w.c.NodeLines()
		if err != nil {
			return err
		}
		l, err := b.w.lease(exact, b.rng.Int32N(exactRanges))
		if err != nil {
			return err
		}
		q = quartet{}
		var others []*harness.Node
		for _, line := range lines {
			votes, n := line.RaftRole == "voter" || line.RaftRole == "leader", b.w.c.Node(line.Name)
			switch {
			case !votes:
				q.spare = n
			case line.Name == l.Holder:
				q.behind = n
			default:
				others = append(others, n)
			}
		}
		if q.spare == nil || q.behind == nil || len(others) != 2 {
			return fmt.Errorf("want three Raft voters, one of them the holder %s, and one other node: %+v", l.Holder, lines)
		}
		i := b.rng.IntN(2)
		q.wiped, q.last = others[i], others[1-i]
		return nil
	})
	return q, err
}

// sendAway kills a node or cuts it off from the others.
func (b *injection) sendAway(n *harness.Node) (back func()) {
	if b.w.net == nil || b.heads() {
		n.Kill()
		return n.Start
	}
	b.w.net.Isolate(n.Index)
	return func() { b.w.net.Rejoin(n.Index) }
}

// commitWithout creates a topic and waits until records of every range are acknowledged.
func (b *injection) commitWithout(away *harness.Node) (acks []harness.Ack, err error) {
	ctx, cancel := harness.WithLimit(context.Background(), 2*waitLimit)
	defer cancel()
	if err := b.createTopic(ctx, late); err != nil {
		return nil, err
	}
	// A node that is cut off from the others still answers clients, and does not know the topic.
	client, err := kgo.NewClient(append(harness.ClientOptions(b.w.c.Bootstrap()), kgo.DefaultProduceTopic(late),
		kgo.UnknownTopicRetries(-1))...)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	if acks, err = produce(ctx, client, 1, 50); err != nil {
		return nil, err
	}
	if err := b.w.load.more(20, waitLimit); err != nil {
		return nil, fmt.Errorf("without %s: %w", away.Name, err)
	}
	return acks, nil
}

// nobodyLeads checks that nodes that lack committed metadata elect no leader. It allows for nodes that have just
// started: a node needs up to five seconds to start Raft, and two more to win an election.
func (b *injection) nobodyLeads(nodes ...*harness.Node) error {
	for until := time.Now().Add(12 * time.Second); time.Now().Before(until); time.Sleep(100 * time.Millisecond) {
		for _, n := range nodes {
			if leads, err := n.Metric("vtop_raft_leader"); err == nil && leads == 1 {
				return fmt.Errorf("%s is the Raft leader although it lacks committed entries", n.Name)
			}
		}
	}
	return nil
}

// copyRunning starts a copy of a running node's disk at another address. The cluster must refuse the copy and keep
// the original.
func copyRunning(b *injection) error {
	n, release, err := b.claim(anyNode)
	if err != nil {
		return err
	}
	defer release()
	copied := n.Dir + "-copied"
	defer os.RemoveAll(copied)
	if err := copyDisk(n.Dir, copied); err != nil {
		return err
	}
	pid, twin := n.PID(), n.Twin(copied)
	b.inject("a copy of the disk of %s, which runs, started at %s", n.Name, twin.Peer)
	twin.Start()
	err = harness.Within(waitLimit, func() error { return b.reportsCopy(n, twin) })
	b.hold(0, 5*time.Second)
	twin.Kill()
	if err == nil && n.PID() != pid {
		err = fmt.Errorf("%s exited, but only its copy should have been refused", n.Name)
	}
	return errors.Join(err, b.ready(n))
}

// reportsCopy returns nil if every node's status names the address of the node and that of its copy.
func (b *injection) reportsCopy(n, twin *harness.Node) error {
	for _, asked := range b.w.c.Nodes {
		s, err := asked.Status()
		if err != nil {
			return err
		}
		named := false
		for _, p := range s.Problems {
			named = named || p.Kind == "copied_disk" && p.Subject == n.Name &&
				strings.Contains(p.Message, n.Peer) && strings.Contains(p.Message, twin.Peer)
		}
		if !named {
			return fmt.Errorf("status of %s does not name the copy of %s at %s: %+v", asked.Name, n.Name, twin.Peer, s.Problems)
		}
	}
	return nil
}

// rollbackRunning rolls a follower's disk back to a copy taken while it ran, like a virtual machine snapshot. The
// other nodes know that it has acknowledged more since then, so its replicas must be rebuilt.
func rollbackRunning(b *injection) error {
	n, release, err := b.claim(follower)
	if err != nil {
		return err
	}
	defer release()
	saved := n.Dir + "-saved"
	defer os.RemoveAll(saved)
	n.Pause()
	err = copyDisk(n.Dir, saved)
	n.Resume()
	if err != nil {
		return err
	}
	if err := errors.Join(b.ready(n), b.w.load.more(20, waitLimit)); err != nil {
		return err
	}
	b.hold(3*time.Second, 6*time.Second) // leaders report their followers' progress once per second
	old, err := b.replicasOn(n)
	if err != nil {
		return err
	}
	b.inject("disk of %s set back to a copy that was taken while it ran", n.Name)
	n.Kill()
	if err := errors.Join(os.RemoveAll(n.Dir), os.Rename(saved, n.Dir)); err != nil {
		return err
	}
	// Sync, or a power cut in a later round would empty the copied files.
	if out, err := exec.Command("sync", "-f", n.Dir).CombinedOutput(); err != nil {
		return fmt.Errorf("sync -f %s: %w: %s", n.Dir, err, out)
	}
	if err := b.start(n); err != nil {
		return err
	}
	return b.rebuilt(n, old)
}

// copyDisk copies a data directory. Like any copy of a running node, it skips files that are deleted meanwhile.
func copyDisk(from, to string) error {
	out, err := exec.Command("cp", "-a", from, to).CombinedOutput()
	if _, identity := os.Stat(filepath.Join(to, "store", "identity")); identity != nil {
		return fmt.Errorf("cp -a %s %s: %w: %s", from, to, errors.Join(err, identity), out)
	}
	return nil
}
