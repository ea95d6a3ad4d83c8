//go:build cluster

package ecosystem

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

var copier = program{
	name: "TransactionalMessageCopier", scenario: runCopier,
	done: "The program of Kafka's own system tests copies a range to its end, and aborts a third of its transactions. " +
		"It runs three times, with a kill of the leader, of the coordinator and of itself. Its transactions are too " +
		"short to aim at, so the test only checks that at least ten transactions follow each kill.",
	settings: []setting{
		{"--enable-random-aborts", "Aborted and committed transactions alternate."},
		{"--transaction-size=20", "A run lasts long enough for a kill. The default is 200."},
		{"--transaction-timeout=20000", "After a restart, the copier waits for stable offsets before it fences its " +
			"predecessor, and gives up after 60 s. That is also the default timeout."},
	},
}

func runCopier(r *run) {
	const perRun = 4000
	r.row.version = r.version(r.kafkaJars(), "kafka-tools")
	r.vtop.create(1, nil, "in", "out")
	nodes := r.nodes()
	f := &faults{r: r, topic: "out", flow: flow{
		write: writeLowerCase(r),
		check: func(n int) error {
			return r.vtop.holds("out", generate(n, func(i int) entry { return entry{word(i), lowerCase(i)} }))
		},
	}}
	var process *external.Process
	start := func() {
		process = r.java("copier", r.kafkaJars()+"/*", r.settings("org.apache.kafka.tools.TransactionalMessageCopier",
			"--broker-list="+r.vtop.bootstrap(), "--input-topic=in", "--input-partition=0", "--output-topic=out",
			"--consumer-group=copier", "--transactional-id=copier")...)
		delete(r.running, "copier") // it exits at the end of its input
	}
	// during runs the copier to its end, and calls kill after its first commit.
	during := func(kill func()) {
		before := f.fed
		f.more(perRun)
		r.must(r.vtop.producer.Flush(r.t.Context()))
		start()
		r.eventually("the first commit", func() error {
			if at, err := copied(r); err != nil || at <= before {
				return cmp.Or(err, errors.New("no commit"))
			}
			return nil
		})
		kill()
		killed := time.Now()
		r.eventually("the end of the copier", func() error {
			if process.Runs() {
				return errors.New("it still runs")
			}
			return nil
		})
		r.eventually("output", func() error { return cmp.Or(f.check(f.fed), r.vtop.committedAll("copier", "in")) })
		r.eventually("transactions after the kill", func() error { return commitsAfter(r, killed) })
	}
	var node *harness.Node
	during(func() { node = r.leader("out", 0); node.Kill() })
	node.Start()
	node.WaitReady()
	during(func() { node = nodes[r.coordinator("copier")]; node.Kill() })
	node.Start()
	node.WaitReady()
	during(func() { r.must(process.Stop(syscall.SIGKILL)); start() })
	f.report("records")
}

// copied returns the number of inputs that the copier has committed.
func copied(r *run) (int, error) {
	committed, err := r.vtop.admin.FetchOffsets(r.t.Context(), "copier")
	return int(committed["in"][0].At), err
}

// commitsAfter returns nil if a good part of the copier's work was done after a kill.
func commitsAfter(r *run, killed time.Time) error {
	const want = 10
	log, err := r.vtop.read("out")
	later := slices.DeleteFunc(log, func(rec *kgo.Record) bool { return !isCommit(rec) || rec.Timestamp.Before(killed) })
	if err == nil && len(later) < want {
		err = fmt.Errorf("got %d commits, want at least %d", len(later), want)
	}
	return err
}
