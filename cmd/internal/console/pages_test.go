package console

import (
	"net/http"
	"strings"
	"testing"
)

// These answers are hard to get from real nodes. test/console has the ordinary ones.
func TestPages_SayWhatTheNodeSays(t *testing.T) {
	const (
		silentTopic   = `{"name":"orders","silent_nodes":["n2"]}`
		silentClients = `{"silent_nodes":["n3"]}`
	)
	for name, c := range map[string]struct {
		path, form, want, not string
		answers               map[string]string
	}{
		"a deletion with unknown traffic": {path: deleteOrders, want: "no response from n2",
			answers: map[string]string{"/v1/topics/orders": silentTopic}},
		"topics with unknown traffic": {path: "/topics", want: "no response from n2",
			answers: map[string]string{"/v1/usage": "[" + silentTopic + "]"}},
		"unknown clients of a topic": {path: "/topic?topic=orders", want: "no response from n3", not: "No client",
			answers: map[string]string{"/v1/clients": silentClients}},
		"unknown readers of a transaction": {path: "/transaction?id=a", want: "no response from n3", not: "No client",
			answers: map[string]string{"/v1/clients": silentClients, "/v1/transaction": `{"range_list":["orders/0"]}`}},
		"a full disk without a majority": {path: "/", want: "free some space", answers: map[string]string{
			"/v1/status": `{"problems":[{"subject":"n2","message":"its disk is full","hint":"free some space"}]}`}},
		"a repair without a source": {path: "/change/repair?topic=orders&range=0", form: "node=n2",
			want: "No replica responds", not: "its peers", answers: map[string]string{
				"/v1/repairs": `[{"outcome":"planned","waiting":"no replica responds"}]`}},
		"a repair of one segment": {path: "/change/repair?topic=orders&range=0", form: "node=n2",
			want: "Only that segment is replaced", not: "0 segments", answers: map[string]string{
				"/v1/repairs": `[{"outcome":"planned","reason":"only that segment is replaced"}]`}},
		"a topic that waits for its last backup": {path: "/topics", want: `href="/change/undelete?topic=orders"`,
			answers: map[string]string{"/v1/usage": "[]", "/v1/backups": `{"deleted_topics":["orders@deleted-21"]}`}},
		"the end of a protection": {path: "/change/configure?topic=orders", form: "unset=vtop.deletion.protection",
			want: "false (default)", answers: map[string]string{"/v1/topics": `[{"name":"orders"}]`,
				"/v1/topics/orders": `{"name":"orders","config":{"vtop.deletion.protection":"true"}}`}},
		"another deleted topic than in the dry run": {path: "/change/undelete", form: "planned=topic%3Dorders",
			want: "nothing was changed", answers: map[string]string{
				"/v1/topics/orders/undelete": `{"notes":["this is the topic that was deleted at noon"]}`}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, Config{})
			w.mu.Lock()
			w.answers = c.answers
			w.mu.Unlock()
			w.want(http.StatusOK, <-w.links, "")
			got := w.want(http.StatusOK, c.path, c.form)
			if !strings.Contains(got, c.want) || c.not != "" && strings.Contains(got, c.not) {
				t.Errorf("want %q and not %q, got: %s", c.want, c.not, got[strings.Index(got, "<main"):])
			}
		})
	}
}
