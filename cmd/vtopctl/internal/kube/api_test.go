package kube

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
)

// Only a conflict of the key refuses a volume. Any other answer must lead to another attempt.
func TestAPI_SetOnce(t *testing.T) {
	for _, c := range []struct {
		code       int
		body, want string
	}{
		{201, `{}`, "true <nil>"},
		{409, `{"reason": "Conflict", "details": {"causes": [{"reason": "FieldManagerConflict"}]}}`, "false <nil>"},
		{409, `{"reason": "AlreadyExists", "message": "already exists"}`, "for configmaps/record: already exists"},
		{502, `<html>`, "502 Bad Gateway"},
	} {
		server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, c.body, c.code)
		}))
		defer server.Close()
		api := API{address: server.Listener.Addr().String(), tokenFile: os.DevNull, client: server.Client()}
		if got := fmt.Sprint(api.SetOnce(t.Context(), "record", "vtop-0", "id")); !strings.Contains(got, c.want) {
			t.Errorf("%d %s: got %s, want %s", c.code, c.body, got, c.want)
		}
	}
}
