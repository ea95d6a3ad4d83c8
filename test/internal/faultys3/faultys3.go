// Package faultys3 is an S3 server in the test's process, behind a handler that injects faults.
package faultys3

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// Fault handles a request in place of the server s3, to which it may pass it.
type Fault func(w http.ResponseWriter, r *http.Request, s3 http.Handler)

// Server has one bucket, and accepts any credentials.
type Server struct {
	// URL names the store with the faults, and HealthyURL the same store without them.
	URL, HealthyURL string
	fault           atomic.Pointer[Fault]
	faulty          http.HandlerFunc
}

// Start serves on loopback until the test ends.
func Start(t testing.TB) *Server {
	backend := s3mem.New()
	if err := backend.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	s, s3 := new(Server), gofakes3.New(backend).Server()
	s.Inject(None)
	s.faulty = func(w http.ResponseWriter, r *http.Request) { (*s.fault.Load())(w, r, s3) }
	s.URL = listen(t, s.faulty)
	s.HealthyURL = listen(t, s3.ServeHTTP)
	return s
}

func listen(t testing.TB, h http.HandlerFunc) string {
	server := httptest.NewServer(h)
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return "s3://backups?endpoint=" + server.URL
}

// ListenTLS also serves the store with its faults at another address of this machine. A client trusts the server if its
// SSL_CERT_FILE is certFile.
func (s *Server) ListenTLS(t testing.TB, ip string) (url, certFile string) {
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	public, private, err := ed25519.GenerateKey(nil)
	check(err)
	const month = 30 * 24 * time.Hour // tests shift the clocks of clients
	template := &x509.Certificate{IPAddresses: []net.IP{net.ParseIP(ip)}, NotBefore: time.Now().Add(-month),
		NotAfter: time.Now().Add(month)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	check(err)
	certFile = filepath.Join(t.TempDir(), "store.crt")
	check(os.WriteFile(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	listener, err := net.Listen("tcp", net.JoinHostPort(ip, "0"))
	check(err)
	server := &httptest.Server{
		Listener: listener,
		// Idle connections are closed soon, so that a test can count the goroutines and files of an idle client.
		Config: &http.Server{Handler: s.faulty, IdleTimeout: time.Second, ErrorLog: log.New(io.Discard, "", 0)},
		TLS:    &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}},
	}
	server.StartTLS()
	t.Cleanup(func() { server.CloseClientConnections(); server.Close() })
	return "s3://backups?endpoint=" + server.URL, certFile
}

// Inject sets the fault of all later requests.
func (s *Server) Inject(f Fault) { s.fault.Store(&f) }

// None is no fault.
func None(w http.ResponseWriter, r *http.Request, s3 http.Handler) { s3.ServeHTTP(w, r) }

// Hang accepts the bytes of a request, and never answers.
func Hang(_ http.ResponseWriter, r *http.Request, _ http.Handler) {
	_, _ = io.Copy(io.Discard, r.Body)
	<-r.Context().Done()
}

// Refuse answers with an error of S3.
func Refuse(status int, code string) Fault {
	return func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%[1]s</Message></Error>", code)
	}
}

// On limits a fault to the requests that match a regular expression, such as "PUT .*/points/".
func On(pattern string, f Fault) Fault {
	matches := matcher(pattern)
	return func(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
		if matches(r) {
			f(w, r, s3)
		} else {
			s3.ServeHTTP(w, r)
		}
	}
}

func matcher(pattern string) func(*http.Request) bool {
	re := regexp.MustCompile(pattern)
	return func(r *http.Request) bool {
		return re.MatchString(r.Method + " " + r.URL.Path + r.URL.Query().Get("prefix"))
	}
}
