package console

import (
	"net/http"
	"strings"
	"testing"
)

func TestChange_RefusesWhatItWouldIgnore(t *testing.T) {
	for _, c := range []struct{ path, form, want string }{
		{deleteOrders + "&range=1", "", "is unknown"},
		{deleteOrders + "&topic=other", "", "twice"},
		{deleteOrders + "&dry_run=true", "", "is unknown"},
		{"/change/configure?topic=orders&range=1", "config=retention.ms%3D1", "is unknown"},
		{"/change/reset?group=g", "topic=orders&partition=1&to=latest", "is unknown"},
		{"/change/reset?group=g", "topic=orders&range=0&range=1&to=latest", "twice"},
		{"/change/delete-group?group=g&force=false", "", "want on"},
		{"/change/create-user", "name=ann&admin=no", "want on"},
		{"/change/add-acls", "principal=ann&permission=Denied&operation=All&topic=orders", "Allow, Deny"},
		{"/change/add-acls", "principal=ann&permission=deny&operation=All&topic=orders", "--deny-principal"},
	} {
		w := newWorld(t, Config{})
		w.mu.Lock()
		w.answers = map[string]string{"/v1/users": "[]", "/v1/acls": "[]"}
		w.mu.Unlock()
		w.want(http.StatusOK, <-w.links, "")
		if got := w.want(http.StatusOK, c.path, c.form); !strings.Contains(got, c.want) {
			t.Errorf("%s with %s: the page lacks %q", c.path, c.form, c.want)
		}
	}
}
