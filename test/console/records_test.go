//go:build cluster

package console

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"strings"

	"github.com/chromedp/chromedp"

	"github.com/vtop-log/vtop/test/harness"
)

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
	b.open("/records?topic=orders&key=order-17+&header=shop%3D+s17")
	b.see("no match", `The key "order-17 " is compared exactly`, `The header's value " s17" is compared exactly`)
	b.open("/records?topic=orders&key=" + url.QueryEscape(fmt.Sprintf("hex % x", "order-17")))
	b.see("1 record ", "order-17 ")
	b.open("/records?topic=orders&from=2001-02-03+04:05")
	b.see("the first 100 records of all ranges")
	b.open("/records?topic=orders&range=orders/1&from=20")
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
	b.click("Back")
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
