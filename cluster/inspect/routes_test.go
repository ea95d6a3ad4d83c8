package inspect

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/internal/base/doctest"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/tlsid"
)

var (
	pathParameter = regexp.MustCompile(`\{\w+\}`)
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

// Every call of the admin port is made over TLS without a certificate. Only the two health checks are served.
func TestRoutes_OnlyHealthChecksNeedNoCertificate(t *testing.T) {
	ca, err := tlsid.NewAuthority("ca", time.Hour, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	cert, key, err := ca.Issue(tlsid.Request{Subject: tlsid.Subject{Role: tlsid.Node, Name: "n1"}, Valid: time.Hour,
		Hosts: []string{"127.0.0.1"}}, time.Now())
	t.Chdir(t.TempDir())
	err = errors.Join(err, os.WriteFile("crt", cert, 0o600), os.WriteFile("key", key, 0o600),
		os.WriteFile("ca", ca.CertPEM(), 0o600))
	id, loadErr := tlsid.Load(tlsid.Files{Cert: "crt", Key: "key", CA: "ca"})
	if err := errors.Join(err, loadErr); err != nil {
		t.Fatal(err)
	}
	trail := audit.New(hclog.NewNullLogger())
	defer trail.Flush()
	server := New(id, trail, hclog.NewNullLogger()).Handler(nil, http.NotFoundHandler(), http.NotFoundHandler())
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := adminapi.Serve(ln, id, server, hclog.NewNullLogger())
	defer port.Close(t.Context())
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: id.Current().Authorities}}}
	probes := map[string]int{"/healthz": http.StatusOK, "/readyz": http.StatusServiceUnavailable} // no node runs
	others := []adminapi.Call{{Path: "/"}, {Path: "/healthz/"}, {Path: "/healthz/../metrics"}, {Path: "/readyz/x"}}
	for _, c := range append(server.Calls(), others...) {
		address := "https://" + port.Addr().String() + pathParameter.ReplaceAllString(c.Path, "1")
		req, _ := http.NewRequestWithContext(t.Context(), c.Method, address, strings.NewReader("{}"))
		resp, err := client.Do(req)
		if err != nil {
			t.Fatalf("%v: %v", c, err)
		}
		body, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		want, isProbe := probes[c.Path]
		if !isProbe {
			want = http.StatusForbidden
		}
		if resp.StatusCode != want || isProbe == strings.Contains(string(body), "no certificate") || !resp.Close {
			t.Errorf("%v: got %s %s, connection closed: %t; want %d", c, resp.Status, body, resp.Close, want)
		}
	}
	for _, e := range trail.Refusals().Kinds {
		if e.Result != audit.Unauthenticated || probes[e.Request] != 0 {
			t.Errorf("the audit trail has %+v", e)
		}
	}
}

// Every call of the admin port is made with every role, and must be in docs/admin-api.md with those that it serves.
func TestRoutes_RolesAreAsDocumented(t *testing.T) {
	documented := map[string]string{}
	section := regexp.MustCompile("(?s)\n### `(.*?)`\n.*?\nRoles: (.*?)\\.")
	for _, m := range section.FindAllStringSubmatch(doctest.Read(t, "docs/admin-api.md"), -1) {
		documented[m[1]] = m[2]
	}
	actual := map[string]string{}
	for _, c := range New(nil, nil, hclog.NewNullLogger()).Handler(nil, http.NotFoundHandler(), http.NotFoundHandler()).
		Calls() {
		if served(t, c, "") || served(t, c, "guest") {
			t.Errorf("%v is served to a certificate without a valid role", c)
		}
		roles := slices.DeleteFunc([]string{"viewer", "operator", "node"}, func(r string) bool { return !served(t, c, r) })
		if slices.Contains(roles, "viewer") && c.Method != "" && c.Method != http.MethodGet {
			t.Errorf("a viewer may make the change %v", c)
		}
		call := cmp.Or(c.Method, http.MethodGet) + " " + c.Path
		actual[call] = strings.Replace(strings.Join(roles, ", "), "operator", "admin", 1)
		if actual[call] != documented[call] {
			t.Errorf("%s is served to the roles %q, but documented for %q. Run make docs", call, actual[call], documented[call])
		}
	}
	if len(actual) != len(documented) {
		t.Errorf("the node serves %d calls, but %d are documented", len(actual), len(documented))
	}
}
