package adminapi

import (
	"cmp"
	"container/list"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/internal/base/admit"
	"github.com/vtop-log/vtop/internal/base/rangename"
	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// Server is the admin port's handler. It serves only the routes and pages that were registered with their method
// Handle, and only to their Callers. It trusts the certificate of a connection, so serve it with Serve.
type Server struct {
	guard Guard
	trail *audit.Trail
	mux   *http.ServeMux
	calls []Call
	// names is nil unless NameRanges was called.
	names rangename.Lookup
}

// Call describes a registered Route or Page. A Page has no Method.
type Call struct {
	Method, Path string
	Callers      Callers
}

func (c Call) pattern() string { return strings.TrimSpace(c.Method + " " + c.Path) }

// NewServer returns a server without calls. It reports changes and refusals to trail.
func NewServer(guard Guard, trail *audit.Trail) *Server {
	s := &Server{guard: guard, trail: trail, mux: http.NewServeMux()}
	s.mux.HandleFunc("/", s.serveUnknown)
	return s
}

func (s *Server) serveUnknown(w http.ResponseWriter, r *http.Request) {
	s.refuse(w, r, "unknown", pathOf(r), cmp.Or[error](s.guard.check(r),
		Errorf(CodeNotFound, "no such call: %s %s", r.Method, r.URL.Path).
			WithHint("check that vtopctl and vtopd have the same version")))
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if lacksCertificate(r) { // such a client gets one short request on each connection
		w.Header().Set("Connection", "close")
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(headerTime)) // supported by net/http's server
	}
	if s.names != nil && r.URL.Path != MetricsPage.Path && !strings.HasPrefix(r.URL.Path, ProfilesPage.Path) {
		w = naming{w, s.names}
	}
	s.mux.ServeHTTP(w, r)
}

// NameRanges replaces the ids of ranges in the messages of all responses. Call it before the port opens.
func (s *Server) NameRanges(names rangename.Lookup) { s.names = names }

// naming relies on handlers that write complete JSON values or lines.
type naming struct {
	http.ResponseWriter
	names rangename.Lookup
}

func (w naming) Write(text []byte) (int, error) {
	_, err := w.ResponseWriter.Write(w.names.InProse(text))
	return len(text), err
}

// Unwrap is for http.ResponseController.
func (w naming) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// headerTime is how long a client may take for the TLS handshake, and for the header of a request.
const headerTime = 5 * time.Second

// Calls lists everything that the server serves.
func (s *Server) Calls() []Call { return slices.Clone(s.calls) }

// register is the only way to a handler. resourceOf describes a refused request.
func (s *Server) register(c Call, resourceOf func(*http.Request) string, serve http.HandlerFunc) {
	if c.Callers == 0 {
		panic(c.pattern() + " has no Callers: add them in routes.go")
	}
	s.calls = append(s.calls, c)
	s.mux.HandleFunc(c.pattern(), func(w http.ResponseWriter, r *http.Request) {
		if err := s.guard.check(r); err != nil {
			s.refuse(w, r, c.pattern(), pathOf(r), err)
		} else if err := c.permit(r); err != nil {
			s.refuse(w, r, c.pattern(), resourceOf(r), err)
		} else {
			serve(w, asClient(r))
		}
	})
}

// asClient makes the changes of a call pass the node's gate, in a lane apart from the clients of the Kafka API.
func asClient(r *http.Request) *http.Request {
	e := event(senderOf(r), r.RemoteAddr, "", "")
	return r.WithContext(admit.WithClient(r.Context(), &admit.Client{User: e.Principal, Host: e.Address, ID: "admin API"}))
}

// handle registers a call whose request is a Req. serve must call done with the result before it ends the response.
func handle[Req any](s *Server, method, path string, callers Callers,
	serve func(w http.ResponseWriter, r *http.Request, req Req, done func(error))) {
	c, changing := Call{method, path, callers}, method != http.MethodGet
	if _, described := any(new(Req)).(changer); changing && !described {
		panic(c.pattern() + " does not describe its changes: add a method in changes.go")
	}
	resourceOf := func(r *http.Request) string {
		var req Req
		if !changing {
			return pathOf(r)
		} else if _, err := decode(r, &req); err != nil {
			return pathOf(r)
		}
		return any(req).(changer).changes()[0].resource
	}
	s.register(c, resourceOf, func(w http.ResponseWriter, r *http.Request) {
		var req Req
		var changes []change
		fields, err := decode(r, &req)
		if changing && err == nil {
			r = r.WithContext(context.WithValue(r.Context(), sentKey{}, fields))
			changes = any(req).(changer).changes()
		} else if changing {
			changes = []change{{resource: pathOf(r)}}
		}
		done := func(err error) { s.changed(r, c.pattern(), changes, err) }
		if err != nil {
			done(err)
			writeError(w, err)
			return
		}
		serve(w, r, req, done)
	})
}

func writeError(w http.ResponseWriter, err error) {
	e := asError(err)
	status, ok := statusOf[e.Code]
	if !ok {
		status = http.StatusInternalServerError
	}
	writeJSON(w, status, e)
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	body, err := json.Marshal(v)
	if err != nil {
		status, body = http.StatusInternalServerError, fmt.Appendf(nil, `{"code":"internal","message":%q}`, err.Error())
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_, _ = w.Write(append(body, '\n')) // fails only if the client has disconnected
}

// Listener is an open admin port.
type Listener struct {
	conns     *connLimit
	ln        net.Listener
	srv       *http.Server
	strangers *loglimit.ByAddress // for log lines that remote hosts cause
	done      chan error
}

// Serve serves the admin port on ln. If id is set, it requires TLS, and a node or operator certificate for everything
// but the health checks. Call tlsid.CheckPlaintext first.
func Serve(ln net.Listener, id *tlsid.Identity, s *Server, log hclog.Logger) *Listener {
	l := &Listener{ln: ln, strangers: loglimit.New(log), done: make(chan error, 1)}
	l.conns = &connLimit{limit: defaultConnections, open: map[net.Conn]*list.Element{}}
	l.srv = &http.Server{
		Handler:           s,
		ConnState:         func(c net.Conn, to http.ConnState) { l.conns.changed(c, to); s.auditHandshake(c, to) },
		ReadHeaderTimeout: headerTime,
		ReadTimeout:       2 * maxCallTime,
		WriteTimeout:      2 * maxCallTime,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          l.strangers.StandardLogger(),
	}
	serve := ln
	if id != nil {
		serve = tls.NewListener(ln, id.OpenServerConfig(tlsid.Roles, "http/1.1"))
	}
	go func() { l.done <- l.srv.Serve(serve) }()
	return l
}

// Addr is the bound address.
func (l *Listener) Addr() net.Addr { return l.ln.Addr() }

// Close stops accepting calls, and waits for running calls. When ctx ends, it aborts them.
func (l *Listener) Close(ctx context.Context) error {
	err := l.srv.Shutdown(ctx)
	if err != nil {
		err = errors.Join(err, l.srv.Close())
	}
	if serveErr := <-l.done; !errors.Is(serveErr, http.ErrServerClosed) {
		err = errors.Join(err, serveErr)
	}
	l.strangers.Close()
	return err
}
