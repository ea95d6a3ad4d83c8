package console

import (
	"cmp"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// world is a console in front of a node that answers each call as answers says, or else with a nearly empty
// object. It counts the calls by path.
type world struct {
	t     *testing.T
	base  string
	links chan string
	jar   http.CookieJar
	// planned begins the values of a dry run of this console.
	planned string

	mu      sync.Mutex
	calls   map[string]int
	answers map[string]string
}

func newWorld(t *testing.T, cfg Config) *world {
	w := &world{t: t, links: make(chan string, 10), calls: map[string]int{}}
	node := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.calls[r.Method+" "+r.URL.Path]++
		_, _ = io.WriteString(out, cmp.Or(w.answers[r.URL.Path], `{"name":"orders","summary":"All is well","ready":true}`))
	}))
	t.Cleanup(node.Close)
	cfg.Fleet, cfg.Out, cfg.Listen = fleet.New([]string{node.Listener.Addr().String()}, nil), io.Discard, "127.0.0.1:0"
	cfg.Announce = func(l Link) { w.links <- l.URL[strings.Index(l.URL, "/login"):] }
	s, err := Listen(cfg)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- s.Serve(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	w.base, w.planned = s.guard.base, "planned=cluster%3D"+s.source.identity.console+"%2B%26"
	w.newBrowser()
	return w
}

func (w *world) newBrowser() { w.jar, _ = cookiejar.New(nil) }

// want sends a request, which is a POST if it has a form. It checks the status code, and returns the page. headers has
// names and values.
func (w *world) want(code int, path, form string, headers ...string) string {
	w.t.Helper()
	form = strings.Replace(form, "planned=topic", w.planned+"topic", 1)
	req, _ := http.NewRequest(http.MethodGet, w.base+path, strings.NewReader(form))
	if form != "" {
		req.Method = http.MethodPost
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for h := range slices.Chunk(headers, 2) {
		req.Header.Set(h[0], h[1])
	}
	req.Host = cmp.Or(req.Header.Get("Host"), req.Host)
	resp, err := (&http.Client{Jar: w.jar}).Do(req)
	if err != nil {
		w.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	if got := resp.Header.Get("Content-Security-Policy"); resp.StatusCode != code || got != policy {
		w.t.Errorf("%s %q: got %s with the policy %q, want %d: %.300s", path, headers, resp.Status, got, code, body)
	}
	return html.UnescapeString(string(body))
}

func (w *world) wantCalls(call string, n int) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.calls[call] != n {
		w.t.Errorf("the node got %s %d times, want %d", call, w.calls[call], n)
	}
}

const deleteOrders, confirmed = "/change/delete?topic=orders", "planned=topic%3Dorders&confirm=orders"

func TestGuard_LinkWorksOnce(t *testing.T) {
	w := newWorld(t, Config{})
	for _, path := range []string{"/", "/login", "/login?token=wrong", "/static/console.js", "/records/download?topic=a"} {
		w.want(http.StatusUnauthorized, path, "")
	}
	w.want(http.StatusUnauthorized, deleteOrders, confirmed)
	first := <-w.links
	w.want(http.StatusOK, first, "")
	w.want(http.StatusOK, first, "") // in the same browser
	w.newBrowser()
	w.want(http.StatusUnauthorized, first, "")
	w.want(http.StatusOK, <-w.links, "")
	w.wantCalls("DELETE /v1/topics/orders", 0)
}

func TestGuard_RefusesOtherSitesAndNames(t *testing.T) {
	w := newWorld(t, Config{})
	link := <-w.links
	w.want(http.StatusForbidden, link, "", "Host", "rebound.example")
	w.want(http.StatusOK, link, "", "Sec-Fetch-Site", "cross-site", "Sec-Fetch-Mode", "navigate")
	w.want(http.StatusForbidden, "/", "", "Sec-Fetch-Site", "same-site", "Sec-Fetch-Mode", "no-cors")
	w.want(http.StatusForbidden, deleteOrders, confirmed, "Sec-Fetch-Site", "same-site", "Sec-Fetch-Mode", "navigate")
	w.want(http.StatusForbidden, "/", "", "Sec-Fetch-Site", "same-site", "Sec-Fetch-Mode", "navigate",
		"Sec-Fetch-Dest", "iframe")
	w.want(http.StatusForbidden, deleteOrders, confirmed, "Origin", "http://other.example")
	w.want(http.StatusOK, deleteOrders+"&"+confirmed, "") // a link can't confirm
	w.wantCalls("DELETE /v1/topics/orders", 0)
	w.want(http.StatusOK, deleteOrders, confirmed, "Sec-Fetch-Site", "same-origin")
	w.wantCalls("DELETE /v1/topics/orders", 1)
}

func TestReadOnly_SharesItsLinkAndChangesNothing(t *testing.T) {
	w := newWorld(t, Config{ReadOnly: true})
	link := <-w.links
	w.want(http.StatusOK, link, "")
	w.newBrowser()
	w.want(http.StatusOK, link, "")
	for name := range changes {
		w.want(http.StatusForbidden, "/change/"+name, confirmed)
	}
	w.wantCalls("DELETE /v1/topics/orders", 0)
}

func TestChange_StaysWithItsConsoleAndCluster(t *testing.T) {
	w := newWorld(t, Config{Label: "staging"})
	answerAs := func(id string) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.answers = map[string]string{"/v1/backups": `{"cluster_id":"` + id + `"}`}
	}
	w.want(http.StatusOK, <-w.links, "")
	answerAs("one")
	page := w.want(http.StatusOK, deleteOrders, "")
	planned := regexp.MustCompile(`name="planned" value="(.*?)"`).FindStringSubmatch(page)[1]
	own := "confirm=orders&planned=" + url.QueryEscape(planned)
	w.want(http.StatusForbidden, deleteOrders, "confirm=orders&planned=x%3D1%26topic%3Dorders") // of release 0.4
	w.want(http.StatusForbidden, deleteOrders, strings.Replace(own, "cluster%3D", "cluster%3Dother", 1))
	w.want(http.StatusForbidden, "/records/download?topic=orders&cluster=two", "")
	w.want(http.StatusOK, deleteOrders, own)
	answerAs("two") // the tunnel leads elsewhere
	if page := w.want(http.StatusForbidden, deleteOrders, own); strings.Contains(page, "<strong>staging") {
		t.Error("the other cluster has the label of the first")
	}
	w.wantCalls("DELETE /v1/topics/orders", 1)
}

// The node of this world names no Kafka port.
func TestDownload_AFailureIsNoFile(t *testing.T) {
	w := newWorld(t, Config{})
	w.want(http.StatusOK, <-w.links, "")
	w.want(http.StatusServiceUnavailable, "/records/download?topic=orders", "")
	w.want(http.StatusServiceUnavailable, "/record/download?topic=orders&range=0&offset=0", "")
}

// The addresses are refused before any port is opened.
func TestListen_NetworkNeedsTLSAndReadOnly(t *testing.T) {
	for _, cfg := range []Config{{Listen: ":0"}, {Listen: "0.0.0.0:0", ReadOnly: true},
		{Listen: ":0", TLS: tlsid.Files{Cert: "a.crt", Key: "a.key"}}} {
		if _, err := cfg.listen(); err == nil || !strings.Contains(err.Error(), "open to the network") {
			t.Errorf("%+v: got %v", cfg, err)
		}
	}
}

func TestCache_SharesAnAnswerWhileItIsFresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		costOf := func(pages int) int64 {
			var c cache
			var calls atomic.Int64
			var open sync.WaitGroup
			for i := range pages {
				open.Go(func() {
					time.Sleep(time.Duration(i) * freshFor / 10)
					for range 100 {
						_, _ = shared(&c, "status", func() (int64, error) { return calls.Add(1), nil })
						time.Sleep(freshFor)
					}
				})
			}
			open.Wait()
			return calls.Load()
		}
		if one, ten := costOf(1), costOf(10); one != 100 || ten != 100 {
			t.Errorf("one page made %d calls and ten made %d, want 100 each", one, ten)
		}
	})
}
