package transport

import (
	"context"
	"net/http"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/limits"
)

// Call is one call between nodes, with the types of its messages. The table of calls is in calls.go.
type Call[Req, Resp any] struct{ *Method }

// Method is the part of a Call that does not depend on the types of its messages.
type Method struct {
	// path is the path of the URL. name names the call in errors.
	path, name string
	access     Access
	// maxRequest is the largest request in bytes; default MaxControl.
	maxRequest int
	// bulk calls may be slow or large, so they have their own connections.
	bulk bool
	// long calls wait for something outside the cluster, for up to limits.LongCall. They have their own connections, so that
	// they never delay a promotion or a repair.
	long bool

	newSender  func(*exchange) sender
	newHandler func(*Mux) http.Handler
}

// timeLimit is the longest time of a call, on both sides.
func (m *Method) timeLimit() time.Duration {
	if m.long {
		return limits.LongCall
	}
	return maxCallTime
}

// sender and answerer are the two ends of a call. req and resp point to its messages.
type (
	sender   func(ctx context.Context, req any) (resp any, err error)
	answerer func(ctx context.Context, from Caller, req any) (resp any, err error)
)

// methods lists all calls.
var methods []*Method

// newCall adds a call to methods. If check is set, the calling side runs it on each response. It refuses a response
// that does not match the request or contradicts itself. from is the node that has responded.
func newCall[Req, Resp any](m Method, check func(from vtop.NodeName, req *Req, resp *Resp) error) Call[Req, Resp] {
	m.newSender = func(e *exchange) sender { return newSender(e, &m, check) }
	m.newHandler = func(mux *Mux) http.Handler { return newHandler[Req, Resp](mux, &m) }
	methods = append(methods, &m)
	return Call[Req, Resp]{&m}
}

// Handle registers the function that answers the call. The function is called concurrently. Its context ends with the
// caller's deadline, with the connection, or when the Mux is closed. Its errors are encoded with the table in errors.go
// and keep their text.
//
// The Mux has already checked the caller's cluster, generation and target, and with TLS its name. The function must
// check whether the caller's incarnation and storage id are current.
func (c Call[Req, Resp]) Handle(m *Mux, answer func(context.Context, Caller, *Req) (*Resp, error)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.answers[c.Method] = func(ctx context.Context, from Caller, req any) (any, error) {
		return answer(ctx, from, req.(*Req))
	}
}

// Call makes the call to the node with the given name.
func (c Call[Req, Resp]) Call(ctx context.Context, via Peers, to vtop.NodeName, req *Req) (*Resp, error) {
	return typed[Resp](via.Invoke(ctx, to, c.Method, req))
}

// CallAt makes the call to the node at the given address.
func (c Call[Req, Resp]) CallAt(ctx context.Context, via Invoker, to Target, req *Req) (*Resp, error) {
	return typed[Resp](via.InvokeAt(ctx, to, c.Method, req))
}

func typed[Resp any](resp any, err error) (*Resp, error) {
	if err != nil {
		return nil, err
	}
	return resp.(*Resp), nil
}

// Invoker carries the calls of Call.CallAt. Client implements it; tests replace it to inject faults.
type Invoker interface {
	InvokeAt(ctx context.Context, to Target, m *Method, req any) (resp any, err error)
}

// Peers carries the calls of Call.Call, and reads sealed segments. Nodes implements it; the simulation replaces it. The
// methods are called concurrently, and return when ctx ends. Their errors are those of Client.
type Peers interface {
	Invoke(ctx context.Context, to vtop.NodeName, m *Method, req any) (resp any, err error)
	FetchRange(ctx context.Context, to vtop.NodeName, seg SegmentRef, off int64, buf []byte) (Fetched, error)
	FetchManifest(ctx context.Context, to vtop.NodeName, seg SegmentRef, limit int) ([]byte, error)
}
