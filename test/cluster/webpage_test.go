//go:build cluster

package cluster

import (
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// A browser on a node's machine can reach the plaintext admin port on behalf of any web page. The node recognizes and
// refuses such requests by the headers that browsers add, or, with DNS rebinding, by the Host header.
func TestAdminPort_RefusesWebPages(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--allow-drills"}})
	n := c.Nodes[0]
	createTopic(t, c, "orders", 1, 1)
	_, port, err := net.SplitHostPort(n.Admin)
	if err != nil {
		t.Fatal(err)
	}
	create := `{"name":"evil"}`
	for name, r := range map[string]struct {
		method, path, body, host string
		header                   map[string]string
		want                     int
	}{
		"form or fetch without preflight": {"POST", "/v1/topics", create, n.Admin, map[string]string{
			"Origin": "https://evil.example", "Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "no-cors",
			"Content-Type": "text/plain"}, 403},
		"page of another program on this machine": {"POST", "/v1/topics", create, "localhost:" + port, map[string]string{
			"Origin": "http://localhost:3000", "Sec-Fetch-Site": "same-site", "Content-Type": "text/plain"}, 403},
		"browser without Sec-Fetch-Site": {"POST", "/v1/topics", create, n.Admin,
			map[string]string{"Origin": "https://evil.example"}, 403},
		"sandboxed page": {"POST", "/v1/topics", create, n.Admin, map[string]string{"Origin": "null"}, 403},
		"kill by a page": {"POST", "/v1/local/drill", `{"node":"n1","fault":"kill"}`, n.Admin,
			map[string]string{"Origin": "https://evil.example"}, 403},
		"image": {"GET", "/debug/pprof/trace?seconds=1", "", n.Admin,
			map[string]string{"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "no-cors"}, 403},
		"DNS rebinding, change": {"DELETE", "/v1/topics/orders", "", "evil.example:" + port,
			map[string]string{"Origin": "http://evil.example:" + port}, 403},
		"DNS rebinding, read": {"GET", "/v1/topics", "", "evil.example:" + port, nil, 403},

		"link": {"GET", "/v1/topics", "", n.Admin,
			map[string]string{"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}, 200},
		"typed in": {"GET", "/v1/topics", "", "localhost:" + port,
			map[string]string{"Sec-Fetch-Site": "none", "Sec-Fetch-Mode": "navigate"}, 200},
		"curl": {"POST", "/v1/topics", `{"name":"by-curl"}`, "localhost:" + port,
			map[string]string{"Content-Type": "application/x-www-form-urlencoded"}, 200},
		"Prometheus": {"GET", "/metrics", "", "127.0.0.1:" + port, nil, 200},
	} {
		req, err := http.NewRequestWithContext(t.Context(), r.method, "http://"+n.Admin+r.path, strings.NewReader(r.body))
		if err != nil {
			t.Fatal(err)
		}
		req.Host = r.host
		for k, v := range r.header {
			req.Header.Set(k, v)
		}
		resp, err := (&http.Client{Timeout: time.Minute}).Do(req)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		_ = resp.Body.Close()
		if resp.StatusCode != r.want {
			t.Errorf("%s: %s %s: status %d, want %d", name, r.method, r.path, resp.StatusCode, r.want)
		}
	}
	out, errOut, code := n.Ctl("topic", "list")
	if code != 0 || strings.Contains(out, "evil") || !strings.Contains(out, "orders") ||
		!strings.Contains(out, "by-curl") {
		t.Errorf("vtopctl topic list: exit %d: %s%s", code, out, errOut)
	}
}
