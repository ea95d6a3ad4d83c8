//go:build cluster

package console

import (
	"fmt"
	"net/url"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

func TestConsole_RealRecords(t *testing.T) {
	browserPath(t)
	c := harness.Start(t, harness.Options{Nodes: 1})
	b := newBrowser(t, start(t, c.Nodes[0].CtlCommand("console", "--listen", "127.0.0.1:0", "--label", "production")))
	for _, step := range []func(*browser, *harness.Cluster){binaryKeys, keysOfKcat, sendOldRecord, escapesAndTimes,
		paging} {
		step(b, c)
	}
}

func kcat(t *testing.T, c *harness.Cluster, topic, lines string) {
	t.Helper()
	if _, err := exec.LookPath("kcat"); err != nil {
		t.Skip("did not run: needs kcat, which .ci/install installs")
	}
	cmd := exec.Command("kcat", "-b", c.Bootstrap()[0], "-P", "-t", topic, "-K", "=")
	cmd.Stdin = strings.NewReader(lines)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("kcat: %v: %s", err, out)
	}
}

func createCompacted(t *testing.T, c *harness.Cluster, topic, ranges string) {
	ctl(t, c, "", "topic", "create", topic, "--ranges", ranges, "--config", "cleanup.policy=compact")
}

// The key is the Java Long 1000.
func binaryKeys(b *browser, c *harness.Cluster) {
	createCompacted(b.t, c, "longs", "1")
	kcat(b.t, c, "longs", "\x00\x00\x00\x00\x00\x00\x03\xe8=first\nother=second\n")
	b.open("/record?topic=longs&range=0&offset=0")
	b.inspect("record-binary", "Write a tombstone")
	for _, key := range []string{b.value(`document.querySelector("pre").innerText`), "hex 00 00 00 00 00 00 03 e8",
		`"\x00\x00\x00\x00\x00\x00\x03\xe8"`, "AAAAAAAAA+g="} {
		for _, field := range []string{"key", "text"} {
			b.open("/records?topic=longs")
			b.fill(field, key)
			b.click("Search")
			b.see("1 record ", "first")
		}
		b.dryRun("produce?topic=longs", "key", key, "value", "hex 00 ff")
		if format, ambiguous := map[byte]string{'"': "escaped", 'A': "base64"}[key[0]]; ambiguous {
			b.see("longs has that key", "the format “"+format+"”")
			b.dryRun("produce?topic=longs", "key", key, "key-format", format, "value", "hex 00 ff")
		}
		b.see("for the key hex 00 00 00 00 00 00 03 e8", "replaces the value at offset 0: first",
			"--value-hex=00ff longs --key-hex 00000000000003e8")
	}
	b.dryRun("produce?topic=longs", "key", "hex 00 ff", "key-format", "text")
	b.see(`for the key "hex 00 ff"`, "--key-escaped")
	b.open("/record?topic=longs&range=0&offset=0")
	b.click("Write a tombstone")
	b.inspect("produce-form", "Tombstone")
	b.click("Show a dry run")
	b.inspect("tombstone", "Dry run on production", "A tombstone for the key hex 00", "--tombstone")
	b.apply()
	b.runCommand("produce?topic=longs&key=other&tombstone=on")
	if got := ctl(b.t, c, "", "topic", "consume", "longs", "--from", "2", "-o", "json"); !strings.Contains(got,
		`"key_base64":"AAAAAAAAA+g=","value":null`) || !strings.Contains(got, `"key":"other","value":null`) {
		b.t.Errorf("want two tombstones, got %s", got)
	}
}

func keysOfKcat(b *browser, c *harness.Cluster) {
	keys, refused := strings.Fields("apples pears plums figs limes dates"), 0
	createCompacted(b.t, c, "stock", "6")
	kcat(b.t, c, "stock", strings.Join(keys, "=old\n")+"=old\n")
	for _, key := range keys {
		b.dryRun("produce?topic=stock", "key", key, "value", "new")
		if b.value(`!!document.getElementById("apply")`) != "true" {
			b.inspect("misplaced", "has its value in stock/", "“Partitioner” librdkafka")
			b.click(b.value(fmt.Sprintf(`document.querySelectorAll("[name=offer]")[%d].textContent`, refused%2)))
			refused++
		}
		b.see("It replaces the value at offset")
		b.apply()
		if got := strings.Fields(ctl(b.t, c, "", "topic", "consume", "stock", "--key", key)); got[6] != got[11] {
			b.t.Errorf("the two records of a key are in different ranges: %q", got)
		}
	}
	if refused < 2 {
		b.t.Errorf("%d keys were in another range, want 2 or more", refused)
	}
}

func sendOldRecord(b *browser, c *harness.Cluster) {
	createCompacted(b.t, c, "prices", "1")
	kcat(b.t, c, "prices", "apples=3 euros\napples=4 euros\n")
	b.dryRun("resend?topic=prices&range=0&offset=0")
	b.inspect("resend-replaces", "replaces the present value", "now 1 4 euros", "afterwards 0 3 euros")
	kcat(b.t, c, "prices", "apples=5 euros\n")
	b.fill("confirm", "prices")
	b.apply()
	b.see("the dry run is out of date", "now 2 5 euros")
	b.fill("confirm", "prices")
	b.apply()
	b.see("at offset 3", "3 euros")

	open := connect(b.t, c, kgo.TransactionalID("open"))
	must(b.t, open.BeginTransaction())
	must(b.t, open.ProduceSync(b.t.Context(), &kgo.Record{Topic: "prices", Key: []byte("pears")}).FirstErr())
	kcat(b.t, c, "prices", "apples=6 euros\n")
	b.dryRun("resend?topic=prices&range=0&offset=3")
	b.see("an open transaction holds back", "6 euros", "Type prices")
	must(b.t, open.EndTransaction(b.t.Context(), kgo.TryAbort))

	ctl(b.t, c, "", "topic", "alter", "prices", "--ranges", "2")
	ctl(b.t, c, "", "topic", "produce", "prices/1", "--key", "apples", "--value", "7 euros")
	b.dryRun("resend?topic=prices&range=0&offset=5")
	b.see("the same value in this range", "keeps its value in prices/1", "Type prices")
	b.refuses("produce?topic=prices", "two hexadecimal digits", "key", "hex 00 01…")
}

func escapesAndTimes(b *browser, c *harness.Cluster) {
	ctl(b.t, c, `{"value":"{\"name\": \"M\\u00fcller\"}","timestamp":1771056000100}
		{"value":"late","timestamp":1771056000900}`, "topic", "produce", "people", "--create", "--format", "json")
	ctl(b.t, c, "", "topic", "consume", "people", "--group", "crm")
	b.open("/records?topic=people&text=Müller")
	b.see("1 record ", "2026-02-14 08:00:00.100")
	const at = "2026-02-14 08:00:00.900"
	b.open("/records?topic=people&from=" + url.QueryEscape(at))
	b.see("1 record ", at)
	b.dryRun("reset?group=crm&topic=people", "to", at)
	b.inspect("reset-time", "people/0 2 1", "at or after "+at, "--to 2026-02-14T08:00:00.9Z")
	b.apply()
	b.open("/topic?topic=people")
	b.inspect("topic-groups", "Lag in this topic", "crm 1 Empty", "Holder (leader)", "Ranges (partitions)")
}

// Records that are written between two pages don't shift them.
func paging(b *browser, c *harness.Cluster) {
	var lines strings.Builder
	for i := range 250 {
		fmt.Fprintf(&lines, "k%d=early\n", i)
	}
	ctl(b.t, c, "", "topic", "create", "long", "--ranges", "5")
	kcat(b.t, c, "long", lines.String())
	for query, button := range map[string]string{"": "Older records", "&from=start": "Later records"} {
		b.open("/records?topic=long&text=early" + query)
		seen := map[string]bool{}
		for _, rows := range []string{"100", "100", "50"} {
			b.until(`document.getElementById("stop").hidden && document.querySelectorAll("tbody tr").length == ` + rows)
			keys := b.value(`[...document.querySelectorAll(".key")].map(e => e.innerText).join(" ")`)
			for key := range strings.FieldsSeq(keys) {
				seen[key] = true
			}
			if kcat(b.t, c, "long", "a=late\nb=late\n"); rows == "100" {
				b.inspect("paging", button)
				b.click(button)
			}
		}
		if b.until(`document.getElementById("next").hidden`); len(seen) != 250 {
			b.t.Errorf("%s: the pages have %d of the 250 keys", button, len(seen))
		}
	}
}
