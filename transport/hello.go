package transport

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"

	"google.golang.org/protobuf/proto"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// A connection that is not HTTP begins with eight bytes that identify its kind, followed by a hello; the other side
// answers with a reply. Hello and reply are protobuf messages with a big-endian u32 length in front. With TLS, ALPN
// has already negotiated the protocol, and the eight bytes must match it.
const (
	preambleSize   = 8
	preambleRaft   = "VTOPRAFT"
	preambleStream = "VTOPSTRM"

	alpnRaft   = "vtop-raft"
	alpnStream = "vtop-stream"
	alpnHTTP   = "http/1.1"

	// protocolVersion is the version of the hello and of everything after it.
	protocolVersion = 1
)

// helloOf returns the hello of this node.
func helloOf(self Self, to Target, p Purpose) *peerpb.Hello {
	return &peerpb.Hello{
		Protocol:    protocolVersion,
		ClusterId:   UUIDBytes(self.Cluster),
		Generation:  self.Generation,
		Name:        string(self.Name),
		ServerId:    self.ServerID,
		StorageId:   UUIDBytes(self.Storage),
		Incarnation: uint64(self.Incarnation),
		To:          string(to.Name),
		ToServer:    to.Server,
		Purpose:     p,
	}
}

// callerOf returns the sender of a hello. proven is the name in its certificate; empty without TLS.
func callerOf(h *peerpb.Hello, addr string, proven vtop.NodeName) (Caller, error) {
	cluster, err := UUIDFrom("hello.cluster_id", h.GetClusterId())
	if err != nil {
		return Caller{}, err
	}
	storage, err := UUIDFrom("hello.storage_id", h.GetStorageId())
	if err != nil {
		return Caller{}, err
	}
	from := Caller{
		Self: Self{
			Name: vtop.NodeName(h.GetName()), Cluster: cluster, Generation: h.GetGeneration(), Storage: storage,
			Incarnation: vtop.Incarnation(h.GetIncarnation()), ServerID: h.GetServerId(),
		},
		Addr: addr,
	}
	if proven != "" && from.Name != proven {
		return from, refusef(ErrWrongNode, "peer at %s says that it is node %q, but its certificate is for node %q", addr,
			from.Name, proven)
	}
	return from, nil
}

// responderOf returns the node that has sent a response. It fails if that is not the node that was called.
func responderOf(h *peerpb.Hello, to Target, proven vtop.NodeName) (Caller, error) {
	peer, err := callerOf(h, to.Addr, proven)
	if err == nil && to.Name != "" && peer.Name != to.Name {
		err = refusef(ErrWrongNode, "got a response from node %q instead of %s", peer.Name, to)
	}
	return peer, err
}

// checkHello refuses a hello in another version of the protocol, or for another Raft server.
func checkHello(self Self, h *peerpb.Hello, from Caller) error {
	if h.GetProtocol() != protocolVersion {
		return refusef(ErrInvalid, "node %q at %s uses version %d of the peer protocol, this node uses version %d: upgrade "+
			"the older one",
			from.Name, from.Addr, h.GetProtocol(), protocolVersion)
	}
	if h.GetToServer() != "" && h.GetToServer() != self.ServerID {
		return refusef(ErrWrongNode, "node %q at %s expects Raft server %q, but node %q now runs Raft server %q: it has "+
			"lost its Raft state and joins as a new server", from.Name, from.Addr, h.GetToServer(), self.Name, self.ServerID)
	}
	return nil
}

// writeMessage sends prefix and one message with its length, in one write.
func writeMessage(w io.Writer, prefix string, m proto.Message) error {
	body, err := proto.Marshal(m)
	if err != nil {
		return fmt.Errorf("encode: %w", err)
	}
	if len(body) > maxHello {
		return fmt.Errorf("%w: hello has %d bytes, at most %d", ErrFrameTooLarge, len(body), maxHello)
	}
	out := append(make([]byte, 0, len(prefix)+4+len(body)), prefix...)
	out = binary.BigEndian.AppendUint32(out, uint32(len(body)))
	_, err = w.Write(append(out, body...))
	return err
}

// readMessage reads a message that writeMessage has sent, without the prefix.
func readMessage(r io.Reader, into proto.Message) error {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return err
	}
	n := binary.BigEndian.Uint32(head[:])
	if n > maxHello {
		if head[0] == tlsAlert || head[0] == tlsHandshake {
			return refusef(ErrInvalid, "the other side uses TLS, but this side does not: set --tls-* on both")
		}
		return fmt.Errorf("%w: hello has %d bytes, at most %d", ErrFrameTooLarge, n, maxHello)
	}
	body := make([]byte, n)
	if _, err := io.ReadFull(r, body); err != nil {
		return err
	}
	if err := proto.Unmarshal(body, into); err != nil {
		return refusef(ErrInvalid, "cannot decode hello of %d bytes: %v", n, err)
	}
	return nil
}

// First bytes of TLS records.
const (
	tlsAlert     = 0x15
	tlsHandshake = 0x16
)

// replyOf returns the reply to a hello. If err is nil, it accepts the connection.
func replyOf(self Self, err error) *peerpb.HelloReply {
	r := &peerpb.HelloReply{
		Protocol:    protocolVersion,
		ClusterId:   UUIDBytes(self.Cluster),
		Generation:  self.Generation,
		Name:        string(self.Name),
		ServerId:    self.ServerID,
		StorageId:   UUIDBytes(self.Storage),
		Incarnation: uint64(self.Incarnation),
	}
	if err != nil {
		r.Error = detailOf(self.Name, err)
	}
	return r
}

// checkReply checks on the calling side that the right node has replied. The other node has made its own checks, but
// it may have a wrong view of itself.
func checkReply(self Self, to Target, r *peerpb.HelloReply, proven vtop.NodeName) (Caller, error) {
	if err := errorOfDetail(r.GetError()); err != nil {
		return Caller{}, err
	}
	as := &peerpb.Hello{ClusterId: r.GetClusterId(), Generation: r.GetGeneration(), Name: r.GetName(),
		ServerId: r.GetServerId(), StorageId: r.GetStorageId(), Incarnation: r.GetIncarnation()}
	peer, err := responderOf(as, to, proven)
	if err != nil {
		return Caller{}, err
	}
	return peer, fits(self, peer, "", true)
}

// prefixConn is a connection whose first bytes have already been read, to detect its kind. Read returns them first.
type prefixConn struct {
	net.Conn
	prefix []byte
}

// Read implements net.Conn.
func (c *prefixConn) Read(b []byte) (int, error) {
	if len(c.prefix) > 0 {
		n := copy(b, c.prefix)
		c.prefix = c.prefix[n:]
		return n, nil
	}
	return c.Conn.Read(b)
}
