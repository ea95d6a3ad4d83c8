//go:build cluster

package console

import (
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/harness"
)

func TestConsole_TLSAndViewer(t *testing.T) {
	browserPath(t)
	c := harness.Start(t, harness.Options{Nodes: 3, TLS: true, Flags: []string{"--audit-topic"}})
	file := func(name string) string { return filepath.Join(c.CertDir(), name) }
	ctl(t, c, "", "cert", "issue", "vera", "--operator", "--role", "viewer", "--dir", c.CertDir())
	ctl(t, c, "", "cert", "issue", "screen", "--server", "--host", "127.0.0.1", "--dir", c.CertDir())
	if out, err := c.Nodes[0].CtlCommand("status", "--tls-cert", file("screen.crt"), "--tls-key",
		file("screen.key")).CombinedOutput(); err == nil || !strings.Contains(string(out), "only serves") {
		t.Errorf("the screen's certificate as a login: got %v: %s", err, out)
	}
	serve := func(flags ...string) *browser {
		return newBrowser(t, start(t, c.Nodes[0].CtlCommand(append(flags, "console", "--listen", "127.0.0.1:0",
			"--listen-tls-cert", file("screen.crt"), "--listen-tls-key", file("screen.key"))...)))
	}
	admin := serve()
	admin.open("/change/create?topic=orders")
	admin.click("Show a dry run")
	admin.apply()
	ctl(t, c, "", "acl", "dry-run")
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
		{"/range?topic=orders&range=0", "leading"}, {"/repairs", "Balancing"}, {"/access", "User:eve"},
		{"/users", "No user"}, {"/node?node=n2", "Safe to stop"}, {"/", "No data"}} {
		b.open(page[0])
		b.see("read-only", page[1])
		if got := b.value(`location.protocol + document.querySelectorAll("[href^='/change']").length`); got != "https:0" {
			t.Errorf("%s: got the protocol and the number of changes %s, want https:0", page[0], got)
		}
	}
	for _, change := range []string{"delete-group?group=billing", "create-user", "password?user=eve",
		"delete-user?user=eve", "add-acls", "remove-acl", "acl-mode"} {
		if got := b.value(`(await fetch("/change/" + %s, {method: "POST"})).status`, change); got != "403" {
			t.Errorf("%s: a viewer got the status %s, want 403", change, got)
		}
		b.takeFault("403")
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
	ctl(t, c, "", "acl", "enforce", "--yes")
	ctl(t, c, "", "acl", "add", "--allow-principal", "User:screen", "--operation", "read", "--topic", "orders")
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
	b.inspect("records-denied", "vtopctl acl", "failed")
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
