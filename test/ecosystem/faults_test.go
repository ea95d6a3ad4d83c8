//go:build cluster

package ecosystem

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

const (
	// inputsPerStep is the number of records that precede the first fault, and that follow each fault.
	inputsPerStep = 500
	// maxAttempts limits how often a fault is repeated because it missed its transaction.
	maxAttempts = 8
)

// faults kills nodes and a program while the program has a transaction open. The program runs on while a node is
// killed, so the transaction may end just before. The time of its marker shows that, and the kill is then repeated.
type faults struct {
	r *run
	flow
	topic string // an output of the program that is not compacted
	group string // the group whose offsets the transactions commit, if any
	fed   int    // the number of inputs so far
	// perStep replaces inputsPerStep for a slow program.
	perStep int
}

// transaction is an open transaction, seen in one range.
type transaction struct {
	kadm.DescribedProducer
	coordinator int32
}

// ending is the marker of a transaction.
type ending struct {
	at        time.Time
	committed bool
}

// more feeds the next n inputs.
func (f *faults) more(n int) {
	f.feed(f.fed, f.fed+n)
	f.fed += n
}

// step feeds more inputs, and waits until the output is complete.
func (f *faults) step(when string) {
	f.more(cmp.Or(f.perStep, inputsPerStep))
	f.r.eventually("output "+when, func() error { return f.check(f.fed) })
}

// killNodes kills the leader of a range that an open transaction has written to, then the coordinator of an open
// transaction, and then that of the group. Each node stays down until the program has caught up.
func (f *faults) killNodes() {
	f.step("before the first kill")
	nodes := f.r.nodes()
	f.killNode("leader", func(t transaction) *harness.Node { return nodes[t.Leader] })
	f.killNode("coordinator", func(t transaction) *harness.Node { return nodes[t.coordinator] })
	if f.group != "" {
		f.killNode("group coordinator", func(transaction) *harness.Node {
			found := f.r.vtop.admin.FindGroupCoordinators(f.r.t.Context(), f.group)[f.group]
			f.r.must(found.Err)
			return nodes[found.NodeID]
		})
	}
}

func (f *faults) killNode(role string, of func(transaction) *harness.Node) {
	f.untilHit("the "+role, func() bool {
		t := f.waitOpen()
		node := of(t)
		node.Kill()
		killed := time.Now()
		f.step(fmt.Sprintf("while the %s %s is down", role, node.Name))
		node.Start()
		node.WaitReady()
		return f.waitEnding(t).at.After(killed)
	})
}

// crash says how to kill a program and what must follow.
type crash struct {
	// prepare returns the name of the process to kill.
	prepare func() string
	// restart replaces the process.
	restart func()
	// commits is true if the next process must commit the open transaction. Otherwise it must be aborted.
	commits bool
}

// named is the prepare function of a program with one process.
func named(name string) func() string { return func() string { return name } }

func (f *faults) killProgram(c crash) {
	f.untilHit("the program", func() bool {
		name := c.prepare()
		t := f.freeze(f.r.running[name])
		f.r.stop(name, syscall.SIGKILL)
		killed := time.Now()
		c.restart()
		f.step("after the program was killed")
		end := f.waitEnding(t)
		f.r.t.Logf("the transaction ended %s after the kill, committed: %t", end.at.Sub(killed), end.committed)
		return end.at.After(killed) && end.committed == c.commits
	})
}

// freeze stops a program in a transaction. That makes a miss unlikely, which would cost a start of the program.
func (f *faults) freeze(p *external.Process) (t transaction) {
	f.r.eventually("a stop within a transaction", func() error {
		t = f.waitOpen()
		p.Signal(syscall.SIGSTOP)
		time.Sleep(300 * time.Millisecond) // for a commit that is on its way
		err := f.stillOpen(t)
		if err != nil {
			p.Signal(syscall.SIGCONT)
		}
		return err
	})
	return t
}

func (f *faults) untilHit(victim string, attempt func() (hit bool)) {
	for range maxAttempts {
		if attempt() {
			return
		}
		f.r.t.Logf("the kill of %s missed its transaction", victim)
	}
	f.r.must(fmt.Errorf("%d kills of %s missed their transactions", maxAttempts, victim))
}

// waitOpen feeds inputs until it sees a transaction that stays open for a moment.
func (f *faults) waitOpen() (t transaction) {
	f.r.eventually("an open transaction", func() (err error) {
		f.more(50)
		if t, err = f.r.vtop.oldestOpen(f.topic); err != nil {
			return err
		}
		f.more(20)
		time.Sleep(100 * time.Millisecond)
		return f.stillOpen(t)
	})
	return t
}

func (f *faults) stillOpen(t transaction) error {
	now, err := f.r.vtop.oldestOpen(f.topic)
	if err == nil && (now.Partition != t.Partition || now.CurrentTxnStartOffset != t.CurrentTxnStartOffset) {
		err = errors.New("the transaction has ended")
	}
	return err
}

// oldestOpen returns the transaction that holds readers back in the first range that has one.
func (c *client) oldestOpen(topic string) (transaction, error) {
	described, err := c.admin.DescribeProducers(c.r.t.Context(), kadm.TopicsSet{topic: nil})
	open := slices.DeleteFunc(described.SortedProducers(), func(p kadm.DescribedProducer) bool {
		return p.CurrentTxnStartOffset < 0
	})
	if err != nil || len(open) == 0 {
		return transaction{}, cmp.Or(err, fmt.Errorf("%s has no open transaction", topic))
	}
	oldest := slices.MinFunc(open, func(a, b kadm.DescribedProducer) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.CurrentTxnStartOffset, b.CurrentTxnStartOffset))
	})
	listed, err := c.admin.ListTransactions(c.r.t.Context(), []int64{oldest.ProducerID}, nil)
	if err != nil || len(listed) != 1 {
		return transaction{}, cmp.Or(err, fmt.Errorf("got %d ids of producer %d, want 1", len(listed), oldest.ProducerID))
	}
	return transaction{oldest, listed.Sorted()[0].Coordinator}, nil
}

func (f *faults) waitEnding(t transaction) (end ending) {
	f.r.eventually("the end of the transaction", func() error {
		log, err := f.r.vtop.read(f.topic)
		i := slices.IndexFunc(log, func(rec *kgo.Record) bool {
			return isMarker(rec) && rec.Partition == t.Partition && rec.ProducerID == t.ProducerID &&
				rec.Offset > t.CurrentTxnStartOffset
		})
		if i < 0 {
			return cmp.Or(err, fmt.Errorf("no marker for %+v", t))
		}
		end = ending{log[i].Timestamp, isCommit(log[i])}
		return nil
	})
	return end
}

// finish waits until the program has nothing left to do, so that no late commit can repeat a record. It compares the
// output once more, and returns the number of aborted records in it.
func (f *faults) finish() (aborted int) {
	f.r.eventually("the end of all transactions", func() error {
		open, err := f.r.vtop.admin.ListTransactions(f.r.t.Context(), nil, []string{"Ongoing"})
		if err != nil || len(open) > 0 {
			return cmp.Or(err, fmt.Errorf("still open: %v", open.TransactionalIDs()))
		}
		all, errAll := f.r.vtop.read(f.topic)
		committed, errCommitted := f.r.vtop.readCommitted(f.topic)
		aborted = len(slices.DeleteFunc(all, isMarker)) - len(committed)
		return cmp.Or(errAll, errCommitted, f.check(f.fed))
	})
	if aborted <= 0 {
		f.r.must(fmt.Errorf("read_uncommitted finds %d aborted records in %s, want some", aborted, f.topic))
	}
	return aborted
}

// report is finish for a program with one output record for each input.
func (f *faults) report(outputs string) {
	aborted := f.finish()
	f.r.found("%d %s as expected, none repeated; %d aborted records hidden", f.fed, outputs, aborted)
}

// nodes returns the nodes by their Kafka ids.
func (r *run) nodes() map[int32]*harness.Node {
	nodes := map[int32]*harness.Node{}
	r.eventually("all nodes", func() error {
		meta, err := r.vtop.admin.Metadata(r.t.Context())
		for _, b := range meta.Brokers {
			nodes[b.NodeID] = r.node(b)
		}
		if len(nodes) < len(r.cluster.Nodes) {
			return cmp.Or(err, fmt.Errorf("got %d nodes, want %d", len(nodes), len(r.cluster.Nodes)))
		}
		return nil
	})
	return nodes
}
