package storm

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// requestTimeout is the default of the Java client.
const requestTimeout = 30 * time.Second

type client struct {
	*Config
	index   int
	id      string
	passed  int64
	refused *atomic.Int64

	conn net.Conn
	// keep stops the closing of conn at the end of the storm.
	keep func() bool
	buf  []byte
}

func (c *client) connect(ctx context.Context, addr string) (err error) {
	c.disconnect()
	conn, err := (&net.Dialer{Timeout: requestTimeout}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	c.conn, c.keep = conn, context.AfterFunc(ctx, func() { _ = conn.Close() })
	if c.Login == nil {
		return nil
	}
	return c.logIn(addr)
}

func (c *client) disconnect() {
	if c.conn != nil {
		c.keep()
		_ = c.conn.Close()
		c.conn = nil
	}
}

func (c *client) connectToAny(ctx context.Context) error {
	return c.connect(ctx, c.Seeds[rand.IntN(len(c.Seeds))])
}

func (c *client) connectTo(ctx context.Context, host string, port int32) error {
	return c.connect(ctx, net.JoinHostPort(host, strconv.Itoa(int(port))))
}

// The kinds of coordinators.
const groupCoordinator, transactionCoordinator = 0, 1

func (c *client) connectToCoordinator(ctx context.Context, kind int8) error {
	if err := c.connectToAny(ctx); err != nil {
		return err
	}
	resp, err := ask(c, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: c.id, CoordinatorType: kind},
		func(r *kmsg.FindCoordinatorResponse) int16 { return r.ErrorCode })
	if err != nil {
		return err
	}
	return c.connectTo(ctx, resp.Host, resp.Port)
}

// ask repeats a request until it is not refused. code returns the error code of a response.
func ask[R kmsg.Response](c *client, req kmsg.Request, code func(R) int16) (resp R, _ error) {
	for {
		resp = req.ResponseKind().(R)
		if err := c.exchange(req, resp); err != nil {
			return resp, err
		}
		err := kerr.ErrorForCode(code(resp))
		switch {
		case errors.Is(err, kerr.CoordinatorLoadInProgress), errors.Is(err, kerr.ThrottlingQuotaExceeded),
			errors.Is(err, kerr.RequestTimedOut) && req.Key() == kmsg.IncrementalAlterConfigs.Int16():
			c.refused.Add(1)
		case !errors.Is(err, kerr.ConcurrentTransactions):
			return resp, err
		}
	}
}

func (c *client) exchange(req kmsg.Request, resp kmsg.Response) error {
	if err := c.conn.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
		return err
	}
	c.buf = kmsg.NewRequestFormatter(kmsg.FormatterClientID(c.Name)).AppendRequest(c.buf[:0], req, 1)
	if _, err := c.conn.Write(c.buf); err != nil {
		return err
	}
	if _, err := io.ReadFull(c.conn, c.buf[:4]); err != nil {
		return err
	}
	size := int(binary.BigEndian.Uint32(c.buf))
	c.buf = slices.Grow(c.buf[:0], size)[:size]
	if _, err := io.ReadFull(c.conn, c.buf); err != nil {
		return err
	}
	if resp.IsFlexible() {
		return resp.ReadFrom(c.buf[5:]) // after the correlation id and the empty tags
	}
	return resp.ReadFrom(c.buf[4:])
}
