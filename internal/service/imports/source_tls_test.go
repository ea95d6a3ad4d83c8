package imports

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"net"
	"strings"
	"testing"
	"time"
)

// serve returns the port of a server with a self-signed certificate, and a pool that trusts it.
func serve(t *testing.T, template x509.Certificate) (string, *x509.CertPool) {
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	template.NotAfter = time.Now().Add(time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, key.Public(), key)
	must(err)
	parsed, err := x509.ParseCertificate(der)
	must(err)
	listener, err := tls.Listen("tcp", "127.0.0.1:0",
		&tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}})
	must(err)
	t.Cleanup(func() { must(listener.Close()) })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_ = conn.(*tls.Conn).Handshake() // the client reports the result
			_ = conn.Close()
		}
	}()
	roots := x509.NewCertPool()
	roots.AddCert(parsed)
	_, port, err := net.SplitHostPort(listener.Addr().String())
	must(err)
	return port, roots
}

func TestExplain_NamesWhatIsWrongWithAnOldCertificate(t *testing.T) {
	for text, want := range map[string]string{
		`x509: certificate signed by unknown authority (possibly because of "x509: cannot verify signature: insecure ` +
			`algorithm SHA1-RSA" while trying to verify candidate authority certificate "ca")`: "SHA-256",
		"tls: failed to parse certificate from server: x509: negative serial number": "issue the certificate again",
		"tls: server selected unsupported protocol version 301":                      "TLS 1.2",
	} {
		if got := Explain(errors.New(text)).Hint; !strings.Contains(got, want) {
			t.Errorf("%s: got %q", text, got)
		}
	}
}

func TestLogin_HostCheckNeverSkipsTheChain(t *testing.T) {
	_, strangers := serve(t, x509.Certificate{})
	for name, c := range map[string]struct {
		host, commonName string
		names            []string
		// accepted is the number of the checks that accept it, from the most lenient one on.
		accepted int
	}{
		"an alternative name":       {"localhost", "other", []string{"localhost"}, 3},
		"only the CN":               {"localhost", "LocalHost", nil, 2},
		"an address in the CN":      {"127.0.0.1", "127.0.0.1", nil, 2},
		"a CN next to another name": {"localhost", "localhost", []string{"other"}, 1},
		"another host":              {"localhost", "other", nil, 1},
		"no name":                   {"127.0.0.1", "", nil, 1},
	} {
		port, roots := serve(t, x509.Certificate{Subject: pkix.Name{CommonName: c.commonName}, DNSNames: c.names})
		hint := func(roots *x509.CertPool, check HostCheck) string {
			conn, err := Login{TLS: &tls.Config{RootCAs: roots}, HostCheck: check}.
				dialTLS(t.Context(), "tcp4", net.JoinHostPort(c.host, port))
			if err != nil {
				return Explain(err).Hint
			}
			_ = conn.Close()
			return ""
		}
		for i, check := range []HostCheck{AnyHost, CommonName, StrictHost} {
			got := hint(roots, check)
			if (got == "") != (i < c.accepted) || got != "" && !strings.Contains(got, "tls-host-check") {
				t.Errorf("%s, %s: got %q", name, check, got)
			}
			if got := hint(strangers, check); got == "" || i < c.accepted && !strings.Contains(got, "tls-ca") {
				t.Errorf("%s, %s, another CA: got %q", name, check, got)
			}
		}
	}
}
