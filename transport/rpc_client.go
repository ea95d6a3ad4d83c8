package transport

import (
	"context"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/transport/peerpb/peerpbconnect"
)

// Client calls other nodes. It is safe for concurrent use and keeps connections open, for each node and address. Large
// reads (ReadLog, and separately segments) have their own connections, so that they do not delay other calls. It
// retries nothing, because only the caller knows which calls are safe to repeat.
//
// Errors match, by errors.Is, the same errors as on the other node, and keep their text, which names the node. Other
// errors are ErrUnreachable if nothing was sent, and vtop.ErrTimeout if the outcome is unknown. If the caller's
// context has ended, they also match context.DeadlineExceeded or context.Canceled.
type Client struct {
	opt     Options
	conns   *connSet
	control *exchange
	bulk    *exchange
	// segments is for sealed segments.
	segments *exchange
	// silence is how long a source of segments may send nothing before the transfer fails.
	silence time.Duration
}

// exchange is one pool of connections with the generated clients that use it.
type exchange struct {
	client *Client
	scheme string
	http   *http.Transport
	peer   peerpbconnect.PeerServiceClient
	repair peerpbconnect.RepairServiceClient
}

// The maximum of idle connections per node, and of all connections per node.
const (
	controlIdle, controlConns = 16, 256
	bulkIdle, bulkConns       = 2, 16
	segmentIdle, segmentConns = 4, 8
)

// NewClient checks the options. Call Close when the Client is no longer needed.
func NewClient(opt Options) (*Client, error) {
	opt, err := opt.withDefaults()
	if err != nil {
		return nil, err
	}
	c := &Client{opt: opt, conns: newConnSet(math.MaxInt, math.MaxInt), silence: silence}
	c.control = c.newExchange(controlIdle, controlConns, MaxMessage)
	c.bulk = c.newExchange(bulkIdle, bulkConns, MaxBulkMessage)
	c.segments = c.newExchange(segmentIdle, segmentConns, 0)
	return c, nil
}

func (c *Client) newExchange(idle, conns, readMax int) *exchange {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	e := &exchange{client: c, http: &http.Transport{
		DialContext:            c.dial,
		DialTLSContext:         c.dial,
		Protocols:              protocols,
		MaxIdleConns:           0,
		MaxIdleConnsPerHost:    idle,
		MaxConnsPerHost:        conns,
		IdleConnTimeout:        keepAliveIdle * 2 / 3, // less than the other side allows
		DisableCompression:     true,
		MaxResponseHeaderBytes: maxHeader,
	}}
	scheme := "http"
	if c.opt.TLS != nil {
		scheme = "https"
	}
	e.scheme = scheme
	options := connect.WithClientOptions(
		connect.WithAcceptCompression("gzip", nil, nil),
		connect.WithReadMaxBytes(readMax),
		connect.WithSendMaxBytes(MaxMessage),
	)
	e.peer = peerpbconnect.NewPeerServiceClient(e, scheme+"://peer", options)
	e.repair = peerpbconnect.NewRepairServiceClient(e, scheme+"://peer", options)
	return e
}

// Close closes all connections; waiting calls return an error.
func (c *Client) Close() error {
	c.conns.close()
	c.control.http.CloseIdleConnections()
	c.bulk.http.CloseIdleConnections()
	c.segments.http.CloseIdleConnections()
	return nil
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

// dial opens a connection for the pool. The HTTP transport passes a context that outlives the call.
func (c *Client) dial(ctx context.Context, _, host string) (net.Conn, error) {
	to, err := targetOf(host)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, HandshakeTimeout)
	defer cancel()
	d := Dialer{opt: c.opt, conns: c.conns}
	conn, err := d.dial(ctx, to, alpnHTTP)
	if err != nil {
		return nil, err
	}
	c.conns.settle(conn, kindHTTP)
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
	if err := checkAnswer(self, to, resp.Header, used.Load()); err != nil {
		_ = resp.Body.Close() // the response is from the wrong node
		return nil, err
	}
	return resp, nil
}

// checkAnswer checks that the response is from the node that was called, and that both nodes have the same generation.
// It does not compare the clusters: the other node does that, because Identify is allowed between clusters.
func checkAnswer(self Self, to Target, header http.Header, c *conn) error {
	hello, err := helloFromHeaders(header)
	if err != nil {
		return err
	}
	var proven vtop.NodeName
	if c != nil {
		proven = c.name
	}
	name := vtop.NodeName(hello.GetName())
	if err := proveName(name, proven, to.Addr); err != nil {
		return err
	}
	if to.Name != "" && name != to.Name {
		return refusef(ErrWrongNode, "got a response from node %q instead of %s", name, to)
	}
	from, err := callerOf(hello, to.Addr, proven)
	if err != nil {
		return err
	}
	return sameGeneration(self, from)
}

// call makes one call and converts its error.
func call[Req, Resp any](ctx context.Context, to Target, what string, req *Req,
	do func(context.Context, *connect.Request[Req]) (*connect.Response[Resp], error)) (*Resp, error) {
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, targetKey{}, to), maxCallTime)
	defer cancel()
	resp, err := do(ctx, connect.NewRequest(req))
	if err != nil {
		return nil, fmt.Errorf("%s to %s: %w", what, to, unwire(err))
	}
	return resp.Msg, nil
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

// Identify asks a node for its identity. The target's name may be empty. The response must describe the node that the
// connection belongs to; otherwise it is refused.
func (c *Client) Identify(ctx context.Context, to Target,
	req *peerpb.IdentifyRequest) (*peerpb.IdentifyResponse, error) {
	return call(ctx, to, "identify", req,
		func(ctx context.Context, r *connect.Request[peerpb.IdentifyRequest]) (*connect.Response[peerpb.IdentifyResponse],
			error) {
			resp, err := c.control.peer.Identify(ctx, r)
			if err != nil {
				return nil, err
			}
			if n := resp.Msg.GetNode(); n != nil && n.GetName() != resp.Header().Get(headerFrom) {
				return nil, refusef(ErrWrongNode, "%s is node %q, but its response describes node %q", to,
					resp.Header().Get(headerFrom), n.GetName())
			}
			return resp, nil
		})
}

// Pledge asks a node without a cluster for its pledge. A node gives only one.
func (c *Client) Pledge(ctx context.Context, to Target, req *peerpb.PledgeRequest) (*peerpb.PledgeResponse, error) {
	return call(ctx, to, "pledge", req, c.control.peer.Pledge)
}

// Join registers this node with the Raft leader.
func (c *Client) Join(ctx context.Context, to Target, req *peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
	return call(ctx, to, "join", req, c.control.peer.Join)
}

// Propose sends a command to the Raft leader.
func (c *Client) Propose(ctx context.Context, to Target, req *peerpb.ProposeRequest) (*peerpb.ProposeResponse, error) {
	return call(ctx, to, "propose", req, c.control.peer.Propose)
}

// ReadIndex asks the Raft leader for a commit index of its own term.
func (c *Client) ReadIndex(ctx context.Context, to Target,
	req *peerpb.ReadIndexRequest) (*peerpb.ReadIndexResponse, error) {
	return call(ctx, to, "read index", req, c.control.peer.ReadIndex)
}

// Fence asks for promises. The response must have one result for each item; otherwise it is refused with ErrInvalid.
func (c *Client) Fence(ctx context.Context, to Target, req *peerpb.FenceRequest) (*peerpb.FenceResponse, error) {
	resp, err := call(ctx, to, "fence", req, c.control.peer.Fence)
	if err == nil && len(resp.GetResults()) != len(req.GetItems()) {
		return nil, refusef(ErrInvalid, "fence of %s: got %d results for %d requests", to, len(resp.GetResults()),
			len(req.GetItems()))
	}
	return resp, err
}

// LogEnds asks for the log ends of replicas. The response must have one result for each item; otherwise it is refused
// with ErrInvalid.
func (c *Client) LogEnds(ctx context.Context, to Target, req *peerpb.LogEndsRequest) (*peerpb.LogEndsResponse, error) {
	resp, err := call(ctx, to, "log ends", req, c.control.peer.LogEnds)
	if err == nil && len(resp.GetResults()) != len(req.GetItems()) {
		return nil, refusef(ErrInvalid, "log ends of %s: got %d results for %d requests", to, len(resp.GetResults()),
			len(req.GetItems()))
	}
	return resp, err
}

// Watermarks asks a leader for the watermarks of ranges that this node follows.
func (c *Client) Watermarks(ctx context.Context, to Target,
	req *peerpb.WatermarksRequest) (*peerpb.WatermarksResponse, error) {
	return call(ctx, to, "watermarks", req, c.control.peer.Watermarks)
}

// ReadLog reads batches. The caller must verify them (I9).
func (c *Client) ReadLog(ctx context.Context, to Target, req *peerpb.ReadLogRequest) (*peerpb.ReadLogResponse, error) {
	return call(ctx, to, "read log", req, c.bulk.peer.ReadLog)
}

// PrepareCompaction asks a follower to store the outputs of a compaction round.
func (c *Client) PrepareCompaction(ctx context.Context, to Target,
	req *peerpb.PrepareCompactionRequest) (*peerpb.PrepareCompactionResponse, error) {
	return call(ctx, to, "prepare compaction", req, c.bulk.peer.PrepareCompaction)
}

// TransferLease asks for one lease to move.
func (c *Client) TransferLease(ctx context.Context, to Target,
	req *peerpb.TransferLeaseRequest) (*peerpb.TransferLeaseResponse, error) {
	return call(ctx, to, "transfer lease", req, c.control.peer.TransferLease)
}
