//go:build cluster

package console

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/wait"
)

// One cluster goes from empty to busy to broken, because starting nodes takes most of the time.
func TestConsole_DailyWork(t *testing.T) {
	browserPath(t)
	c := harness.Start(t, harness.Options{Nodes: 3,
		Flags: []string{"--kafka-sasl-mechanisms", "SCRAM-SHA-512", "--kafka-allow-anonymous"}})
	b := newBrowser(t, start(t, c.Nodes[0].CtlCommand("console", "--listen", "127.0.0.1:0")))
	step := func(name string, run func(*browser, *harness.Cluster)) {
		passed := t.Run(name, func(step *testing.T) {
			b.t, c.T = step, step
			defer func() { b.t, c.T = t, t }()
			run(b, c)
		})
		if !passed {
			t.FailNow() // the next steps build on this one
		}
	}
	step("emptyPages", emptyPages)
	step("createTopic", createTopic)
	step("findRecords", findRecords)
	step("tail", tail)
	step("writeRecords", writeRecords)
	step("largeRecord", largeRecord)
	step("resetGroup", resetGroup)
	step("shortCallsAgree", shortCallsAgree)
	step("deleteGroup", deleteGroup)
	step("readableJSON", readableJSON)
	step("busyPages", busyPages)
	step("stuckRebalance", stuckRebalance)
	step("slowRepair", slowRepair)
	step("markupStaysText", markupStaysText)
	step("alterAndDelete", alterAndDelete)
	step("keyboardAlone", keyboardAlone)
	step("dryRunsRefuse", dryRunsRefuse)
	step("commandsDoTheSame", commandsDoTheSame)
	step("operateQueue", operateQueue)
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
		"backups": "No backups are taken", "repairs": "No replica has needed",
		"transactions": "No transaction is open", "access": "no ACLs",
		"users": "No user", "check": "Resource", "audit": "--audit-topic", "drills": "leader-kill"} {
		b.open("/" + path)
		b.inspect("empty-"+path, text)
	}
	b.open("/topic?topic=absent")
	b.inspect("not-found", "Not found", "absent")
	b.takeFault("404") // this also shows that the test receives the browser's log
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
