//go:build cluster

package console

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/transporttest"
	"github.com/vtop-log/vtop/wait"
)

// markup runs if any page fails to escape it, in an element or in an attribute.
const markup = `"'><img src=x onerror=window.injected=1><script>window.injected=2</script>`

// One cluster goes from empty to busy to broken, because starting nodes takes most of the time.
func TestConsole_DailyWork(t *testing.T) {
	browserPath(t)
	c := harness.Start(t, harness.Options{Nodes: 3})
	b := newBrowser(t, start(t, c.Nodes[0].CtlCommand("console", "--listen", "127.0.0.1:0")))
	step := func(name string, run func(*browser, *harness.Cluster)) {
		t.Run(name, func(step *testing.T) {
			b.t, c.T = step, step
			defer func() { b.t, c.T = t, t }()
			run(b, c)
		})
	}
	step("emptyPages", emptyPages)
	step("createTopic", createTopic)
	step("findRecords", findRecords)
	step("tail", tail)
	step("writeRecords", writeRecords)
	step("largeRecord", largeRecord)
	step("resetGroup", resetGroup)
	step("busyPages", busyPages)
	step("stuckRebalance", stuckRebalance)
	step("slowRepair", slowRepair)
	step("markupStaysText", markupStaysText)
	step("alterAndDelete", alterAndDelete)
	step("dryRunsRefuse", dryRunsRefuse)
	step("commandsDoTheSame", commandsDoTheSame)
	ctl(t, c, "", "topic", "create", "fragile", "--ranges", "9", "--replicas", "1")
	ctl(t, c, "first\n", "topic", "produce", "fragile")
	ctl(t, c, "", "topic", "consume", "fragile", "--group", "cautious")
	ctl(t, c, "", "group", "offsets", "reset", "cautious", "fragile", "--to", "latest")
	step("killLeader", killLeader)
	step("rangeWithoutLeader", rangeWithoutLeader)
	step("loseMajority", loseMajority)
}

func emptyPages(b *browser, _ *harness.Cluster) {
	b.inspect("empty-overview", "3 of 3", "n3 up")
	for path, text := range map[string]string{"topics": "no topics", "groups": "No consumer group", "leases": "no topics",
		"repairs": "No replica has needed", "transactions": "No transaction is open", "access": "no ACLs",
		"users": "No user", "check": "Resource", "audit": "--audit-topic", "drills": "leader-kill"} {
		b.open("/" + path)
		b.inspect("empty-"+path, text)
	}
	b.open("/topic?topic=absent")
	b.inspect("not-found", "Not found", "absent")
	b.takeFault("404") // this also shows that the test receives the browser's log
}

func createTopic(b *browser, c *harness.Cluster) {
	b.open("/topics")
	b.click("Create a topic")
	b.until(`document.activeElement.name == "topic"`)
	b.fill("topic", "orders", "ranges", "3", "config", "retention.mss=1")
	b.click("Show a dry run")
	b.inspect("create-invalid", `unknown key "retention.mss"`)
	b.fill("config", "retention.ms=1d\nmax.message.bytes=20000000")
	b.click("Show a dry run")
	b.inspect("create", "retention.ms 604800000 (default) 86400000", "vtopctl topic create orders --ranges 3 --config")
	if list := ctl(b.t, c, "", "topic", "list"); strings.Contains(list, "orders") {
		b.t.Fatalf("the dry run created the topic:\n%s", list)
	}
	b.apply()
	b.see("orders/2", "serving")
	b.click("Settings")
	b.inspect("settings", "retention.ms 86400000 604800000")
	b.click("Records")
	b.inspect("empty-records", "no records")
}

func findRecords(b *browser, c *harness.Cluster) {
	var lines strings.Builder
	for i := range 3000 {
		fmt.Fprintf(&lines, `{"key":"order-%d","value":{"customer":"c%d","total":%d},"headers":[{"key":"shop","value":"s%d"}]}`+
			"\n", i, i%50, i*7, i%1000)
	}
	ctl(b.t, c, lines.String(), "topic", "produce", "orders", "--format", "json")
	b.open("/records?topic=orders")
	b.inspect("records", "the newest 100 records", "order-2999")
	b.do(chromedp.SendKeys("[name=key]", "order-1234\r"))
	b.inspect("search", "1 record ", `order-1234 {"customer":"c34","total":8638}`)
	b.do(chromedp.SendKeys("tbody a", "\r"))
	b.inspect("record", "JSON", `"total": 8638`, "shop s234")

	b.open("/records?topic=orders&header=shop%3Ds7")
	b.see("3 records", "order-2007")
	b.open("/records?topic=orders&text=ORDER-1234&anycase=on")
	b.see("1 record ", "order-1234")
	b.open("/records?topic=orders&text=nowhere")
	b.see("no match in 3,000 records")
	b.open("/records?topic=orders&range=1&from=20")
	b.click("Later records")
	b.until(`document.querySelector("tbody a")?.textContent == "120"`)
	b.open("/records?topic=orders&from=yesterdayish")
	b.see("want start, end, an offset or a time")

	b.open("/records?topic=orders&range=0&text=c1")
	want := ctl(b.t, c, "", "topic", "consume", "orders/0", "--grep", "c1", "-o", "json")
	if got := b.value(`(await fetch(document.querySelector("[href*=download]"))).text()`); got != want ||
		strings.Count(got, "\n") <= 100 {
		b.t.Errorf("the download has %d bytes, and vtopctl prints %d", len(got), len(want))
	}
}

func tail(b *browser, c *harness.Cluster) {
	b.open("/records?topic=orders&text=late")
	b.click("Follow")
	b.see("following")
	ctl(b.t, c, "late-1\nother\nlate-2\n", "topic", "produce", "orders")
	b.inspect("tail", "late-1", "following: 2 records")
	b.until(`document.querySelector("tbody tr").innerText.includes("late-2")`)
	ctl(b.t, c, "", "topic", "create", "burst", "--ranges", "1")
	b.open("/records?topic=burst&follow=on")
	b.see("following")
	ctl(b.t, c, strings.Repeat("x\n", 300), "topic", "produce", "burst")
	b.until(`document.querySelectorAll("tbody tr").length == 300`)
	b.do(chromedp.Click("#stop"))
	b.see("(stopped)")
	// These locks stand for four other tabs that follow a topic.
	b.value(`window.held = [0, 1, 2, 3].map(i => navigator.locks.request("stream " + i, () => new Promise(() => {})))`)
	b.until(`navigator.locks.query().then(locks => locks.held.length == 4)`)
	b.value(`search()`)
	b.see("This browser already runs 4 searches")
	ctl(b.t, c, "", "topic", "delete", "burst", "--yes")
}

func writeRecords(b *browser, c *harness.Cluster) {
	const value = "two\nlines\u00a0<b>"
	b.open("/records?topic=orders")
	b.click("Write a record")
	b.fill("key", "manual", "value", value, "headers", "no value")
	b.click("Show a dry run")
	b.see("want NAME=VALUE")
	b.fill("headers", "source=console") // the other fields must have kept their values
	b.click("Show a dry run")
	b.apply()
	b.see("source console")
	b.value(`setTimeout(() => history.back())`)
	b.see("Show a dry run") // not the browser's page for a POST that it can't repeat
	b.value(`setTimeout(() => history.forward())`)
	b.click("Send again")
	b.inspect("resend", "| vtopctl topic produce orders/")
	b.apply()
	if got := ctl(b.t, c, "", "topic", "consume", "orders", "-k", "manual", "-H", "source=console", "-o", "raw"); got !=
		value+"\n"+value+"\n" {
		b.t.Errorf("got the values %q, want %q twice", got, value)
	}
}

func largeRecord(b *browser, c *harness.Cluster) {
	value := strings.Repeat("\x00\x01\xfe\xff", 4<<20)
	ctl(b.t, c, "", "topic", "create", "images", "--ranges", "1", "--config", "max.message.bytes=20000000")
	ctl(b.t, c, value, "topic", "produce", "images", "--format", "raw")
	b.open("/records?topic=images")
	b.see("hex 00 01 fe ff", "16 MiB")
	b.click("0")
	b.inspect("large", "00000010 00 01 fe ff", "The download has all 16 MiB")
	got := b.value(`new Uint8Array(await crypto.subtle.digest("SHA-256",
		await (await fetch(document.querySelector("[href*='part=value']"))).arrayBuffer())).join(" ")`)
	if want := fmt.Sprint(sha256.Sum256([]byte(value))); "["+got+"]" != want {
		b.t.Errorf("the download has the hash %s, want %s", got, want)
	}
}

func resetGroup(b *browser, c *harness.Cluster) {
	ctl(b.t, c, "", "topic", "consume", "orders", "--group", "billing")
	b.open("/groups")
	b.click("billing")
	b.see("Lag 0 ")
	b.click("Reset offsets")
	b.fill("to", "earliest")
	b.click("Show a dry run")
	b.inspect("reset", "reads 3,005 offsets again", "vtopctl group offsets reset billing orders --to earliest")
	if got := ctl(b.t, c, "", "group", "describe", "billing"); !strings.Contains(got, "total lag 0\n") {
		b.t.Fatalf("the dry run moved the offsets:\n%s", got)
	}
	b.apply()
	b.see("Lag 3,005 ")
	ctl(b.t, c, "", "topic", "trim", "orders/0", "--before", "10", "--yes")
	b.inspect("group", "Deleted before the group read them", "orders/0 0–9 trim")
}

// connect returns a client that is closed when the test ends.
func connect(t testing.TB, c *harness.Cluster, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(harness.ClientOptions(c.Bootstrap()), options...)...)
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

func busyPages(b *browser, c *harness.Cluster) {
	ctl(b.t, c, "", "topic", "create", "payments", "--ranges", "6")
	client := connect(b.t, c, kgo.ClientID("checkout"), kgo.DefaultProduceTopic("payments"), kgo.ConsumerGroup("ledger"),
		kgo.ConsumeTopics("payments"))
	ctx, stop := context.WithCancel(b.t.Context())
	var load sync.WaitGroup
	defer client.Close()
	defer load.Wait()
	defer stop()
	load.Go(func() {
		for ctx.Err() == nil {
			client.PollFetches(ctx)
		}
	})
	load.Go(func() {
		for i := 0; wait.Sleep(ctx, 10*time.Millisecond) == nil; i++ {
			client.Produce(ctx, kgo.KeyStringRecord(fmt.Sprint(i), strings.Repeat(rand.Text(), 40)), nil)
		}
	})
	b.open("/")
	b.until(`/in [\d.]+ KiB\/s\s+out [\d.]+ KiB\/s.*p99 [\d.]+ ms/s.test(document.body.innerText)`)
	if os.Getenv("VTOP_SCREENSHOTS") != "" {
		time.Sleep(time.Minute) // to fill the charts
	}
	b.do(chromedp.Focus("[href*='node=n2']"))
	b.value(`window.before = document.activeElement`)
	b.until(`document.activeElement != window.before && document.activeElement.href == window.before.href`)
	b.value(`document.activeElement.blur()`)
	b.inspect("overview", "10 of 10")
	b.open("/topics?sort=size")
	b.inspect("topics", "Replicas images 16 MiB")
	b.click("payments")
	b.inspect("topic", "checkout", "payments/5")
	b.open("/groups")
	b.inspect("groups", "billing 2,995", "Stable")
	b.open("/groups?q=LEDG")
	b.until(`document.querySelectorAll("tbody tr").length == 1`)
}

// stuckRebalance has a member that joins, and then never sends the assignments.
func stuckRebalance(b *browser, c *harness.Cluster) {
	client, join := connect(b.t, c, kgo.ClientID("frozen")), kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = "mail", "consumer", 3e5, 3e5
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{"orders"}}
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}
	for range 2 { // the first response has only the member's id
		resp, err := join.RequestWith(b.t.Context(), client)
		must(b.t, err)
		join.MemberID = resp.MemberID
	}
	b.open("/groups")
	b.inspect("groups-stuck", "Rebalancing for")
	b.click("mail")
	b.inspect("group-stuck", "It has been rebalancing for", "It waits for member "+join.MemberID+" (client frozen")
	leave := kmsg.NewPtrLeaveGroupRequest()
	leave.Group, leave.Members = join.Group, []kmsg.LeaveGroupRequestMember{{MemberID: join.MemberID}}
	_, err := leave.RequestWith(b.t.Context(), client)
	must(b.t, err)
	b.until("!" + visibleText + `.includes("rebalancing")`)
}

// withoutReplica returns a node that has no replica of the first range of a topic, and that range.
func withoutReplica(t *testing.T, c *harness.Cluster, topic string) (string, *adminapi.LeaseDetail) {
	lease, err := c.Nodes[0].LeaseDetail(topic, 0)
	must(t, err)
	return c.Nodes[slices.IndexFunc(c.Nodes, func(n *harness.Node) bool {
		return !slices.ContainsFunc(lease.Replicas, func(r adminapi.Replica) bool { return r.Node == n.Name })
	})].Name, lease
}

func slowRepair(b *browser, c *harness.Cluster) {
	ctl(b.t, c, "", "topic", "create", "archive", "--ranges", "1", "--replicas", "2")
	ctl(b.t, c, strings.Repeat(strings.Repeat("x", 1<<16)+"\n", 512), "topic", "produce", "archive")
	node, _ := withoutReplica(b.t, c, "archive")
	ctl(b.t, c, "", "repair", "archive/0", "--node", node, "--add", "--seal-tail", "--max-rate", "512KiB", "--no-wait")
	b.open("/repairs")
	b.until(`(bar => bar?.value > 0 && bar.value < bar.max)(document.querySelector("progress"))`)
	b.inspect("repairs-running", "archive/0 "+node+" operator", "of 32 MiB")
	b.click("archive/0")
	b.inspect("range-repairing", node+" learner")
	b.open("/topics") // the range's page would log its 404
	ctl(b.t, c, "", "topic", "delete", "archive", "--yes")
}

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

func alterAndDelete(b *browser, c *harness.Cluster) {
	for _, change := range [][4]string{{"configure", "config", "retention.ms=1h", "retention.ms 3600000"},
		{"ranges", "ranges", "2", "guests/1"}, {"replicas", "replicas", "2", "Writers"}} {
		b.open("/change/" + change[0] + "?topic=guests")
		b.fill(change[1], change[2])
		b.click("Show a dry run")
		b.fill("confirm", "guests")
		b.apply()
		b.see(change[3])
	}
	b.until(`document.querySelector("[data-live=ranges] td:nth-child(3)").innerText.split(",").length == 2`)
	spare, lease := withoutReplica(b.t, c, "guests")
	b.click("guests/0")
	b.click("Repair a replica")
	b.fill("node", spare, "replace", lease.Replicas[1].Node)
	b.click("Show a dry run")
	b.inspect("repair", "vtopctl repair guests/0 --node "+spare, "is removed")
	b.fill("confirm", "guests/0")
	b.apply()
	b.inspect("repairs", "guests/0 "+spare+" operator healthy")

	b.open("/topic?topic=guests")
	b.click("Delete the topic")
	b.fill("confirm", "guest")
	b.apply()
	b.inspect("delete", "nothing was changed", "vtopctl topic delete guests", "cannot be undone, because")
	ctl(b.t, c, "", "topic", "delete", "guests", "--yes")
	ctl(b.t, c, "", "topic", "create", "guests")
	b.fill("confirm", "guests")
	b.apply()
	b.see("something else than in the dry run")
	b.fill("confirm", "guests")
	b.apply()
	b.until(`location.pathname == "/topics" && !document.body.innerText.includes("guests")`)

	b.open("/")
	b.click("Drain")
	b.inspect("drain", "vtopctl node drain n1", "Can't move", " more all other")
	b.apply()
	b.click("Cancel the drain")
	b.apply()
	b.until(`location.pathname == "/" && !document.querySelector("[href*=undrain]")`)
}

// killLeader kills the node that the console was started with.
func killLeader(b *browser, c *harness.Cluster) {
	c.WaitInSync("orders", time.Minute)
	if holder, _ := c.Holder("orders", 0); holder != c.Nodes[0] {
		ctl(b.t, c, "", "lease", "transfer", "orders/0", "--to", "n1")
	}
	const newest = `document.querySelector("[aria-label^='Holders of orders/0'] svg")?.dataset.holder`
	b.open("/leases")
	b.until(newest + ` == "n1"`)
	c.Nodes[0].Kill()
	b.until(`["n2", "n3"].includes(` + newest + `)`)
	b.inspect("leases", "pause at least")
	b.click("orders/0")
	b.inspect("range", "n1 voter offline", "tail")
	b.open("/")
	b.inspect("degraded", "2 of 3", "To do:")
}

// rangeWithoutLeader looks at the topic whose only replica was on the killed node.
func rangeWithoutLeader(b *browser, _ *harness.Cluster) {
	b.open("/leases?unavailable=on")
	b.until(`[...document.querySelectorAll(".timeline > a")].filter(a => !a.text.startsWith("fragile/")).length == 0`)
	b.inspect("leases-unavailable", "fragile/", "needs n1")
	b.click(b.value(`document.querySelector(".timeline > a").text`))
	b.inspect("range-unavailable", "needs n1")
	b.open("/topic?topic=fragile")
	b.inspect("topic-unavailable", "needs n1")
	b.open("/groups")
	b.inspect("groups-unknown", "billing 2,995", "cautious ?")
	b.open("/")
	b.inspect("unavailable", "To do:")
}

func loseMajority(b *browser, c *harness.Cluster) {
	c.Nodes[1].Kill()
	c.Eventually(time.Minute, "the advice of vtopctl status", func() error {
		status, err := c.Nodes[2].Status()
		if got := b.value(`document.querySelector("h1").innerText`); err != nil || status.Health != "unavailable" ||
			got != status.Summary || !strings.Contains(got, "majority") {
			return fmt.Errorf("the page says %q, and the status %q (%v)", got, status.Summary, err)
		}
		return nil
	})
	b.inspect("no-majority", "To do:")
	b.open("/topics")
	b.inspect("no-majority-topics", "Topics", "majority")
	c.Nodes[2].Kill()
	b.inspect("down", "The cluster can't answer", "is vtopd running there?")
	for _, n := range c.Nodes {
		n.Start()
	}
	b.see("payments")
}

func TestConsole_TLSAndViewer(t *testing.T) {
	browserPath(t)
	c := harness.Start(t, harness.Options{Nodes: 3, TLS: true, Flags: []string{"--audit-topic"}})
	file := func(name string) string { return filepath.Join(c.CertDir(), name) }
	ctl(t, c, "", "cert", "issue", "vera", "--operator", "--role", "viewer", "--dir", c.CertDir())
	ctl(t, c, "", "cert", "issue", "screen", "--host", "127.0.0.1", "--dir", c.CertDir())
	serve := func(flags ...string) *browser {
		return newBrowser(t, start(t, c.Nodes[0].CtlCommand(append(flags, "console", "--listen", "127.0.0.1:0",
			"--listen-tls-cert", file("screen.crt"), "--listen-tls-key", file("screen.key"))...)))
	}
	admin := serve()
	admin.open("/change/create?topic=orders")
	admin.click("Show a dry run")
	admin.apply()
	ctl(t, c, "", "acl", "add", "--allow-principal", "User:eve", "--operation", "read", "--group", markup)
	ctl(t, c, "a=1\nb=2\n", "topic", "produce", "orders", "--key-separator", "=")
	ctl(t, c, "", "topic", "consume", "orders", "--group", "billing")
	admin.open("/audit?follow=on")
	admin.inspect("audit", "Operator:operator 127.0.0.1 POST /v1/topics Topic:orders ok", "Group:"+markup)

	admin.refuses("produce?topic=vtop.audit", "only the nodes write the audit trail")
	admin.open("/records?topic=vtop.audit")
	admin.until(`!document.querySelector("[href^='/change']")`)

	b := serve("--tls-cert", file("vera.crt"), "--tls-key", file("vera.key"))
	for _, page := range [][2]string{{"/", "3 of 3"}, {"/topics", "orders"}, {"/topic?topic=orders", "serving"},
		{"/settings?topic=orders", "retention.ms"}, {"/records?topic=orders&key=b", "1 record"}, {"/drills", "leader-kill"},
		{"/record?topic=orders&range=0&offset=0", "Key"}, {"/group?group=billing", "orders/0"},
		{"/range?topic=orders&range=0", "leading"}, {"/repairs", "Balancing"}, {"/access", "User:eve"}} {
		b.open(page[0])
		b.see("read-only", page[1])
		if got := b.value(`location.protocol + document.querySelectorAll("[href^='/change']").length`); got != "https:0" {
			t.Errorf("%s: got the protocol and the number of changes %s, want https:0", page[0], got)
		}
	}
	b.open("/change/delete?topic=orders")
	b.inspect("viewer", "Not allowed")
	b.takeFault("403")
	killLeader(b, c)
	c.Nodes[1].Kill()
	b.until(`document.querySelector("h1").innerText.includes("majority")`)
}

// A team's screen: several browsers use one link, and read with the console's Kafka login.
func TestConsole_ReadOnlyWithKafkaLogin(t *testing.T) {
	browserPath(t)
	c := harness.New(t, harness.Options{Nodes: 1, TLS: true})
	file := func(name string) string { return filepath.Join(c.CertDir(), name) }
	c.Nodes[0].Extra = []string{"--kafka-tls-cert", file("n1.crt"), "--kafka-tls-key", file("n1.key"),
		"--kafka-sasl-mechanisms", "SCRAM-SHA-512"}
	c.Nodes[0].Start()
	c.WaitReady()
	must(t, os.WriteFile(file("password"), []byte("secret password"), 0o600))
	login := func(user string, args ...string) []string {
		return append(args, "--kafka-tls-ca", file("ca.crt"), "--kafka-user", user, "--kafka-password-file", file("password"))
	}
	ctl(t, c, "", "user", "create", "screen", "--password-file", file("password"))
	for _, topic := range []string{"orders", "salaries"} {
		ctl(t, c, "one of the "+topic+"\n", login("screen", "topic", "produce", topic, "--create")...)
	}
	ctl(t, c, "", "acl", "add", "--allow-principal", "User:screen", "--operation", "read", "--topic", "orders")
	ctl(t, c, "", "acl", "enforce", "--yes")
	serve := func(user string) *url.URL {
		return start(t, c.Nodes[0].CtlCommand(login(user, "console", "--read-only", "--listen", "127.0.0.1:0",
			"--listen-tls-cert", file("n1.crt"), "--listen-tls-key", file("n1.key"))...))
	}
	link := serve("screen")
	newBrowser(t, link).see("1 of 1")
	b := newBrowser(t, link)
	b.open("/records?topic=orders")
	b.see("read-only", "one of the orders")
	b.open("/records?topic=salaries")
	b.inspect("records-denied", "vtopctl acl", "failed after 0 records")
	b.until("!" + visibleText + `.match(/Download|Offset/)`)
	b.open("/access")
	b.inspect("access-refused", "User:screen 127.0.0.1 Describe Topic:salaries")
	if got := b.value(`(await fetch("/change/create?topic=new", {method: "POST"})).status`); got != "403" {
		t.Errorf("a change got the status %s, want 403", got)
	}
	b.takeFault("403")
	b = newBrowser(t, serve("stranger"))
	b.open("/records?topic=orders")
	b.inspect("records-login", "--kafka-user")
}

// The README's first steps: vtopd dev prints the link, and a drill runs from the browser.
func TestConsole_DevRunsADrill(t *testing.T) {
	browserPath(t)
	// The Kafka, peer, gossip and admin ports of three nodes, and the console's port.
	base := transporttest.FreePorts(t, 0, 548, 549, 550, 100, 648, 649, 650, 200, 748, 749, 750, 551)
	b := newBrowser(t, start(t, exec.Command(harness.Binary(t, "vtopd"), "dev", "--data-dir", t.TempDir(),
		"--port-base", base)))
	b.open("/change/drill?kind=leader-kill&duration=10m&interval=3s")
	b.click("Show a dry run")
	b.fill("confirm", "leader-kill")
	b.inspect("drill-plan", "vtopctl drill leader-kill --duration 10m0s", "--endpoint=127.0.0.1:")
	b.apply()
	b.until(`document.querySelectorAll("[data-holder]").length > 3`)
	if os.Getenv("VTOP_SCREENSHOTS") != "" {
		time.Sleep(50 * time.Second) // to fill the charts
	}
	b.inspect("drill", "acknowledged")
	b.click("Stop the drill")
	b.apply()
	b.inspect("drill-done", "nothing lost")
	b.click("Open the report")
	b.see("nothing lost", "Leader of each range")
}
