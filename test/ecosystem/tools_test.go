//go:build cluster

package ecosystem

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

var transactionsTool = program{
	name: "kafka-transactions", scenario: runTransactionsTool,
	done: "Three producers have a transaction open in all ranges of a topic. `list`, `describe`, `describe-producers` " +
		"and `find-hanging` inspect them, also on followers. The leader of a range is killed, and `abort` ends one " +
		"transaction. The coordinator of another is killed, and `forceTerminateTransaction` ends it. The third commits.",
}

// openProducer has written one record to each range of the topic "orders" in a transaction.
type openProducer struct {
	*kgo.Client
	id      string
	records []*kgo.Record // by range
}

func openTransaction(r *run, id string) openProducer {
	cl, err := kgo.NewClient(append(harness.ClientOptions(r.vtop.seeds), kgo.TransactionalID(id),
		kgo.TransactionTimeout(time.Hour), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	r.must(err)
	r.t.Cleanup(cl.Close)
	p := openProducer{Client: cl, id: id}
	for index := range int32(ranges) {
		rec := record("orders", fmt.Sprint(index), id)
		rec.Partition = index
		p.records = append(p.records, rec)
	}
	r.must(cl.BeginTransaction())
	r.must(cl.ProduceSync(r.t.Context(), p.records...).FirstErr())
	return p
}

// cells are the columns of one line of a table, by their headers.
type cells map[string]string

// kafkaTransactions runs the tool and returns the table that it prints.
func kafkaTransactions(r *run, args ...string) (table []cells) {
	r.t.Helper()
	cmd := external.Java(r.kafkaJars()+"/*", append([]string{"org.apache.kafka.tools.TransactionsCommand",
		"--bootstrap-server", r.vtop.bootstrap()}, args...)...)
	var log bytes.Buffer
	cmd.Stderr = &log
	out, err := cmd.Output()
	if err != nil {
		r.must(fmt.Errorf("kafka-transactions %s: %w: %s%s", args, err, out, log.Bytes()[max(0, log.Len()-1500):]))
	}
	r.t.Logf("kafka-transactions %s\n%s", args, out)
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	headers := strings.Fields(lines[0])
	for _, line := range lines[1:] {
		row := cells{}
		for i, cell := range strings.Fields(line) {
			row[headers[min(i, len(headers)-1)]] = cell
		}
		table = append(table, row)
	}
	return table
}

// prints fails unless the tool prints exactly these lines, in any order. Only the given columns are compared.
func prints(r *run, want []cells, args ...string) {
	r.t.Helper()
	got := kafkaTransactions(r, args...)
	missing := func(line cells) bool { return !slices.ContainsFunc(got, line.in) }
	if len(got) != len(want) || slices.ContainsFunc(want, missing) {
		r.must(fmt.Errorf("kafka-transactions %s: got %v, want %v", args, got, want))
	}
}

// in compares cells as sets of words that are separated by commas.
func (c cells) in(line cells) bool {
	set := func(cell string) []string { return slices.Sorted(strings.SplitSeq(cell, ",")) }
	for header, cell := range c {
		if !slices.Equal(set(cell), set(line[header])) {
			return false
		}
	}
	return true
}

func (p openProducer) listed(state string) cells {
	return cells{"TransactionalId": p.id, "ProducerId": fmt.Sprint(p.records[0].ProducerID), "TransactionState": state}
}

// inFirstRange is the line of describe-producers.
func (p openProducer) inFirstRange() cells {
	first := p.records[0]
	return cells{"ProducerId": fmt.Sprint(first.ProducerID), "ProducerEpoch": fmt.Sprint(first.ProducerEpoch),
		"LastSequence": "0", "CurrentTransactionStartOffset": fmt.Sprint(first.Offset)}
}

// coordinator returns the id of the node that coordinates a transactional id.
func (r *run) coordinator(id string) (node int32) {
	r.eventually("coordinator of "+id, func() error {
		found := r.vtop.admin.FindTxnCoordinators(r.t.Context(), id)[id]
		node = found.NodeID
		return found.Err
	})
	return node
}

func runTransactionsTool(r *run) {
	r.row.version = r.version(r.kafkaJars(), "kafka-tools")
	r.vtop.create(ranges, nil, "orders")
	r.must(r.vtop.admin.FindGroupCoordinators(r.t.Context(), "any")["any"].Err) // adds __consumer_offsets to the topics
	aborted, terminated := openTransaction(r, "aborted"), openTransaction(r, "terminated")
	kept := openTransaction(r, "kept")
	nodes := r.nodes()

	prints(r, []cells{aborted.listed("Ongoing"), terminated.listed("Ongoing"), kept.listed("Ongoing")}, "list")
	described := kept.listed("Ongoing")
	described["TransactionTimeoutMs"], described["TopicPartitions"] = "3600000", "orders-0,orders-1,orders-2"
	prints(r, []cells{described}, "describe", "--transactional-id", kept.id)
	producers := []cells{aborted.inFirstRange(), terminated.inFirstRange(), kept.inFirstRange()}
	leader := r.leader("orders", 0)
	for id, node := range nodes {
		// With a timeout of 0, the tool compares every open transaction of a range with the view of its coordinator.
		prints(r, nil, "find-hanging", "--broker-id", fmt.Sprint(id), "--max-transaction-timeout", "0")
		if node != leader {
			prints(r, producers, "describe-producers", "--topic", "orders", "--partition", "0", "--broker-id", fmt.Sprint(id))
		}
	}

	leader.Kill()
	prints(r, producers, "describe-producers", "--topic", "orders", "--partition", "0")
	prints(r, nil, "abort", "--topic", "orders", "--partition", "0", "--start-offset",
		strconv.FormatInt(aborted.records[0].Offset, 10))
	leader.Start()
	leader.WaitReady()

	coordinator := nodes[r.coordinator(terminated.id)]
	coordinator.Kill()
	prints(r, nil, "forceTerminateTransaction", "--transactionalId", terminated.id)
	prints(r, nil, "find-hanging", "--topic", "orders", "--max-transaction-timeout", "0")
	prints(r, []cells{kept.listed("Ongoing")}, "describe", "--transactional-id", kept.id)
	// The idle producers still know the dead node, and franz-go can return its refused connection as a commit's result.
	coordinator.Start()
	coordinator.WaitReady()
	for _, p := range []openProducer{aborted, terminated} {
		err := p.EndTransaction(r.t.Context(), kgo.TryCommit)
		if !errors.Is(err, kerr.ProducerFenced) {
			r.must(fmt.Errorf("commit of %s: got %v, want PRODUCER_FENCED", p.id, err))
		}
	}
	r.must(kept.EndTransaction(r.t.Context(), kgo.TryCommit))
	r.eventually("committed records", func() error { return r.vtop.holds("orders", entries(kept.records)) })
	r.found("the tables were as expected, and nothing was hanging")
	r.found("both ended producers were fenced, and only the records of the third were readable")
}
