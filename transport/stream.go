package transport

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/peerpb"
)

const (
	// frameHead is the size of the type byte and the u32 body length in front of each body.
	frameHead = 5
	// sendBuffer is how many bytes Send collects before it writes without a Flush.
	sendBuffer = 64 << 10
	// directWrite is the payload size from which a second slice is cheaper than copying into the buffer.
	directWrite = 16 << 10
	// writeChunk is the number of bytes that must be written within one WriteTimeout.
	writeChunk = 1 << 20
	// recvBuffer is the size of the read buffer of one stream.
	recvBuffer = 32 << 10
)

// Stream is a connection that carries typed frames. The Send methods and Flush may be called concurrently with each
// other and with Recv. Recv itself must not be called concurrently.
//
// Frames are collected in a buffer of 64 KiB until Flush is called or the buffer is full. A write error is final: all
// later sends return it. There is no queue behind the buffer. If a peer reads too slowly, Send and Flush block, and
// after WriteTimeout without progress the stream fails (I13).
type Stream struct {
	c      *conn
	peer   Caller
	in     *bufio.Reader
	closed atomic.Bool

	// These fields belong to Recv.
	deadline bool
	head     [frameHead]byte

	mu    sync.Mutex // guards what follows
	out   []byte
	extra []byte // encoded bodies
	vec   [2][]byte
	bufs  net.Buffers
	err   error
}

// Frame is one received frame. Body is valid until the receiver calls Release. The batches that DecodeAppend returns
// alias it.
type Frame struct {
	Type       FrameType
	Body       []byte
	buf        *buffer
	generation uint32
}

// Release returns the memory of the body. A second call does nothing.
func (f Frame) Release() {
	if f.buf != nil && f.buf.generation.Load() == f.generation {
		f.buf.put()
	}
}

func newStream(c *conn, peer Caller) *Stream {
	return &Stream{c: c, peer: peer, in: bufio.NewReaderSize(c, recvBuffer),
		out: make([]byte, 0, sendBuffer)}
}

// Peer returns the node at the other end.
func (s *Stream) Peer() Caller { return s.peer }

// SendAppend sends batches. The caller may reuse them afterwards.
func (s *Stream) SendAppend(a Append, batches []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.extra = a.AppendTo(s.extra[:0])
	return s.sendLocked(FrameAppend, s.extra, batches)
}

// SendAcks sends all acks in one frame.
func (s *Stream) SendAcks(acks []Ack) error {
	return s.encode(FrameAcks, func(b []byte) ([]byte, error) {
		for i := range acks {
			b = acks[i].AppendTo(b)
		}
		return b, nil
	})
}

// SendMarks sends all marks in one frame.
func (s *Stream) SendMarks(marks []Mark) error {
	return s.encode(FrameMarks, func(b []byte) ([]byte, error) {
		for i := range marks {
			b = marks[i].AppendTo(b)
		}
		return b, nil
	})
}

// SendRewind sends one rewind.
func (s *Stream) SendRewind(r Rewind) error {
	return s.encode(FrameRewind, func(b []byte) ([]byte, error) { return r.AppendTo(b), nil })
}

// SendControl sends a protobuf message of a control frame.
func (s *Stream) SendControl(m proto.Message) error {
	t, ok := ControlType(m)
	if !ok {
		return refusef(ErrInvalid, "no frame carries a %T", m)
	}
	return s.encode(t, func(b []byte) ([]byte, error) { return proto.MarshalOptions{}.MarshalAppend(b, m) })
}

// encode sends a body that build writes into the stream's own buffer.
func (s *Stream) encode(t FrameType, build func([]byte) ([]byte, error)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return s.err
	}
	body, err := build(s.extra[:0])
	if err != nil {
		return fmt.Errorf("encode %s frame: %w", t, err)
	}
	if cap(body) <= sendBuffer {
		s.extra = body
	}
	return s.sendLocked(t, body, nil)
}

// Send sends a frame whose body is head followed by payload. The caller may reuse both afterwards. It writes to the
// connection only if the buffer is full or the payload is large. A body above maxBulk (append and reset frames) or
// MaxControl (all others) is refused with ErrFrameTooLarge; the stream can still be used.
func (s *Stream) Send(t FrameType, head, payload []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sendLocked(t, head, payload)
}

func (s *Stream) sendLocked(t FrameType, head, payload []byte) error {
	if s.err != nil {
		return s.err
	}
	n := len(head) + len(payload)
	if n > maxBody(t) {
		return fmt.Errorf("%w: %s frame has %d bytes, at most %d", ErrFrameTooLarge, t, n, maxBody(t))
	}
	if payload == nil && len(head) >= directWrite {
		head, payload = nil, head
	}
	buffered := len(payload) < directWrite
	need := frameHead + len(head)
	if buffered {
		need += len(payload)
	}
	if len(s.out)+need > cap(s.out) {
		if err := s.writeLocked(nil); err != nil {
			return err
		}
	}
	s.out = append(s.out, byte(t))
	s.out = binary.BigEndian.AppendUint32(s.out, uint32(n))
	s.out = append(s.out, head...)
	if buffered {
		s.out = append(s.out, payload...)
		return nil
	}
	return s.writeLocked(payload)
}

// Flush writes all buffered frames, in one write if possible.
func (s *Stream) Flush() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.writeLocked(nil)
}

// writeLocked writes the buffer and then payload, in one system call if the connection supports it.
func (s *Stream) writeLocked(payload []byte) error {
	if s.err != nil {
		return s.err
	}
	first := s.out
	s.out = s.out[:0]
	for len(first)+len(payload) > 0 {
		chunk := payload[:min(len(payload), writeChunk)]
		payload = payload[len(chunk):]
		if err := s.c.SetWriteDeadline(time.Now().Add(WriteTimeout)); err != nil {
			return s.breakLocked(err)
		}
		if err := s.writePair(first, chunk); err != nil {
			return s.breakLocked(err)
		}
		first = nil
	}
	return nil
}

func (s *Stream) writePair(a, b []byte) error {
	switch {
	case len(b) == 0:
		_, err := s.c.Write(a)
		return err
	case len(a) == 0:
		_, err := s.c.Write(b)
		return err
	}
	// The *net.TCPConn below conn writes both in one system call. TLS writes each record of 16 KiB separately;
	// combining these writes brought no gain in measurements.
	s.vec = [2][]byte{a, b}
	s.bufs = s.vec[:]
	w := io.Writer(s.c.Conn)
	_, err := s.bufs.WriteTo(w)
	s.vec = [2][]byte{}
	return err
}

// breakLocked makes err final and also ends Recv, because half a frame may have been sent.
func (s *Stream) breakLocked(err error) error {
	if s.closed.Load() {
		err = net.ErrClosed
	}
	s.err = brokenError("send to "+s.peerText(), err)
	_ = s.c.Close() // s.err is the error to report
	return s.err
}

func (s *Stream) peerText() string { return Target{Name: s.peer.Name, Addr: s.peer.Addr}.String() }

// Recv returns the next frame. The error is io.EOF after an orderly end; the reason that the peer passed to End;
// ErrCut if the connection broke; ErrFrameTooLarge if a length exceeds the limit of its type, which closes the stream;
// os.ErrDeadlineExceeded if the rest of a frame does not arrive; or vtop.ErrClosed after Close. The time between two
// frames has no limit. TCP keep-alive detects a broken connection within two and a half minutes.
func (s *Stream) Recv() (Frame, error) {
	if err := s.await(s.in.Buffered() >= frameHead, 0); err != nil {
		return Frame{}, s.recvError(err)
	}
	if _, err := io.ReadFull(s.in, s.head[:]); err != nil {
		return Frame{}, s.recvError(err)
	}
	t, n := FrameType(s.head[0]), binary.BigEndian.Uint32(s.head[1:])
	if int64(n) > int64(maxBody(t)) {
		_ = s.Close() // the following frames cannot be read
		return Frame{}, fmt.Errorf("%w: %s frame from %s has %d bytes, at most %d", ErrFrameTooLarge, t, s.peerText(), n,
			maxBody(t))
	}
	if err := s.await(s.in.Buffered() >= int(n), bodyTimeout); err != nil {
		return Frame{}, s.recvError(err)
	}
	buf, err := readBody(s.in, int(n))
	if err != nil {
		return Frame{}, s.recvError(err)
	}
	f := Frame{Type: t, Body: buf.bytes[:n], buf: buf, generation: buf.generation.Load()}
	if t != FrameEnd {
		return f, nil
	}
	defer f.Release()
	return Frame{}, s.ended(f.Body)
}

// await sets the deadline for the next data, unless it is already in the buffer. 0 means no deadline.
func (s *Stream) await(here bool, d time.Duration) error {
	if here || d == 0 && !s.deadline {
		return nil
	}
	s.deadline = d != 0
	if d == 0 {
		return s.c.SetReadDeadline(time.Time{})
	}
	return s.c.SetReadDeadline(time.Now().Add(d))
}

func (s *Stream) ended(body []byte) error {
	end := new(peerpb.End)
	if err := proto.Unmarshal(body, end); err != nil {
		return refusef(ErrInvalid, "cannot decode end frame of %d bytes: %v", len(body), err)
	}
	if err := errorOfDetail(end.GetError()); err != nil {
		return err
	}
	return io.EOF
}

func (s *Stream) recvError(err error) error {
	if s.closed.Load() {
		err = net.ErrClosed
	}
	var timeout net.Error
	if errors.As(err, &timeout) && timeout.Timeout() {
		return fmt.Errorf("receive from %s: %w", s.peerText(), err)
	}
	return brokenError("receive from "+s.peerText(), err)
}

// End notifies the peer that no more frames follow, and why; nil means an orderly end. It flushes. The stream can
// still receive. Call Close after that.
func (s *Stream) End(reason error) error {
	end := new(peerpb.End)
	if reason != nil {
		end.Error = detailOf("", reason)
	}
	if err := s.SendControl(end); err != nil {
		return err
	}
	if err := s.Flush(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = fmt.Errorf("the stream to %s has ended: %w", s.peerText(), vtop.ErrClosed)
	if half, ok := s.c.Conn.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite() // the end frame was sent; an error means that the peer has already closed the connection
	}
	return nil
}

// Close closes the connection immediately, and blocked calls return. Buffered frames are lost.
func (s *Stream) Close() error {
	s.closed.Store(true)
	return s.c.Close()
}
