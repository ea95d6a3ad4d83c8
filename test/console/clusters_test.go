//go:build cluster

package console

import (
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/transporttest"
)

func TestConsole_AFormStaysWithItsCluster(t *testing.T) {
	browserPath(t)
	staging, production := harness.Start(t, harness.Options{Nodes: 1}), harness.Start(t, harness.Options{Nodes: 1})
	for _, c := range []*harness.Cluster{staging, production} {
		ctl(t, c, strings.Repeat("x\n", 100), "topic", "produce", "orders", "--create")
		ctl(t, c, "", "topic", "consume", "orders", "--group", "billing", "-n", "1")
	}
	var b *browser
	port := transporttest.FreeAddr(t)
	t.Run("staging", func(first *testing.T) { // its console stops with it
		b = newBrowser(t, start(first, staging.Nodes[0].CtlCommand("console", "--listen", port, "--label", "staging")))
		b.dryRun("reset?group=billing&topic=orders", "to", "latest")
		b.see("Dry run on staging", "would skip 99")
	})
	link := start(t, production.Nodes[0].CtlCommand("console", "--listen", port, "--label", "production"))
	b.value(`fetch(%s)`, link.String()) // as in another tab
	b.apply()
	b.inspect("other-cluster", "nothing was changed", "this console is for production")
	b.takeFault("403")
	if got := ctl(t, production, "", "group", "describe", "billing"); !strings.Contains(got, "total lag 99\n") {
		t.Errorf("the form has changed production:\n%s", got)
	}

	b = newBrowser(t, start(t, staging.Nodes[0].CtlCommand("console", "--listen", "127.0.0.1:0",
		"--bootstrap", production.Bootstrap()[0])))
	b.refuses("produce?topic=orders", "the Kafka port belongs to another cluster")
}
