// Package faultys3 is an S3 server in the test's process that loses, delays and repeats requests.
package faultys3

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// Fault is what happens to one request.
type Fault struct {
	// Refused requests have no effect, and get the status 503.
	Refused bool
	// Unanswered requests lose their connection instead of getting a response.
	Unanswered bool
	// Late, if set, receives a function that carries the request out, as often and as late as it is called.
	Late func(arrive func())
}

// Server has one bucket, and accepts any credentials.
type Server struct {
	s3     http.Handler
	faults atomic.Pointer[func(*http.Request) Fault]
}

const bucket = "backups"

// New returns a server that has no faults and does not listen yet.
func New(t testing.TB) *Server {
	backend := s3mem.New()
	if err := backend.CreateBucket(bucket); err != nil {
		t.Fatal(err)
	}
	return &Server{s3: gofakes3.New(backend).Server()}
}

// Inject sets the function that chooses the fault of each request. nil ends the faults.
func (s *Server) Inject(choose func(*http.Request) Fault) { s.faults.Store(&choose) }

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var f Fault
	if choose := s.faults.Load(); choose != nil && *choose != nil {
		f = (*choose)(r)
	}
	if f.Late != nil {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			panic(http.ErrAbortHandler)
		}
		late := r.Clone(context.Background())
		f.Late(func() {
			again := late.Clone(context.Background())
			again.Body = io.NopCloser(bytes.NewReader(body))
			s.s3.ServeHTTP(httptest.NewRecorder(), again)
		})
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
	if f.Unanswered {
		w = httptest.NewRecorder()
	}
	if f.Refused {
		w.WriteHeader(http.StatusServiceUnavailable)
	} else {
		s.s3.ServeHTTP(w, r)
	}
	if f.Unanswered {
		panic(http.ErrAbortHandler) // closes the connection
	}
}

// Listen serves on loopback until the test ends, and returns the URL of the store.
func (s *Server) Listen(t testing.TB) string { return listen(t, s) }

// ListenHealthy is like Listen, but its requests have no faults.
func (s *Server) ListenHealthy(t testing.TB) string { return listen(t, s.s3) }

func listen(t testing.TB, h http.Handler) string {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return urlOf(server)
}

func urlOf(server *httptest.Server) string { return "s3://" + bucket + "?endpoint=" + server.URL }

// ListenTLS is like Listen for any address of this machine. A client trusts the server if its SSL_CERT_FILE is
// certFile.
func (s *Server) ListenTLS(t testing.TB, ip string) (url, certFile string) {
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	public, private, err := ed25519.GenerateKey(nil)
	check(err)
	template := &x509.Certificate{IPAddresses: []net.IP{net.ParseIP(ip)}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().AddDate(0, 0, 7)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	check(err)
	certFile = filepath.Join(t.TempDir(), "store.crt")
	check(os.WriteFile(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	listener, err := net.Listen("tcp", net.JoinHostPort(ip, "0"))
	check(err)
	server := &httptest.Server{
		Listener: listener,
		// Idle connections are closed soon, so that a test can count the goroutines and files of an idle client.
		Config: &http.Server{Handler: s, IdleTimeout: time.Second, ErrorLog: log.New(io.Discard, "", 0)},
		TLS:    &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}},
	}
	server.StartTLS()
	t.Cleanup(func() { server.CloseClientConnections(); server.Close() })
	return urlOf(server), certFile
}
