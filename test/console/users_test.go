//go:build cluster

package console

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/vtop-log/vtop/test/harness"
)

const firstPassword, secondPassword = "FirstSecretü &=", "SecondSecret"

func TestConsole_ChangesUsersAndACLs(t *testing.T) {
	browserPath(t)
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--kafka-sasl-mechanisms", "SCRAM-SHA-512"}})
	b := newBrowser(t, start(t, c.Nodes[0].CtlCommand("console", "--listen", "127.0.0.1:0")))
	ctl(t, c, "", "topic", "create", "orders", "--ranges", "1")
	login := func(password string) *kgo.Client {
		return connect(t, c, kgo.SASL(scram.Auth{User: "shop", Pass: password}.AsSha512Mechanism()), kgo.ClientID("till"),
			kgo.DefaultProduceTopic("orders"))
	}
	createUser(b)
	client := login(firstPassword)
	write := func() error { return client.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr() }
	must(t, write())
	changeACLs(b, c, write)

	b.open("/users")
	b.inspect("users", "shop")
	b.click("Change the password")
	b.inspect("password", "locked out", "till 127.0.0.1", "vtopctl user password shop")
	b.fill("password", secondPassword, "password-again", secondPassword, "confirm", "shop")
	b.apply()
	must(t, login(secondPassword).Ping(t.Context()))
	if login(firstPassword).Ping(t.Context()) == nil {
		t.Error("the old password still works")
	}
	b.click("Delete")
	b.inspect("delete-user", "locked out", "It leaves 2 ACLs behind", "till 127.0.0.1")
	b.fill("confirm", "shop")
	b.apply()
	b.see("No user has a password")
	b.refuses("password?user=shop", "not found")
	if log := c.Nodes[0].Log(); strings.Contains(log, "Secret") || !strings.Contains(log, "/v1/user/password") {
		t.Errorf("the node's log has a password, or lacks its change:\n%s", log)
	}
}

func createUser(b *browser) {
	b.refuses("create-user", "is a principal", "name", "User:shop")
	b.open("/users")
	b.click("Create a user")
	b.fill("name", "shop")
	b.click("Show a dry run")
	b.inspect("create-user", "vtopctl user create shop", "ACLs are not enforced")
	b.fill("password", firstPassword, "password-again", secondPassword)
	b.apply()
	b.see("the passwords differ")
	if got := b.value(`location + document.documentElement.outerHTML`); strings.Contains(got, "Secret") {
		b.t.Errorf("the page has a password: %s", got)
	}
	b.fill("password", firstPassword, "password-again", firstPassword)
	b.apply()
	b.see("shop SCRAM")
	b.refuses("create-user", "already exists", "name", "shop")
}

// changeACLs leaves two ACLs of the user shop. write uses its login.
func changeACLs(b *browser, c *harness.Cluster, write func() error) {
	b.dryRun("acl-mode", "mode", "enforce")
	b.inspect("enforce", "no ACL exists", "Client till (User:shop on 127.0.0.1) loses Write on Topic:orders",
		"Type enforce")
	b.refuses("add-acls", "“consumer” needs “Group”", "principal", "shop", "operation", "consumer", "topic", "orders")
	b.refuses("add-acls", "add “Exact names”", "principal", "shop", "permission", "Deny", "operation", "Read",
		"group", "a,b")
	b.refuses("add-acls", "vtopctl acl dry-run", "principal", "shop", "topic", "orders")
	b.dryRun("acl-mode", "mode", "dry-run")
	b.apply()
	b.open("/access")
	b.click("Add ACLs")
	b.fill("principal", " shop", "topic", "orders")
	b.inspect("add-acls-form", "Principal")
	b.click("Show a dry run")
	b.inspect("add-acls", "This adds 3 ACLs.", "vtopctl acl add --producer --allow-principal User:shop --topic orders")
	b.apply()
	b.dryRun("acl-mode", "mode", "enforce")
	b.see("No client of the last hour loses")
	b.apply()
	b.inspect("acls", "Mode enforce", "User:shop Allow Write Topic:orders")
	must(b.t, write())

	deny := []string{"principal", "User:*", "permission", "Deny", "operation", "All", "topic", "ord",
		"resource-pattern-type", "prefixed", "host", "127.0.0.0/8"}
	b.runCommand("add-acls", deny...)
	b.inspect("deny", "will refuse requests of 1 client", "loses Write on Topic:orders", "Type User:*")
	b.refuses("add-acls", "already exist", deny...)
	b.open("/access?q=Deny")
	b.runCommand(b.value(`document.querySelector("[href^='/change/remove-acl']").href.split("/change/")[1]`))
	if got := ctl(b.t, c, "", "acl", "list"); strings.Contains(got, "Deny") || strings.Count(got, "Allow") != 3 {
		b.t.Errorf("the command has not removed exactly one ACL:\n%s", got)
	}

	b.open("/access?q=Write")
	b.click("Remove")
	b.inspect("remove-acl", "loses Write on Topic:orders")
	b.fill("confirm", "yes")
	b.apply()
	b.see("nothing was changed")
	must(b.t, write())
	b.fill("confirm", "remove")
	b.apply()
	if err := write(); err == nil || !strings.Contains(err.Error(), "AUTHORIZATION_FAILED") {
		b.t.Errorf("a write without its ACL: got %v", err)
	}
	b.dryRun("acl-mode", "mode", "off")
	b.see("gives every Kafka client full access", "Type off", "vtopctl acl disable")
}
