package adminapi

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// NewServer returns the admin port's handler. Register calls with Route.Handle. The handler does not authenticate
// clients: serve it with Listen.
func NewServer() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("/v1/", func(w http.ResponseWriter, r *http.Request) {
		writeError(w, Errorf(CodeNotFound, "no such call: %s %s", r.Method, r.URL.Path).
			WithHint("check that vtopctl and vtopd have the same version"))
	})
	return mux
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
	ln        net.Listener
	srv       *http.Server
	strangers *loglimit.ByAddress // for log lines that remote hosts cause
	done      chan error
}

// Listen opens the admin port. If id is set, it requires TLS with a node or operator certificate. Call
// tlsid.CheckPlaintext first.
func Listen(addr string, id *tlsid.Identity, h http.Handler, log hclog.Logger) (*Listener, error) {
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("admin port: %w", err)
	}
	l := &Listener{ln: ln, strangers: loglimit.New(log), done: make(chan error, 1)}
	l.srv = &http.Server{
		Handler:           h,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       2 * maxCallTime,
		WriteTimeout:      2 * maxCallTime,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          l.strangers.StandardLogger(),
	}
	serve := net.Listener(ln)
	if id != nil {
		serve = tls.NewListener(ln, id.ServerConfig([]tlsid.Role{tlsid.Node, tlsid.Operator}, "http/1.1"))
	}
	go func() { l.done <- l.srv.Serve(serve) }()
	return l, nil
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
