package console

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
)

var nodeLink = regexp.MustCompile(`<a href="/node\?node=\w+">(\w+)</a>`)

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
		"a node whose check has failed": {path: "/node?node=n2", want: "Some checks could not be made", not: "Safe to stop",
			answers: map[string]string{"/v1/status": `{"nodes":[{"name":"n2"}]}`,
				"/v1/nodes/n2/safe-to-stop": `{"unknown":[{"subject":"metadata"}]}`}},
		"one replica out of service": {path: "/repairs", want: "with 1 replica.",
			answers: map[string]string{"/v1/repairs": "[]", "/v1/heal": `{"gone":[{"node":"n2","replicas":1}]}`}},
		"a user with unknown clients": {path: "/change/delete-user?user=ann", want: "no response from n3", not: "no client",
			answers: map[string]string{"/v1/clients": silentClients, "/v1/users": `[{"name":"ann"}]`, "/v1/acls": "[]"}},
		"a change that a node has not confirmed": {path: "/change/delete-user?user=ann",
			form: "planned=topic%3D%26user%3Dann&confirm=ann", want: "n2 has not confirmed it", not: "Dry run",
			answers: map[string]string{"/v1/users": `[{"name":"ann"}]`, "/v1/acls": "[]",
				"/v1/user": `{"unconfirmed":{"nodes":["n2"]}}`}},
		"a queue with a backlog": {path: "/change/delete-group?group=jobs", want: "Show a dry run anyway", not: "Dry run",
			answers: map[string]string{"/v1/groups/delete": "[{}]",
				"/v1/group": `{"kind":"share","offset_list":[{"topic":"jobs","lag":5}]}`}},
		"a forced deletion of a queue": {path: "/change/delete-group?group=jobs",
			form: "offer=force%3Don&values=group%3Djobs",
			want: "vtopctl group delete --force jobs", answers: map[string]string{"/v1/groups/delete": "[{}]",
				"/v1/group": `{"kind":"share","offset_list":[{"topic":"jobs","lag":5}]}`}},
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
			got := nodeLink.ReplaceAllString(w.want(http.StatusOK, c.path, c.form), "$1")
			if !strings.Contains(got, c.want) || c.not != "" && strings.Contains(got, c.not) {
				t.Errorf("want %q and not %q, got: %s", c.want, c.not, got[strings.Index(got, "<main"):])
			}
		})
	}
}
