//go:build cluster

package console

import (
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// pageReader opens a console, and returns a function that loads its page Leases as text.
func pageReader(t *testing.T, c *harness.Cluster, n *harness.Node) func() string {
	link := start(t, n.CtlCommand("console", "--listen", "127.0.0.1:0"))
	jar, _ := cookiejar.New(nil)
	get := func(url string) string {
		resp, err := (&http.Client{Jar: jar}).Get(url)
		must(t, err)
		defer resp.Body.Close()
		page, err := io.ReadAll(resp.Body)
		must(t, err)
		return string(page)
	}
	get(link.String())
	return func() string { return get("http://" + link.Host + "/leases") }
}

// The holder and another node of three are down for a while. A console that is open meanwhile shows that time. One that
// opens later says that it does not know, and does not give the milliseconds of the promotion as the pause.
func TestConsole_LeasesAfterALostMajority(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3})
	ctl(t, c, "", "topic", "create", "orders", "--ranges", "1")
	holder, _ := c.Holder("orders", 0)
	down, survivor := []*harness.Node{holder, c.Nodes[(holder.Index+1)%3]}, c.Nodes[(holder.Index+2)%3]
	harness.StartLedger(t, c.Bootstrap(), "orders", harness.LedgerOptions{Ranges: 1, InFlight: 4, PerSecond: 20})
	watching, later := pageReader(t, c, survivor), pageReader(t, c, survivor)
	await := func(page func() string, pattern string) (got string) {
		t.Helper()
		c.Eventually(time.Minute, pattern, func() error {
			if got = page(); !regexp.MustCompile(pattern).MatchString(got) {
				return fmt.Errorf("got %s", got[strings.Index(got, "<main"):])
			}
			return nil
		})
		return got
	}
	await(watching, `<rect class="wrote"`)
	for _, n := range down {
		n.Kill()
	}
	await(watching, `<title>no writes for 1\ds`)
	for _, n := range down {
		n.Start()
	}
	await(watching, `pause before it: between \d\ds and`)
	if page := await(later, "pause before it: unknown"); strings.Contains(page, `<rect class="wrote"`) {
		t.Errorf("the first page of a console shows writes that it has not seen: %s", page)
	}
}
