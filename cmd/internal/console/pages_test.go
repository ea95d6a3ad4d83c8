package console

import (
	"encoding/json"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/transport/adminapi"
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
		"a denial of all groups": {path: "/change/add-acls", want: "loses Read on Group:billing",
			form: "principal=ann&permission=Deny&operation=All&group=*", answers: map[string]string{"/v1/users": "[]",
				"/v1/clients": `{"clients":[{"principal":"User:ann"}]}`, "/v1/acls": annMay("Read", "Group", "billing")}},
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

// annMay returns a list with one ACL.
func annMay(operation, resourceType, name string) string {
	list, _ := json.Marshal([]adminapi.ACL{{Principal: "User:ann", Host: "*", Permission: "Allow", Operation: operation,
		ResourceType: resourceType, Name: name, PatternType: "Literal"}})
	return string(list)
}

var hiddenField = regexp.MustCompile(`type="hidden" name="(planned|basis)" value="([^"]*)"`)

func TestChange_DoesNoMoreThanItsDryRunSaid(t *testing.T) {
	for name, c := range map[string]struct{ path, form, typed, changed, before, after string }{
		"an ACL that existed is gone": {path: "/change/add-acls", form: "&principal=ann&operation=producer&topic=orders",
			changed: "/v1/acls", before: annMay("Write", "Topic", "orders"), after: "[]"},
		"a new user would inherit an ACL": {path: "/change/create-user", form: "&name=ann",
			typed: "&password=a&password-again=a", changed: "/v1/acls", before: "[]", after: annMay("All", "Topic", "*")},
		"a group has offsets of another topic": {path: "/change/delete-group?group=g", typed: "&confirm=g",
			changed: "/v1/group", before: `{"offset_list":[{"topic":"a"}]}`,
			after: `{"offset_list":[{"topic":"a"},{"topic":"b"}]}`},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, Config{})
			answer := func(text string) {
				w.mu.Lock()
				defer w.mu.Unlock()
				w.answers = map[string]string{"/v1/users": "[]", "/v1/groups/delete": "[{}]", c.changed: text}
			}
			answer(c.before)
			w.want(http.StatusOK, <-w.links, "")
			form := url.Values{}
			for _, field := range hiddenField.FindAllStringSubmatch(w.want(http.StatusOK, c.path, c.form), -1) {
				form.Set(field[1], field[2])
			}
			answer(c.after)
			if got := w.want(http.StatusOK, c.path, form.Encode()+c.typed); !strings.Contains(got, "dry run is out of date") {
				t.Errorf("got: %s", got[strings.Index(got, "<main"):])
			}
		})
	}
}

func TestDuties_AreRenewedWhenANodeGetsAReplica(t *testing.T) {
	with := func(replicas int) string {
		return dutiesKey(status{Status: &adminapi.Status{Nodes: []adminapi.Node{{Name: "n1", Replicas: replicas}}}}, "n1")
	}
	if with(1) == with(2) {
		t.Error("the node would stay safe to stop, although it may have the only replica of a new range")
	}
}
