//go:build cluster

package console

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/wait"
)

// visitor is a client of the console without a browser.
type visitor struct {
	b      *testing.B
	client http.Client
	base   string
	pid    int
}

func newVisitor(b *testing.B, c *harness.Cluster) *visitor {
	cmd := c.Nodes[0].CtlCommand("console", "--listen", "127.0.0.1:0")
	link := start(b, cmd)
	jar, err := cookiejar.New(nil)
	must(b, err)
	v := &visitor{b: b, client: http.Client{Jar: jar}, base: "http://" + link.Host, pid: cmd.Process.Pid}
	v.get(link.RequestURI(), "Nodes")
	return v
}

// get returns how long a response with some text took.
func (v *visitor) get(path, want string) time.Duration {
	began := time.Now()
	resp, err := v.client.Get(v.base + path)
	must(v.b, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || !bytes.Contains(body, []byte(want)) {
		v.b.Fatalf("%s lacks %q (%v): %.2000s", path, want, err, body)
	}
	return time.Since(began)
}

func median(times []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(times))[len(times)/2].Round(time.Millisecond)
}

// BenchmarkConsolePages compares each page with vtopctl status, in a cluster with 10,000 ranges and 5,000 groups. No
// page finds an answer in the console's cache.
func BenchmarkConsolePages(b *testing.B) {
	c := harness.Start(b, harness.Options{Nodes: 3})
	admin := kadm.NewClient(connect(b, c))
	for i := range 100 {
		ctl(b, c, "", "topic", "create", fmt.Sprint("t", i), "--ranges", "100")
	}
	var commits errgroup.Group
	commits.SetLimit(50)
	for i := range 5000 {
		commits.Go(func() error {
			var offsets kadm.Offsets
			offsets.AddOffset(fmt.Sprint("t", i%100), int32(i/100), 0, -1)
			return admin.CommitAllOffsets(b.Context(), fmt.Sprint("g", i), offsets)
		})
	}
	must(b, commits.Wait())
	c.WaitInSync("t99", 3*time.Minute)
	ctl(b, c, "first\n", "topic", "produce", "t7/0")
	v := newVisitor(b, c)
	pages := [][2]string{{"/topics", "of 100"}, {"/topic?topic=t7", "t7/49"}, {"/settings?topic=t7", "retention.ms"},
		{"/records/stream?topic=t7", "first"}, {"/record?topic=t7&range=0&offset=0", "first"}, {"/groups", "of 5000"},
		{"/group?group=g7", "t7/0"}, {"/leases", "of 10000"}, {"/leases?unavailable=on", "All ranges take writes"},
		{"/range?topic=t7&range=0", "leading"}, {"/repairs", "Preferred"}, {"/transactions", "No transaction"},
		{"/access", "no ACLs"}, {"/users", "No user"}, {"/check?type=Topic&user=a&name=t7", "refused"},
		{"/audit", "--audit-topic"}, {"/drills", "leader-kill"}, {"/leases?q=/99", "of 100"}, {"/", "10000 of 10000"},
		{"/node?node=n2", "of 10000"}}
	var status []time.Duration
	took := map[string][]time.Duration{}
	for range 3 {
		for _, page := range pages {
			time.Sleep(2 * time.Second)
			began := time.Now()
			ctl(b, c, "", "status")
			status = append(status, time.Since(began))
			took[page[0]] = append(took[page[0]], v.get(page[0], page[1]))
		}
	}
	fmt.Printf("\nvtopctl status: %s\n", median(status))
	for _, page := range pages {
		t := median(took[page[0]])
		fmt.Printf("%-36s %7s, %.2f of status (aim 2)\n", page[0], t, float64(t)/float64(median(status)))
	}
	fmt.Printf("CPU time of the nodes in 20 s, with 0, 1 and 10 open overviews: %.2f s, %.2f s, %.2f s\n",
		costOfPages(v, c, "/", 0), costOfPages(v, c, "/", 1), costOfPages(v, c, "/", 10))
	fmt.Printf("With an open page of a node: %.2f s\n", costOfPages(v, c, "/node?node=n2", 1))
}

// costOfPages refreshes pages as the console's script does.
func costOfPages(v *visitor, c *harness.Cluster, path string, pages int) float64 {
	cpu := func() (sum float64) {
		for _, n := range c.Nodes {
			seconds, err := n.Metric("process_cpu_seconds_total")
			must(v.b, err)
			sum += seconds
		}
		return sum
	}
	before := cpu()
	ctx, cancel := context.WithTimeout(v.b.Context(), 20*time.Second)
	defer cancel()
	var open sync.WaitGroup
	for i := range pages {
		open.Go(func() {
			for pause := time.Duration(i) * 200 * time.Millisecond; wait.Sleep(ctx, pause) == nil; pause = 2 * time.Second {
				v.get(path, "Throughput")
			}
		})
	}
	<-ctx.Done()
	open.Wait()
	return cpu() - before
}
