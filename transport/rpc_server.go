package transport

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/limits"
)

// maxHeader limits the headers of a request in bytes.
const maxHeader = 8 << 10

type (
	connKey   struct{}
	callerKey struct{}
)

// rpcConn is a connection that the HTTP server uses.
type rpcConn struct {
	net.Conn
	under *conn
	// end must be called when the server no longer uses the connection.
	end func()
}

func (m *Mux) newHTTPServer() *http.Server {
	calls := http.NewServeMux()
	for _, method := range methods {
		calls.Handle(method.path, method.newHandler(m))
	}
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	return &http.Server{
		Handler:           m.route(m.bound(calls)),
		Protocols:         protocols,
		ReadHeaderTimeout: HandshakeTimeout,
		WriteTimeout:      maxCallTime + bodyTimeout,
		IdleTimeout:       keepAliveIdle,
		MaxHeaderBytes:    maxHeader,
		ErrorLog:          m.log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
		BaseContext:       func(net.Listener) context.Context { return m.ctx },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			if rc, ok := c.(*rpcConn); ok {
				return context.WithValue(ctx, connKey{}, rc.under)
			}
			return ctx
		},
		ConnState: func(c net.Conn, state http.ConnState) {
			if rc, ok := c.(*rpcConn); ok && state == http.StateClosed {
				rc.end()
			}
		},
	}
}

func (m *Mux) serveHTTP() {
	if err := m.http.Serve(m.rpc); err != nil && !errors.Is(err, http.ErrServerClosed) && m.ctx.Err() == nil {
		m.log.Error("the HTTP server of the peer port failed", "error", err)
	}
}

// route passes segment requests to serveSegments before anything else looks at them, even before unclean paths are
// redirected.
func (m *Mux) route(calls http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, segmentPrefix) {
			m.serveSegments(w, r)
			return
		}
		calls.ServeHTTP(w, r)
	})
}

// bound limits the number of concurrent requests, the time to receive the body, and the total time.
func (m *Mux) bound(next http.Handler) http.Handler {
	errs := connect.NewErrorWriter()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		self := m.opt.Self()
		setHeaders(w.Header(), self, "")
		if m.calls.Add(1) > maxCalls {
			m.calls.Add(-1)
			_ = errs.Write(w, r, m.wireError(refusef(vtop.ErrOverloaded, "node %q is already serving %d calls", self.Name,
				maxCalls)))
			return
		}
		defer m.calls.Add(-1)
		limit := maxCallTime
		if slices.ContainsFunc(methods, func(m *Method) bool { return m.long && m.path == r.URL.Path }) {
			limit = limits.LongCall
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(limit + bodyTimeout)) // or the write fails
		}
		ctx, cancel := context.WithTimeout(r.Context(), limit)
		defer cancel()
		r = r.WithContext(ctx)
		if r.Body != http.NoBody {
			// Remove the deadline at the end of the body: the server continues to read, to detect that the caller has
			// disconnected.
			ctl := http.NewResponseController(w)
			_ = ctl.SetReadDeadline(time.Now().Add(bodyTimeout)) // a broken connection is reported by the next read
			r.Body = &timedBody{ReadCloser: r.Body, end: func() { _ = ctl.SetReadDeadline(time.Time{}) }}
		}
		next.ServeHTTP(w, r)
	})
}

// timedBody calls end when the body has been read.
type timedBody struct {
	io.ReadCloser
	end func()
}

// Read implements io.Reader.
func (b *timedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err == io.EOF {
		b.end()
	}
	return n, err
}

// newHandler returns the answering end of a call. It checks the caller before any of the message is read.
func newHandler[Req, Resp any](m *Mux, method *Method) http.Handler {
	gate := func(ctx context.Context, _ connect.Spec, _ connect.Peer, header http.Header) (context.Context, error) {
		from, err := m.admitRequest(ctx, header, method.path, method.access)
		if err != nil {
			return ctx, m.wireError(err)
		}
		return context.WithValue(ctx, callerKey{}, from), nil
	}
	answer := func(ctx context.Context, req *connect.Request[Req]) (*connect.Response[Resp], error) {
		from, ok := ctx.Value(callerKey{}).(Caller)
		if !ok {
			return nil, m.wireError(errors.New("the caller was not checked"))
		}
		resp, err := typed[Resp](m.Answer(ctx, from, method, req.Msg))
		if err != nil {
			return nil, m.wireError(err)
		}
		return connect.NewResponse(resp), nil
	}
	return connect.NewUnaryHandler(method.path, answer,
		connect.WithRequestGate(gate),
		connect.WithReadMaxBytes(cmp.Or(method.maxRequest, MaxControl)),
		connect.WithSendMaxBytes(maxBulk),
		connect.WithCompression("gzip", nil, nil),
	)
}

// Answer passes a request to the function that Call.Handle has registered. It does not check the caller.
func (m *Mux) Answer(ctx context.Context, from Caller, method *Method, req any) (any, error) {
	m.mu.Lock()
	answer := m.answers[method]
	m.mu.Unlock()
	if answer == nil {
		return nil, refusef(ErrUnimplemented, "this node does not serve %s now", path.Base(method.path))
	}
	return answer(ctx, from, req)
}

// admitRequest is admit for an HTTP request. It logs a refusal.
func (m *Mux) admitRequest(ctx context.Context, header http.Header, path string, a Access) (from Caller, _ error) {
	c, ok := ctx.Value(connKey{}).(*conn)
	if !ok {
		return from, errors.New("the request did not arrive on the peer port")
	}
	hello, err := helloFromHeaders(header)
	if err == nil {
		from, err = m.admit(c, hello, a)
	}
	if err != nil {
		m.reject("call refused", c.RemoteAddr(), err, "call", path, "node", from.Name)
	}
	return from, err
}

// wireError encodes an error for the caller.
func (m *Mux) wireError(err error) error {
	detail := detailOf(m.opt.Self().Name, err)
	out := connect.NewError(rowOf(err).http, errors.New(detail.Message))
	if d, derr := connect.NewErrorDetail(detail); derr == nil {
		out.AddDetail(d)
	}
	return out
}
