//go:build cluster

package console

import (
	"net/url"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// markup runs if any page fails to escape it, in an element or in an attribute.
const markup = `"'><img src=x onerror=window.injected=1><script>window.injected=2</script>`

func markupStaysText(b *browser, c *harness.Cluster) {
	t, escaped := b.t, url.QueryEscape(markup)
	ctl(t, c, "", "topic", "create", "guests", "--ranges", "1")
	writer := connect(t, c, kgo.ClientID(markup), kgo.TransactionalID(markup), kgo.TransactionTimeout(5*time.Minute))
	defer writer.Close()
	must(t, writer.BeginTransaction())
	must(t, writer.ProduceSync(t.Context(), &kgo.Record{Topic: "guests", Key: []byte("k" + markup),
		Value: []byte("v" + markup + "\u202e"), Headers: []kgo.RecordHeader{{Key: "h" + markup, Value: []byte(markup)}},
	}).FirstErr())
	reader := connect(t, c, kgo.ClientID("r"+markup), kgo.ConsumerGroup(markup), kgo.ConsumeTopics("guests"),
		kgo.InstanceID("i"+markup))
	defer reader.Close()
	must(t, reader.PollFetches(t.Context()).Err())
	ctl(t, c, "secret password\n", "user", "create", "<img>", "--password-stdin")
	ctl(t, c, "", "acl", "dry-run", "--yes")
	ctl(t, c, "", "acl", "add", "--allow-principal", "User:<img>", "--operation", "read", "--group", markup)

	for _, page := range [][]string{
		{"records", "/records?topic=guests&uncommitted=on&text=" + escaped, "k" + markup, "v" + markup + `\u202e`},
		{"record", "/record?topic=guests&range=0&offset=0&uncommitted=on", "v" + markup + `\u202e`, "h" + markup},
		{"held", "/records?topic=guests", "an open transaction holds back"},
		{"topic", "/topic?topic=guests", "r" + markup},
		{"clients", "/topic?topic=guests&q=absent", "Writers and readers Nothing matches"},
		{"groups", "/groups", markup},
		{"group", "/group?group=" + escaped, "Group " + markup, "r" + markup, "i" + markup},
		{"members", "/group?q=absent&group=" + escaped, "Members Nothing matches"},
		{"reset", "/change/reset?group=" + escaped + "&to=" + escaped, markup},
		{"transactions", "/transactions", markup},
		{"transaction", "/transaction?id=" + escaped, "producer is " + markup, "guests/0", "r" + markup},
		{"access", "/access", "Group:" + markup},
		{"users", "/users", "<img>"},
		{"check", "/check?type=Group&user=%3Cimg%3E&name=" + escaped, "Delete refused no ACL allows it",
			"Describe allowed Allow User:<img> from * to Read Group:" + markup},
		{"search", "/topics?q=" + escaped, "Nothing matches “" + markup},
		{"problem", "/records?topic=guests&from=" + escaped, "<script>"},
	} {
		b.open(page[1])
		b.inspect("markup-"+page[0], page[2:]...)
	}
	must(t, writer.EndTransaction(t.Context(), kgo.TryAbort))
	b.open("/records?topic=guests&uncommitted=on")
	b.see("0 transaction")
	b.click("0")
	b.inspect("record-aborted", "its transaction is aborted")
	b.click("Send again")
	b.see("They will get the copy", "Type guests to confirm")
}
