package transport

import (
	"context"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// Client calls other nodes. It is safe for concurrent use and keeps connections open, for each node and address. Large
// reads (ReadLog, and separately segments) have their own connections, so that they do not delay other calls. It
// retries nothing, because only the caller knows which calls are safe to repeat.
//
// Errors match, by errors.Is, the same errors as on the other node, and keep their text, which names the node. Other
// errors are ErrUnreachable if nothing was sent, and vtop.ErrTimeout if the outcome is unknown. If the caller's
// context has ended, they also match context.DeadlineExceeded or context.Canceled.
type Client struct {
	// Dialer opens the connections of the pools, and streams.
	*Dialer
	// These are the pools for normal calls, bulk calls, long calls and sealed segments.
	control, bulk, long, segments *exchange
	senders                       map[*Method]sender
	// silence is how long a source of segments may send nothing before the transfer fails.
	silence time.Duration
}

// exchange is one pool of connections.
type exchange struct {
	client *Client
	http   *http.Transport
	// maxResponse is the largest response of a call in bytes.
	maxResponse int
}

// The maximum of idle connections per node, and of all connections per node.
const (
	controlIdle, controlConns = 16, 256
	bulkIdle, bulkConns       = 2, 16
	longIdle, longConns       = 32, 48
	segmentIdle, segmentConns = 4, 8
)

// NewClient checks the options. Call Close when the Client is no longer needed.
func NewClient(opt Options) (*Client, error) {
	dialer, err := NewDialer(opt)
	if err != nil {
		return nil, err
	}
	c := &Client{Dialer: dialer, senders: map[*Method]sender{}, silence: silence}
	c.control = c.newExchange(controlIdle, controlConns, MaxMessage)
	c.bulk = c.newExchange(bulkIdle, bulkConns, maxBulk)
	c.long = c.newExchange(longIdle, longConns, MaxMessage)
	c.segments = c.newExchange(segmentIdle, segmentConns, 0)
	for _, m := range methods {
		pool := c.control
		if m.bulk {
			pool = c.bulk
		} else if m.long {
			pool = c.long
		}
		c.senders[m] = m.newSender(pool)
	}
	return c, nil
}

func (c *Client) newExchange(idle, conns, maxResponse int) *exchange {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	return &exchange{client: c, maxResponse: maxResponse, http: &http.Transport{
		DialContext:            c.dialHost,
		DialTLSContext:         c.dialHost,
		Protocols:              protocols,
		MaxIdleConnsPerHost:    idle,
		MaxConnsPerHost:        conns,
		IdleConnTimeout:        keepAliveIdle * 2 / 3, // less than the other side allows
		DisableCompression:     true,
		MaxResponseHeaderBytes: maxHeader,
	}}
}

func (c *Client) scheme() string {
	if c.opt.TLS != nil {
		return "https"
	}
	return "http"
}

// Close closes all connections; waiting calls return an error.
func (c *Client) Close() error {
	c.conns.close()
	c.control.http.CloseIdleConnections()
	c.bulk.http.CloseIdleConnections()
	c.long.http.CloseIdleConnections()
	c.segments.http.CloseIdleConnections()
	return nil
}

// CloseEnded closes the pooled connections to processes that have ended. A machine that loses power does not close its
// connections, so each of them would fail one call after the restart.
func (c *Client) CloseEnded(ended func(Caller) bool) {
	for _, n := range c.conns.noted() {
		if ended(n.from) {
			_ = n.conn.Close() // the pool reads from it, and so notices
		}
	}
}

// The host of the URL has the name and the address of the target, hex-encoded. So the connection pool never uses a
// connection to one node for a call to another node that now has the same address.
const hostSuffix = ":9640"

func hostOf(to Target) string {
	return "n" + hex.EncodeToString([]byte(to.Name)) + ".a" + hex.EncodeToString([]byte(to.Addr)) + hostSuffix
}

func targetOf(host string) (Target, error) {
	name, addr, ok := strings.Cut(strings.TrimSuffix(host, hostSuffix), ".")
	if !ok || !strings.HasPrefix(name, "n") || !strings.HasPrefix(addr, "a") {
		return Target{}, fmt.Errorf("host %q does not encode a target", host)
	}
	n, nerr := hex.DecodeString(name[1:])
	a, aerr := hex.DecodeString(addr[1:])
	return Target{Name: vtop.NodeName(n), Addr: string(a)}, errors.Join(nerr, aerr)
}

// dialHost opens a connection for the pool. The HTTP transport passes a context that outlives the call.
func (c *Client) dialHost(ctx context.Context, _, host string) (net.Conn, error) {
	to, err := targetOf(host)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, HandshakeTimeout)
	defer cancel()
	conn, err := c.dial(ctx, to, alpnHTTP)
	if err != nil {
		return nil, err
	}
	c.conns.setKind(conn, kindHTTP)
	return conn, nil
}

type targetKey struct{}

// Do implements connect.HTTPClient. It identifies this node and checks which node responds.
func (e *exchange) Do(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	to, ok := ctx.Value(targetKey{}).(Target)
	if !ok {
		return nil, errors.New("call without a target")
	}
	self := e.client.opt.Self()
	setHeaders(req.Header, self, to.Name)
	var used atomic.Pointer[conn]
	req = req.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(info httptrace.GotConnInfo) {
			if c, ok := info.Conn.(*conn); ok {
				used.Store(c)
			}
		},
	}))
	req.URL.Host = hostOf(to)
	req.Host = to.Addr
	resp, err := e.http.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if err := e.client.checkAnswer(self, to, resp.Header, used.Load()); err != nil {
		_ = resp.Body.Close() // the response is from the wrong node
		return nil, err
	}
	return resp, nil
}

// checkAnswer checks that the response is from the node that was called, and that both nodes have the same generation.
// It does not compare the clusters: the other node does that, because Identify is allowed between clusters.
func (c *Client) checkAnswer(self Self, to Target, header http.Header, used *conn) error {
	hello, err := helloFromHeaders(header)
	if err != nil {
		return err
	}
	var proven vtop.NodeName
	if used != nil {
		proven = used.name
	}
	from, err := responderOf(hello, to, proven)
	if err != nil {
		return err
	}
	if used != nil {
		c.conns.note(used, from, AccessAny)
	}
	c.opt.noteForeign(self, from)
	return sameGeneration(self, from)
}

// InvokeAt implements Invoker.
func (c *Client) InvokeAt(ctx context.Context, to Target, m *Method, req any) (any, error) {
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, targetKey{}, to), m.timeLimit())
	defer cancel()
	resp, err := c.senders[m](ctx, req)
	if err != nil {
		return nil, fmt.Errorf("%s to %s: %w", m.name, to, unwire(err))
	}
	return resp, nil
}

// newSender returns the calling end of a call on the connections of e.
func newSender[Req, Resp any](e *exchange, m *Method, check func(vtop.NodeName, *Req, *Resp) error) sender {
	client := connect.NewClient[Req, Resp](e, e.client.scheme()+"://peer"+m.path,
		connect.WithAcceptCompression("gzip", nil, nil),
		connect.WithReadMaxBytes(e.maxResponse),
		connect.WithSendMaxBytes(MaxMessage),
	)
	return func(ctx context.Context, req any) (any, error) {
		resp, err := client.CallUnary(ctx, connect.NewRequest(req.(*Req)))
		if err == nil && check != nil {
			err = check(vtop.NodeName(resp.Header().Get(headerFrom)), req.(*Req), resp.Msg)
		}
		if err != nil {
			return nil, err
		}
		return resp.Msg, nil
	}
}

// unwire converts the error of a failed call to one that callers can check with errors.Is.
func unwire(err error) error {
	var peer *PeerError
	if errors.As(err, &peer) || errors.Is(err, ErrUnreachable) {
		return plain(err)
	}
	if refused := certificateRefused(plain(err)); refused != nil {
		return refused
	}
	var ce *connect.Error
	if errors.As(err, &ce) {
		for _, d := range ce.Details() {
			if v, derr := d.Value(); derr == nil {
				if detail, ok := v.(*peerpb.ErrorDetail); ok {
					return errorOfDetail(detail)
				}
			}
		}
		switch ce.Code() {
		case connect.CodeUnimplemented:
			return fmt.Errorf("%w: %s", ErrUnimplemented, ce.Message())
		case connect.CodeInvalidArgument, connect.CodeResourceExhausted:
			return fmt.Errorf("%w: %s", ErrInvalid, ce.Message())
		case connect.CodeCanceled:
			return fmt.Errorf("%w: %w", vtop.ErrTimeout, context.Canceled)
		case connect.CodeDeadlineExceeded:
			return fmt.Errorf("%w: %w", vtop.ErrTimeout, context.DeadlineExceeded)
		}
	}
	return fmt.Errorf("%w: %w", vtop.ErrTimeout, plain(err))
}

// certificateRefused returns an error if the other side has refused this node's certificate; nil if err has another
// cause. With TLS 1.3, this side learns of the refusal only after its own handshake has finished, so it looks like a
// failed call.
func certificateRefused(err error) error {
	var alert tls.AlertError
	if !errors.As(err, &alert) {
		return nil
	}
	return fmt.Errorf("%w: the other side refused this node's certificate: %w", ErrUnreachable, err)
}

// plain removes connect's wrapping, which would add a misleading "unavailable" to the text.
func plain(err error) error {
	var ce *connect.Error
	if errors.As(err, &ce) && ce.Unwrap() != nil {
		return ce.Unwrap()
	}
	return err
}
