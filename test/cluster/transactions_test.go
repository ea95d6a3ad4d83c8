//go:build cluster

package cluster

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/vtop-log/vtop/test/harness"
)

// What an operator does with transactions, with the real commands on three nodes.
func TestTransactions_Commands(t *testing.T) {
	d := daily{t: t, c: harness.Start(t, harness.Options{Nodes: 3, Flags: steady}), user: "ANONYMOUS"}
	d.run("commit and abort", daily.commitAndAbort)
	d.run("an open transaction", daily.openTransaction)
	d.run("empty offsets", daily.emptyOffsets)
	d.run("a drill", func(d daily) {
		d.want(0, `K7 .*\d+ transactions`, "", "drill leader-transfer --transactions --duration 3s --interval 500ms")
	})
	for _, n := range d.c.Nodes {
		if orphans, err := n.Metric("vtop_transactions_orphaned_total"); orphans != 0 || err != nil {
			t.Errorf("%s has aborted %v orphaned transactions: %v", n.Name, orphans, err)
		}
	}
}

// awaitValues waits until topic consume prints exactly these values. Records are readable shortly after their commit.
func (d daily) awaitValues(want, args string) {
	d.t.Helper()
	d.eventually(`\A`+strings.ReplaceAll(want, " ", `\n`)+`\n\z`, "topic consume -o raw "+args)
}

func (d daily) commitAndAbort() {
	d.topic("ledger", 1)
	d.want(0, "is committed", "a\nb\n", "topic produce ledger --transactional-id one")
	d.want(0, "is aborted", "x\n", "topic produce ledger --transactional-id one --abort")
	d.want(2, "(?s)is aborted.*line 2", "k=y\nno separator\n", "topic produce ledger --transactional-id one -K =")
	d.want(1, "--transaction-max-timeout", "z\n", "topic produce ledger --transactional-id one --transaction-timeout 2h")
	d.awaitValues("a b", "ledger")
	d.values("a b x y", "ledger --isolation-level read_uncommitted")
	d.values("b", "ledger --last 1")
	d.values("a b", "ledger --group readers")
	d.values("", "ledger --group readers")
	d.want(0, "one +CompleteAbort", "", "txn list --all")
	d.want(3, "no open transaction", "", "txn abort one")
}

// holdOpen starts a transaction with one record. It stays open until the input is closed.
func (d daily) holdOpen(id, value string) (background, io.Closer) {
	cmd := d.command("topic produce held --transaction-timeout 10m --transactional-id " + id)
	in, err := cmd.StdinPipe()
	d.ok(err)
	producer := d.start(cmd)
	_, err = io.WriteString(in, value+"\n")
	d.ok(err)
	d.eventually(value, "topic consume held -o raw --isolation-level read_uncommitted")
	return producer, in
}

func (d daily) openTransaction() {
	d.topic("held", 1)
	d.want(0, "", "before", "topic produce held")
	producer, input := d.holdOpen("slow", "open")
	d.want(0, "", "after", "topic produce held")
	d.want(0, `holds back the offsets from 1 on.*\nbefore\n\z`, "", "topic consume held -o raw")
	d.want(0, `before\n\z`, "", "topic consume held -o raw --last 1")
	d.want(0, `slow +Ongoing .* vtopctl +127.0.0.1`, "", "txn list --topic held")
	d.want(0, `(?s)connected.*ranges held/0`, "", "txn describe slow")
	if open, err := d.c.Nodes[2].Metric("vtop_transactions_open"); open != 1 || err != nil {
		d.t.Errorf("vtop_transactions_open is %v: %v", open, err)
	}
	d.want(3, "nothing was aborted", "", "txn abort slow --number 2")
	d.want(0, "aborted transaction 1 of slow", "", "txn abort slow --number 1")
	d.awaitValues("before after", "held")
	if log := d.c.Nodes[0].Log(); !strings.Contains(log, "TransactionalId:slow") {
		d.t.Errorf("the abort is not in the audit trail:\n%s", log)
	}
	d.ok(input.Close())
	if out := producer.ends(1); !strings.Contains(out, "an operator") {
		d.t.Errorf("the producer's output: %s", out)
	}

	producer, _ = d.holdOpen("interrupted", "dropped")
	d.ok(producer.cmd.Process.Signal(os.Interrupt))
	producer.ends(130)
	d.want(0, "CompleteAbort", "", "txn describe interrupted")

	producer, input = d.holdOpen("moved", "kept")
	leader, _ := d.c.Holder("held", 0)
	leader.Kill()
	d.ok(input.Close())
	producer.ends(0)
	leader.Start()
	d.c.WaitReady()
	d.awaitValues("before after kept", "held")
}

// Markers and aborted records are no loss. The log is a, marker, b, marker, two aborted records, marker.
func (d daily) emptyOffsets() {
	d.topic("paid", 1, "--config", "retention.ms=3h,segment.ms=1m")
	d.want(0, "is committed", "a\n", "topic produce paid --transactional-id payer")
	d.want(0, "is committed", "b\n", "topic produce paid --transactional-id payer")
	d.want(0, "is aborted", "x\ny\n", "topic produce paid --transactional-id payer --abort")
	for i, group := range []string{"finished", "behind"} {
		var offsets kadm.Offsets
		offsets.AddOffset("paid", 0, int64(3-2*i), -1)
		d.ok(kadm.NewClient(d.client()).CommitAllOffsets(d.context(), group, offsets))
	}
	lacks := func(text, pattern, args string) {
		d.t.Helper()
		d.eventually(pattern, args)
		if out := d.want(0, "", "", args); strings.Contains(out, text) {
			d.t.Errorf("%s counts empty offsets as a loss:\n%s", args, out)
		}
	}
	lacks("finished", "group behind will lose unread records of paid", "status --all")
	lacks("finished", "group behind has not read", "topic trim paid --before end --dry-run")
	lacks("finished", "deleted", "topic trim paid --before 2")
	lacks("never read", "total lag", "group describe behind")
	d.want(0, "", "", "topic alter paid --config retention.ms=1,segment.ms=1s --yes")
	lacks("never read", "total lag 0", "group describe finished")
	d.want(0, `(?s)never read: 1 record,.*paid/0 +2-6 +1 +retention`, "", "group describe behind")
	d.metric(`vtop_consumer_group_never_read_records_total{group="behind",topic="paid"}`, 1)
}
