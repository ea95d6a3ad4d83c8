package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/socket"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// Dialer opens Raft and stream connections. It is safe for concurrent use, and keeps track of its open connections.
type Dialer struct {
	opt   Options
	conns *connSet
}

// NewDialer checks the options. Call Close when the Dialer is no longer needed.
func NewDialer(opt Options) (*Dialer, error) {
	opt, err := opt.withDefaults()
	if err != nil {
		return nil, err
	}
	return &Dialer{opt: opt, conns: newConnSet(math.MaxInt, math.MaxInt)}, nil
}

// Close closes all open connections. Later dials return vtop.ErrClosed.
func (d *Dialer) Close() error {
	d.conns.close()
	return nil
}

// DialStream opens a stream. It returns when the other side has accepted or refused it, after HandshakeTimeout at
// most. If no connection could be opened, the error matches ErrUnreachable.
func (d *Dialer) DialStream(ctx context.Context, to Target, p Purpose) (*Stream, error) {
	c, peer, err := d.greet(ctx, to, p)
	if err != nil {
		return nil, fmt.Errorf("stream to %s: %w", to, err)
	}
	// Calls and Raft have their own deadlines. This limit would end them early: after one lost keep-alive probe, or while
	// the other side reads nothing.
	socket.LimitUnacknowledged(c.raw, WriteTimeout)
	d.conns.setKind(c, kindStream)
	return newStream(c, peer), nil
}

// greet dials, sends the hello and checks the reply.
func (d *Dialer) greet(ctx context.Context, to Target, p Purpose) (*conn, Caller, error) {
	preamble, alpn := preambleStream, alpnStream
	if p == peerpb.Purpose_PURPOSE_RAFT {
		preamble, alpn = preambleRaft, alpnRaft
	}
	ctx, cancel := context.WithTimeout(ctx, HandshakeTimeout)
	defer cancel()
	c, err := d.dial(ctx, to, alpn)
	if err != nil {
		return nil, Caller{}, err
	}
	stop := context.AfterFunc(ctx, func() { deadline(c, time.Unix(1, 0)) })
	defer stop()
	peer, err := d.hello(c, to, p, preamble)
	if err == nil && !stop() {
		err = context.Cause(ctx) // stop came too late: the connection has an expired deadline, or soon will
	}
	if err != nil {
		_ = c.Close() // err is the one to report
		if ctx.Err() != nil && !errors.Is(err, ctx.Err()) {
			err = fmt.Errorf("%w: %w", ctx.Err(), err)
		}
		return nil, Caller{}, err
	}
	return c, peer, nil
}

func (d *Dialer) hello(c *conn, to Target, p Purpose, preamble string) (Caller, error) {
	self := d.opt.Self()
	if err := writeMessage(c, preamble, helloOf(self, to, p)); err != nil {
		return Caller{}, brokenError("send hello", err)
	}
	reply := new(peerpb.HelloReply)
	if err := readMessage(c, reply); err != nil {
		var refusal *PeerError
		if errors.As(err, &refusal) {
			return Caller{}, err
		}
		return Caller{}, brokenError("got no reply to hello; check that the other side is vtopd, and that both use TLS with "+
			"the same authority", err)
	}
	return checkReply(self, to, reply, c.name)
}

// dial opens a connection and does the TLS handshake.
func (d *Dialer) dial(ctx context.Context, to Target, alpn string) (*conn, error) {
	raw, err := d.opt.Dialer.DialContext(ctx, "tcp", to.Addr)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	c := d.conns.add(raw)
	if c == nil {
		return nil, fmt.Errorf("dial: %w", vtop.ErrClosed)
	}
	if d.opt.TLS == nil {
		return c, nil
	}
	err = c.secure(ctx, tls.Client(c.raw, d.opt.TLS.ClientConfig(to.Name, alpn)))
	if err == nil {
		return c, nil
	}
	_ = c.Close() // err is the one to report
	if errors.Is(err, tlsid.ErrWrongName) {
		return nil, refusef(ErrWrongNode, "%s: %v", to, err)
	}
	return nil, fmt.Errorf("%w: tls handshake with %s failed (does it use --tls-* with the same authority?): %w",
		ErrUnreachable, to, err)
}
