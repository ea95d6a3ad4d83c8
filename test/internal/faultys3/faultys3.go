// Package faultys3 is an S3 server in the test's process, behind a handler that injects faults.
package faultys3

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"sync/atomic"
	"testing"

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
}

// Start serves on loopback until the test ends.
func Start(t testing.TB) *Server {
	backend := s3mem.New()
	if err := backend.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	s, s3 := new(Server), gofakes3.New(backend).Server()
	s.Inject(None)
	s.URL = listen(t, func(w http.ResponseWriter, r *http.Request) { (*s.fault.Load())(w, r, s3) })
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
	re := regexp.MustCompile(pattern)
	return func(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
		if re.MatchString(r.Method + " " + r.URL.Path + r.URL.Query().Get("prefix")) {
			f(w, r, s3)
		} else {
			s3.ServeHTTP(w, r)
		}
	}
}
