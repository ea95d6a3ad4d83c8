package kafka

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	// errFrame means an invalid length or header. The connection is closed.
	errFrame = errors.New("bad frame")
	// errUnserved means an unsupported API key or version. The protocol has no response for that.
	errUnserved = errors.New("unsupported request")
)

// firstChunk is how many bytes of a frame a connection may read without reserving them in the request budget.
const firstChunk = 64 << 10

// minFrame is the shortest request: key, version, correlation id.
const minFrame = 8

// frame is one request as received. release frees its memory.
type frame struct {
	conn *conn
	buf  *buffer
	// memory covers buf if that is larger than firstChunk. work covers the decoded request and a large response.
	memory, work claim

	api     *api
	version int16
	corr    int32
	// client is the client id, truncated to maxClientID; it may be empty. quota has the buckets of the client.
	client string
	quota  *quotaClient
	// body is what follows the request header.
	body     []byte
	flexible bool
	// size is the length of the frame, and at is the time when its last byte arrived.
	size int
	at   time.Time
	// produce is set on a Produce that was admitted, and ranges is its share of conn.queue.ranges.
	produce *produceCall
	ranges  int64
	// failed is set if any part of the response has an error, and succeeded if any part has none. See pacer.pace.
	failed, succeeded bool
	// askedLeader is set once catchUpOnce has run, and catchUpErr is its result.
	askedLeader bool
	catchUpErr  error
	// refreshed is set once refresh has run, and refreshErr is its result. madeChange is set once a change has succeeded.
	refreshed, madeChange bool
	refreshErr            error
	// unsupported marks an ApiVersions request of an unsupported version. Only that API responds in this case.
	unsupported bool
	// response is set on a SASL request, which the reader has already run. bare marks one without a request header.
	response *buffer
	bare     bool
}

func (f *frame) release() {
	if f.buf == nil {
		return
	}
	f.conn.server.pool.put(f.buf)
	f.memory.release()
	f.buf, f.body = nil, nil
	f.conn.queue.holdBytes(-f.footprint())
}

// footprint is the size of the frame, or of the smallest buffer.
func (f *frame) footprint() int { return max(f.size, 1<<minClass) }

// note records the outcome of one part of the response.
func (f *frame) note(failed bool) {
	f.failed = f.failed || failed
	f.succeeded = f.succeeded || !failed
}

// frameReader cuts the bytes of a connection into frames. The connection's reader goroutine owns it.
type frameReader struct {
	conn     *conn
	in       *bufio.Reader
	received int64 // bytes of all complete frames so far
}

// awaitFrame waits for the first bytes of the next request. A client with a pending request or a locked record does not
// count as idle.
func (r *frameReader) awaitFrame() error {
	c := r.conn
	for {
		if c.server.isDraining() {
			return errStopped
		}
		if r.in.Buffered() < 4 {
			c.nc.SetReadDeadline(time.Now().Add(c.server.cfg.IdleTimeout))
			if c.server.isDraining() { // Close may have set its deadline before ours
				return errStopped
			}
		}
		_, err := r.in.Peek(4)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, os.ErrDeadlineExceeded) && (c.server.isDraining() || len(c.queue.slots) > 0 || c.holdsRecords()):
		default:
			return err
		}
	}
}

// readFrame reads the next request. It does not trust the declared length for allocation: it validates the length,
// then doubles the buffer as bytes arrive. Only a connection that has already sent that many bytes gets the full
// buffer up front. A buffer larger than firstChunk is reserved in the request budget, so the reader waits under
// overload.
func (r *frameReader) readFrame() (*frame, error) {
	c := r.conn
	head, err := r.in.Peek(4)
	if err != nil {
		return nil, err
	}
	n := int(int32(binary.BigEndian.Uint32(head)))
	if c.login.bare {
		return r.readBare(n)
	}
	if n < minFrame || n > c.server.cfg.MaxProduceFrame {
		return nil, fmt.Errorf("%w: length %d: must be %d to %d%s", errFrame, n, minFrame, c.server.cfg.MaxProduceFrame,
			guessProtocol(head))
	}
	r.extendRead()
	if head, err = r.in.Peek(8); err != nil {
		return nil, err
	}
	key, version := kmsg.Key(binary.BigEndian.Uint16(head[4:])), int16(binary.BigEndian.Uint16(head[6:]))
	f, err := r.identify(key, version)
	if err != nil {
		return nil, err
	}
	if key == kmsg.SASLAuthenticate && n > c.login.maxFrame() {
		return nil, r.refuseOversized(f, n)
	}
	if err := c.login.screen(f, n); err != nil {
		return nil, err
	}
	if key != kmsg.Produce && n > c.server.cfg.MaxFrame {
		return nil, fmt.Errorf("%w: %s has %d bytes; the limit is %d", errFrame, f.api.name, n, c.server.cfg.MaxFrame)
	}
	if err := r.receive(f, n); err != nil {
		return nil, err
	}
	if err := f.header(); err != nil {
		f.release()
		return nil, err
	}
	return f, nil
}

// extendRead renews the read deadline for the rest of the current frame.
func (r *frameReader) extendRead() {
	r.conn.nc.SetReadDeadline(time.Now().Add(r.conn.server.cfg.FrameTimeout))
}

// receive skips the length, and reads the n bytes of a frame within the server's budget.
func (r *frameReader) receive(f *frame, n int) error {
	if _, err := r.in.Discard(4); err != nil {
		return err
	}
	f.size, f.buf = n, r.conn.server.pool.get(min(n, firstChunk))
	r.conn.queue.holdBytes(f.footprint())
	if err := r.readBody(f, n); err != nil {
		f.release()
		return err
	}
	f.at = time.Now()
	return nil
}

// identify looks up the API before the body is read, so that its size limit can be enforced.
func (r *frameReader) identify(key kmsg.Key, version int16) (*frame, error) {
	c := r.conn
	a := c.server.api(key)
	if a == nil {
		return nil, fmt.Errorf("%w: api key %d version %d", errUnserved, key, version)
	}
	f := &frame{conn: c, api: a, version: version}
	f.memory.budget, f.work.budget = c.server.requests, c.server.work
	f.memory.client, f.work.client = c.ip, c.ip
	if version < a.min || version > a.max {
		if key != kmsg.ApiVersions {
			return nil, fmt.Errorf("%w: %s version %d: must be %d to %d", errUnserved, a.name, version, a.min, a.max)
		}
		f.unsupported = true
	}
	return f, nil
}

func (r *frameReader) readBody(f *frame, n int) error {
	if err := r.fill(f, min(n, firstChunk)); err != nil {
		return err
	}
	const step = 1 << 20 // each step must arrive within FrameTimeout
	for have := len(f.buf.b); have < n; have = len(f.buf.b) {
		if have >= int(f.memory.bytes) {
			if err := r.enlarge(f, n); err != nil {
				return err
			}
		}
		r.extendRead()
		if err := r.fill(f, min(have+step, int(f.memory.bytes))); err != nil {
			return err
		}
	}
	r.received += int64(n)
	return nil
}

// enlarge reserves and allocates more room for a frame of n bytes.
func (r *frameReader) enlarge(f *frame, n int) error {
	room, rank := int64(min(n, 2*len(f.buf.b))), unproven
	if r.received >= int64(n) {
		room, rank = int64(n), knownFast
	}
	if err := f.memory.acquirePart(r.conn.ctx, room-f.memory.bytes, int64(n)-f.memory.bytes, rank); err != nil {
		return err
	}
	f.memory.expose(r.conn.evict)
	f.buf = r.conn.server.pool.grow(f.buf, int(room))
	return nil
}

// fill reads until the buffer holds n bytes. The buffer must have the capacity.
func (r *frameReader) fill(f *frame, n int) error {
	have := len(f.buf.b)
	f.buf.b = f.buf.b[:n]
	_, err := io.ReadFull(r.in, f.buf.b[have:])
	return err
}

// header parses the request header: key, version, correlation id, client id, and tags in flexible versions.
func (f *frame) header() error {
	b := f.buf.b
	f.corr = int32(binary.BigEndian.Uint32(b[4:]))
	if f.unsupported {
		return nil
	}
	f.flexible = f.version >= f.api.flexibleMin
	g := guard{src: b[8:], version: f.version}
	err := g.sized(2, true) // the client id is never compact
	if err == nil {
		f.conn.throttle.identifyClient(f, f.conn.session.client.Principal, clientID(b[8:], len(g.src)))
	}
	if err == nil && f.flexible {
		g.flexible = true
		err = g.tagSection()
	}
	if err != nil {
		return fmt.Errorf("%w: header of %s version %d: %w", errMalformed, f.api.name, f.version, err)
	}
	f.body = g.src
	return nil
}

// clientID returns the client id at the start of b, given the number of bytes that follow it. Null becomes empty.
func clientID(b []byte, rest int) []byte { return b[2 : len(b)-rest] }

// guessProtocol recognizes other protocols by their first bytes, to help an operator find a client on the wrong port.
func guessProtocol(head []byte) string {
	switch {
	case head[0] == 0x16 && head[1] == 3:
		return " (looks like a TLS client on a plaintext port)"
	case string(head) == "GET " || string(head) == "POST" || string(head) == "HEAD" || string(head) == "PUT ":
		return " (looks like HTTP)"
	}
	return ""
}
