//go:build cluster

package cluster

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/harness"
)

// A request that could mean several things changes nothing, on whichever node it arrives.
func TestAdminAPI_RefusesUnclearChanges(t *testing.T) {
	d := daily{t: t, c: harness.Start(t, harness.Options{Nodes: 3, Flags: steady})}
	d.topic("several", 3)
	d.topic("single", 1)
	for _, topic := range []string{"several/0", "single"} {
		d.want(0, "", "a\nb\nc\n", "topic produce "+topic)
	}
	d.want(0, "", "", "topic consume several --group g")
	post := func(n *harness.Node, path, body string, status int, want string) {
		t.Helper()
		resp, err := http.Post("http://"+n.Admin+"/v1/"+path, "application/json", strings.NewReader(body))
		d.ok(err)
		defer resp.Body.Close()
		if text, _ := io.ReadAll(resp.Body); resp.StatusCode != status || !strings.Contains(string(text), want) {
			t.Errorf("%s %s: got %d %s, want %d with %q", path, body, resp.StatusCode, text, status, want)
		}
	}
	const trim, group = "topics/several/trim", `{"group":"g","topic":"several"`
	for _, n := range d.c.Nodes {
		post(n, trim, `{"to":"latest","offset":1,"range":-1}`, 400, "would be ignored")
		post(n, trim, `{"to":"latest"}`, 400, "has 3 ranges")
		post(n, trim, `{"to":"latest","dry_run":true}`, 400, "has 3 ranges")
		post(n, trim, `{"to":"offsets","range":-1,"offsets":{"0":1,"3":1}}`, 400, "ranges 0 to 2")
		post(n, "group/reset", group+`,"to":"earliest"}`, 400, "has 3 ranges")
		post(n, "group/delete-offsets", group+`}`, 400, "has 3 ranges")
		post(n, "repairs", `{"topic":"several","destination":"n1"}`, 400, "has 3 ranges")
		post(n, "gossip-key", `{"key":"AAAAAAAAAAAAAAAAAAAAAA==","step":"add"}`, 400, "would be ignored")
		post(n, "group/reset", group+`,"to":"latest","range":0}`, 200, `"before":3,"after":3`)
		post(n, "topics/single/trim", `{"to":"offset","offset":1}`, 200, `"start_after":1`)
	}
	d.want(0, `\Aa\nb\nc\n\z`, "", "topic consume several -o raw")
}
