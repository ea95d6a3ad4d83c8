package inspect

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/transport/adminapi"
)

var (
	pathParameter = regexp.MustCompile(`\{\w+\}`)
	pathInRow     = regexp.MustCompile("/[^`]*")
)

// served makes a call with a certificate that has the role, or none, and reports whether the call reached its handler.
// A refusal must be audited, and so must a change.
func served(t *testing.T, c adminapi.Call, role string) bool {
	t.Helper()
	var log strings.Builder
	trail := audit.New(hclog.New(&hclog.LoggerOptions{Output: &log}))
	defer trail.Flush()
	server := New(nil, trail, hclog.NewNullLogger()).Handler(nil, http.NotFoundHandler(), http.NotFoundHandler())

	req := httptest.NewRequest(c.Method, pathParameter.ReplaceAllString(c.Path, "1"), strings.NewReader("{}"))
	cert := &x509.Certificate{}
	if role != "" {
		cert.URIs = []*url.URL{{Scheme: "vtop", Host: role, Path: "/ann"}}
	}
	req.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}}
	resp := httptest.NewRecorder()
	server.ServeHTTP(resp, req)

	refused := resp.Code == http.StatusForbidden && strings.Contains(resp.Body.String(), "certificate")
	if audited := strings.Contains(log.String(), `result=denied`); audited != refused {
		t.Errorf("%v as %q: refused = %t, but the audit trail has %q", c, role, refused, &log)
	}
	if changes := !refused && req.Method != http.MethodGet; changes != strings.Contains(log.String(), "audit: change") {
		t.Errorf("%v as %q: is a change = %t, but the audit trail has %q", c, role, changes, &log)
	}
	return !refused
}

// Every call of the admin port is made with every role, and the results are the table in docs/security.md.
func TestRoutes_RolesAreAsDocumented(t *testing.T) {
	words := map[bool]string{true: "yes", false: "no"}
	var rows []string
	for _, c := range New(nil, nil, hclog.NewNullLogger()).Handler(nil, http.NotFoundHandler(), http.NotFoundHandler()).
		Calls() {
		if served(t, c, "") || served(t, c, "guest") {
			t.Errorf("%v is served to a certificate without a valid role", c)
		}
		viewer := served(t, c, "viewer")
		if viewer && c.Method != "" && c.Method != http.MethodGet {
			t.Errorf("a viewer may make the change %v", c)
		}
		rows = append(rows, fmt.Sprintf("| `%s` | %s | %s | %s |\n", strings.TrimSpace(c.Method+" "+c.Path), words[viewer],
			words[served(t, c, "operator")], words[served(t, c, "node")]))
	}
	slices.SortFunc(rows, func(a, b string) int {
		return cmp.Or(cmp.Compare(pathInRow.FindString(a), pathInRow.FindString(b)), cmp.Compare(a, b))
	})
	want := "<!-- roles -->\n| call | viewer | admin | node |\n| --- | --- | --- | --- |\n" + strings.Join(rows, "") +
		"<!-- end -->\n"
	page, err := os.ReadFile("../../docs/security.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(page), want) {
		t.Errorf("docs/security.md does not match the admin port. If the change is intended, use this table:\n%s", want)
	}
}
