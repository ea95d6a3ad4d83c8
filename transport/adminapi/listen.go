package adminapi

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// CheckExposure refuses a plaintext admin port on a non-loopback address, unless allowPlaintext is set.
func CheckExposure(addr string, id *tlsid.Identity, allowPlaintext bool) error {
	return tlsid.CheckPlaintext("admin", addr, id, allowPlaintext)
}

// Listener is an open admin port.
type Listener struct {
	ln        net.Listener
	srv       *http.Server
	strangers *loglimit.ByAddress // for log lines that remote hosts cause
	done      chan error
}

// Listen opens the admin port. If id is set, it requires TLS with a node or operator certificate. Call CheckExposure
// first.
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
