package kafka

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/internal/base/socket"
	"github.com/vtop-log/vtop/internal/base/traffic"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/kafka/internal/detour"
)

// conn is one client connection. It has a reader and a writer goroutine, each with its own parts. The reader passes
// requests to the writer through the queue.
type conn struct {
	// Set once.
	server *Server
	port   *port
	socket *outlet  // the TCP connection
	nc     net.Conn // socket, or TLS on top of it; handshake sets it before the writer starts
	opened time.Time
	ip     string
	ctx    context.Context // canceled when the connection closes
	cancel context.CancelCauseFunc
	evict  func() // answers the recall of a claim by closing the connection
	// traffic is the entry in the list of clients.
	traffic *traffic.Conn
	detour  *detour.Conn

	// Used by several goroutines.
	session  session
	queue    queue
	throttle throttle
	// groups separates the commits and leaves of consumers from those of operators, for the audit trail.
	groups groupUse
	// shares has the sessions of share consumers that end with the connection.
	shares queues.Connection
	// next keeps a stopping node open for this client: see RedirectClients.
	next nextRequest
	// waiting and silent are the places in serverLogins.waiting and Server.silent.
	waiting, silent listPlace

	// Owned by the reader.
	login  login
	intake produceIntake

	// Owned by the writer.
	answers produceAnswers
	fetches fetchState
	pacer   pacer
}

// The sizes of the buffers that an idle connection keeps.
const (
	readBuffer     = 16 << 10
	smallResponses = 8 << 10
)

func newConn(s *Server, p *port, nc net.Conn, ip string) *conn {
	c := &conn{server: s, port: p, ip: ip, socket: &outlet{Conn: socket.Direct(nc)}, opened: time.Now(),
		throttle: throttle{server: s}, fetches: fetchState{limit: s.cfg.FetchBytes, reading: unproven},
		pacer: pacer{timer: time.NewTimer(time.Hour), draining: s.draining}}
	c.nc, c.evict, c.socket.recall, c.intake.expanding = c.socket, c.closeForMemory, c.socket.interrupt,
		c.intake.exposeAdmission
	c.ctx, c.cancel = context.WithCancelCause(s.ctx)
	c.login = login{server: s, port: p, ip: ip, session: &c.session, admitted: c.stopWaiting}
	c.queue.init(s.cfg.MaxInFlight)
	c.pacer.timer.Stop()
	c.session.client.Host, _ = netip.ParseAddr(ip) // without an address, only the ACLs for all hosts apply
	c.session.setPrincipal(acl.Anonymous, s.cfg.SuperUsers)
	c.traffic = s.traffic.Open(ip, c.opened)
	c.detour = s.detours.Open(c.traffic, c.opened)
	return c
}

var errEvicted = errors.New("other clients need the memory")

func (c *conn) closeForMemory() {
	c.cancel(asCanceled(errEvicted))
	c.socket.Close()
}

// serve runs the connection until it ends, and waits for both its goroutines.
func (c *conn) serve() {
	in, err := c.handshake()
	written := make(chan struct{})
	go func() {
		defer close(written)
		if err := c.write(); err != nil {
			c.cancel(asCanceled(err))
			c.nc.Close() // wakes the reader
		}
	}()
	if err == nil {
		err = c.read(in)
	}
	c.server.quotas.disconnect(c.throttle.client)
	if !errors.Is(err, errStopped) && !errors.Is(err, errLogin) { // these two still send the pending responses
		c.cancel(asCanceled(err)) // ends any fetch that still waits for this client
	}
	c.queue.close()
	c.queue.wake.Send()
	<-written
	c.queue.deadline.Stop()
	if c.fetches.set != nil {
		c.fetches.set.Clear()
	}
	for f := c.queue.pop(); f != nil; f = c.queue.pop() { // requests that the writer did not process
		c.finish(f)
	}
	if errors.Is(err, errLogin) {
		c.login.linger(c.socket)
	} else if errors.Is(err, errStopped) {
		c.resetOnClose()
	}
	c.nc.Close()
	if cause := context.Cause(c.ctx); cause != nil {
		err = cause
	}
	c.cancel(err)
	c.endShareSessions(err)
	c.traffic.Close(time.Now())
	c.logEnd(err)
}

// asCanceled wraps the reason why a connection closed, so that requests still in progress see a cancellation.
func asCanceled(err error) error { return fmt.Errorf("%w: %w", context.Canceled, err) }

func (c *conn) logEnd(err error) {
	switch {
	case err == nil, errors.Is(err, io.EOF), errors.Is(err, errStopped), errors.Is(err, net.ErrClosed):
	case errors.Is(err, errLogin), errors.Is(err, errUndecided), errors.Is(err, errSession): // already reported
	case errors.Is(err, errCutOff): // the node logs that once
	case errors.Is(err, errEvicted):
		c.server.metrics.evictedConns.Inc()
		c.server.remoteLog.Log(hclog.Warn, c.nc.RemoteAddr().String(),
			"closed the connection of a slow client because others need its memory; see --kafka-request-memory",
			"limit", c.server.cfg.RequestBytes)
	case errors.Is(err, errHandshake):
		c.server.metrics.badHandshakes.Inc()
		c.server.remoteLog.Log(hclog.Info, c.nc.RemoteAddr().String(), "TLS handshake failed", "error", err)
	case errors.Is(err, cluster.ErrLateEnding):
		c.server.remoteLog.Log(hclog.Info, c.nc.RemoteAddr().String(),
			"closed a connection whose request may be delayed; a waiting client will repeat it", "error", err)
	case errors.Is(err, errFrame), errors.Is(err, errMalformed), errors.Is(err, errUnserved):
		c.server.metrics.badFrames.Inc()
		c.server.remoteLog.Log(hclog.Info, c.nc.RemoteAddr().String(), "closed a connection after an invalid request",
			"error", err)
	default:
		c.server.log.Debug("connection ended", "remote", c.nc.RemoteAddr(), "error", err)
	}
}

// read reads requests until the connection closes. It admits Produce requests, runs SASL requests, and queues
// every request for the writer.
func (c *conn) read(in io.Reader) error {
	r := frameReader{conn: c, in: bufio.NewReaderSize(in, readBuffer)}
	for first := true; ; first = false {
		if err := c.throttle.awaitUnmuted(c.ctx); err != nil {
			return err
		}
		if err := r.awaitFrame(); err != nil {
			return err
		}
		if err := c.queue.awaitRoom(c.ctx); err != nil {
			return err
		}
		f, err := r.readFrame()
		if err != nil {
			return err
		}
		if first {
			c.server.mu.Lock()
			c.silent.leave()
			c.server.mu.Unlock()
		}
		c.server.metrics.bytesIn.Add(float64(f.size + 4))
		if err := c.queue.takeSlot(c.ctx, f); err != nil {
			return err
		}
		switch {
		case f.api.key == kmsg.Produce:
			err = c.admitProduce(f)
		case f.api.isSASL():
			err = c.answerSASL(f)
		}
		if err != nil {
			c.finish(f)
			return err
		}
		c.traffic.Request(c.session.client.Principal, f.client, f.at)
		c.queue.enqueue(f)
		if c.login.failed {
			return errLogin
		}
	}
}

// write responds to requests in order until the queue is closed. It combines ready responses into one write.
func (c *conn) write() error {
	out := c.server.pool.get(smallResponses)
	defer func() { c.server.pool.put(out) }()
	for {
		f, closed := c.queue.head()
		switch {
		case f == nil && closed:
			return c.flush(out)
		case f == nil || !f.ready():
			if err := c.park(f, out); err != nil {
				return err
			}
			continue
		}
		c.queue.pop()
		err := c.answer(f, out)
		if err == nil {
			err = c.pacer.pace(c.ctx, f)
		}
		if err == nil && (f.work.bytes > 0 || len(out.b) >= firstChunk) {
			err = c.flushLarge(f, out)
		} else if err == nil && c.pacer.failures == errorsBeforePacing {
			err = c.flush(out) // the response must not wait through the next one's delay
		}
		c.finish(f)
		if err != nil {
			return errors.Join(err, c.flush(out))
		}
	}
}

// flushLarge writes out, which ends with the response to f. It reserves the size of out in the work budget meanwhile,
// and leaves the connection with a small buffer.
func (c *conn) flushLarge(f *frame, out *buffer) error {
	f.release()
	f.work.budget = c.server.work // a bare SASL message has none yet
	f.work.resize(min(int64(cap(out.b)), c.server.work.spared))
	f.work.expose(c.evict)
	err := c.flush(out)
	if cap(out.b) > firstChunk {
		large := c.server.pool.get(smallResponses)
		large.b, out.b = out.b, large.b
		c.server.pool.put(large)
	}
	return err
}

// park flushes the ready responses and waits for more work. f is the oldest request, or nil.
func (c *conn) park(f *frame, out *buffer) error {
	if err := c.flush(out); err != nil {
		return err
	}
	if f != nil {
		c.queue.deadline.Reset(time.Until(f.produce.deadline))
	}
	select {
	case <-c.queue.wake:
		return nil
	case <-c.ctx.Done():
		return context.Cause(c.ctx)
	}
}

// answer appends the response to one request to out. If the response may be slow or large, it flushes out first.
func (c *conn) answer(f *frame, out *buffer) (err error) {
	switch {
	case f.produce != nil:
		err = c.answers.answer(f, out)
	case f.response != nil:
		out.b = append(out.b, f.response.b...)
	case f.api.key == kmsg.Fetch:
		if err = c.flush(out); err == nil {
			err = c.answerFetch(f)
		}
	case f.api.key == kmsg.ShareFetch:
		if err = c.flush(out); err == nil {
			err = c.answerShareFetch(f)
		}
	default:
		if err = c.flush(out); err == nil {
			err = c.answerOther(f, out)
		}
	}
	c.server.metrics.answered(f)
	c.next.note(f, c.opened)
	return err
}

// answerOther handles every request except Produce and the fetches. For a request with many elements, it reserves
// memory in the work budget until the response has been written.
func (c *conn) answerOther(f *frame, out *buffer) error {
	if f.unsupported {
		c.noteNewerSoftware(f.buf.b)
		out.appendResponse(f, unsupportedApiVersions(c.server.apis))
		return nil
	}
	if err := c.pacer.awaitBackOff(c.ctx, f, &c.queue); err != nil {
		return err
	}
	elements, err := f.api.check(f.version, f.flexible, f.body)
	if err != nil {
		return err
	}
	if err := f.work.acquire(c.ctx, int64(elements-freeElements)*elementCost, unproven); err != nil {
		return err
	}
	req, err := f.decode()
	if err != nil {
		return err
	}
	if f.api.parks() {
		f.work.release()
	}
	repeated := cleanRequest(req, c.server.node.State())
	if needsRefresh(req, c.server.node.State()) && c.server.node.Ready() == nil {
		f.refresh()
	}
	call := c.newCall(f)
	resp, err := f.api.run(call, req)
	if err != nil {
		return err
	}
	call.spread()
	cleanResponse(resp, repeated)
	out.appendResponse(f, resp)
	return nil
}

// decode decodes a request body that has passed the guard.
func (f *frame) decode() (kmsg.Request, error) {
	req := f.api.newRequest(f.version)
	if err := req.ReadFrom(f.body); err != nil {
		return nil, errors.Join(errMalformed, err, errors.New(f.api.name))
	}
	return req, nil
}

// appendResponse encodes the response to f: length, correlation id, an empty tag section if the header is flexible, and
// the body.
func (out *buffer) appendResponse(f *frame, resp kmsg.Response) {
	at := len(out.b)
	out.b = binary.BigEndian.AppendUint32(out.b, 0)
	out.b = binary.BigEndian.AppendUint32(out.b, uint32(f.corr))
	if f.flexible && f.api.key != kmsg.ApiVersions {
		out.b = append(out.b, 0)
	}
	out.b = resp.AppendTo(out.b)
	binary.BigEndian.PutUint32(out.b[at:], uint32(len(out.b)-at-4))
}

// flush writes out to the socket and empties it.
func (c *conn) flush(out *buffer) error {
	if len(out.b) == 0 {
		return nil
	}
	c.nc.SetWriteDeadline(c.writeDeadline(len(out.b)))
	n, err := c.nc.Write(out.b)
	c.server.metrics.bytesOut.Add(float64(n))
	out.b = out.b[:0]
	return err
}

// writeDeadline returns the time by which the client must have read a response of n bytes.
func (c *conn) writeDeadline(n int) time.Time {
	const slowest = 32 << 10 // bytes per second
	return time.Now().Add(c.server.cfg.WriteTimeout + time.Duration(n/slowest)*time.Second)
}

// finish releases the resources of a request. The last owner of the frame must call it exactly once.
func (c *conn) finish(f *frame) {
	f.release()
	f.work.release()
	c.queue.ranges.Add(-f.ranges)
	if f.produce != nil {
		c.server.recycle(f.produce)
		f.produce = nil
	}
	<-c.queue.slots
}

// call is the argument of a request handler. Its context is canceled when the connection closes.
type call struct {
	context.Context
	server *Server
	node   Node
	frame  *frame
	// topicErrs has the results of authorizeTopic.
	topicErrs map[string]error
}

// within returns a context with the client's timeout, capped at MaxTimeout. Without one it uses AdminTimeout.
func (c *call) within(millis int32) (context.Context, context.CancelFunc) {
	d := c.server.cfg.AdminTimeout
	if millis > 0 {
		d = min(time.Duration(millis)*time.Millisecond, c.server.cfg.MaxTimeout)
	}
	return context.WithTimeout(c, d)
}
