//go:build cluster

package console

import (
	"cmp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// The page follows an import by itself. The name of the group must stay text.
func TestConsole_Import(t *testing.T) {
	browserPath(t)
	from, c := harness.Start(t, harness.Options{Nodes: 1}), harness.Start(t, harness.Options{Nodes: 1})
	ctl(t, from, "first\n", "topic", "produce", "orders", "--create")
	client, err := kgo.NewClient(kgo.SeedBrokers(from.Bootstrap()...), kgo.TransactionalID("open"),
		kgo.TransactionTimeout(5*time.Minute), kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("<b>billing</b>"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	err = cmp.Or(client.BeginTransaction(), client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	if err != nil {
		t.Fatal(err)
	}
	b := newBrowser(t, start(t, c.Nodes[0].CtlCommand("console", "--listen", "127.0.0.1:0")))
	b.open("/imports")
	b.see("No import is running")
	ctl(t, c, "", "import", "start", "old", "--topics", "orders", "--from", from.Bootstrap()[0])
	b.inspect("imports", "Lag in offsets 1", "orders: a transaction is open", "group <b>billing</b>: it has members")
	if err := client.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	client.LeaveGroup()
	b.see("Nothing was found")
	ctl(t, c, "", "import", "finish", "old")
	ctl(t, from, "late\n", "topic", "produce", "orders")
	b.inspect("imports-finished", "The import has finished", "1 offset that the copy lacks")
}
