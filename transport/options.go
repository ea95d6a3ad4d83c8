package transport

import (
	"cmp"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// Limits and timeouts of the peer protocol. They are constants, because there is no reason to configure them.
const (
	// HandshakeTimeout is the time within which a new connection must identify itself.
	HandshakeTimeout = 5 * time.Second
	// WriteTimeout limits one write to a connection. If a peer reads nothing for that long, the connection is closed.
	// So is a stream whose packets are lost for that long, because TCP would be slow to notice the network's return.
	WriteTimeout = 10 * time.Second
	// bodyTimeout limits the time for the rest of a frame or request after its beginning has arrived.
	bodyTimeout = 30 * time.Second
	// keepAliveIdle is how long an unused HTTP connection is kept.
	keepAliveIdle = 90 * time.Second
	// maxCallTime limits a call on the receiving side, whatever deadline the caller has. See also Method.long.
	maxCallTime = 2 * time.Minute

	// MaxFrame is the most raw data in an append or reset frame, in bytes.
	MaxFrame = 64 << 20
	// maxBulk adds room for the fields next to the raw data. Only a batch of feature.LargeBatches needs it.
	maxBulk = MaxFrame + 4<<10
	// MaxControl is the largest body in bytes of all other frames, and the largest request that is not a proposal. It is
	// smaller because decoding it can take up to forty times its size.
	MaxControl = 4 << 20
	// MaxMessage is the largest proposal in bytes, and the largest response of all calls except ReadLog.
	MaxMessage = 16 << 20
	// maxHello is the largest Hello or HelloReply in bytes. Nothing more is buffered for a peer that has not identified
	// itself.
	maxHello = 4 << 10
	// maxCalls limits the number of concurrent calls; more are refused with vtop.ErrOverloaded.
	maxCalls = 1024
)

// Options configure a Mux, a Dialer or a Client. All three of a node use the same Options.
type Options struct {
	// Self returns this node's identity. It is called concurrently, for every connection and call, and must be fast.
	Self func() Self
	// TLS is the node's certificate. If nil, connections are not encrypted (see tlsid.CheckPlaintext).
	TLS *tlsid.Identity
	// Log is required.
	Log hclog.Logger
	// Dialer defaults to a net.Dialer with a 15 s keep-alive.
	Dialer NetDialer
	// Admit, if set, decides whether a caller of this cluster may have the requested access. It is called for every new
	// connection and every call, and again by Mux.Recheck, but not for AccessAny. It must be fast.
	Admit func(Caller, Access) error
	// AllowTransfer is the transfer allowlist. It decides whether a caller may seal ranges, and list and read sealed
	// segments. The caller belongs to this cluster and was accepted by Admit. If nil, all such callers are allowed. It is
	// called before anything else in the request is checked, and must be fast. Its error is sent as ErrNotAllowed, unless
	// it matches another error of the table. It can return vtop.ErrNotReady, for example, while this node does not know
	// the registered nodes yet.
	AllowTransfer func(Caller) error
	// Heard is called for every caller that belongs to a cluster while this node belongs to none. It must not block.
	// Optional.
	Heard func(from Caller)
	// Refused is called for every peer whose certificate or identity a Mux refuses. It must not block. Optional.
	Refused func(Refusal)
	// Foreign is called for every caller, and every node that answers a call, whose cluster or generation differs from
	// this node's. One of the two may have no cluster. It must not block. Optional.
	Foreign func(self Self, peer Caller)
	// MaxConns limits the accepted connections of a Mux; default 4096. Further connections are closed.
	MaxConns int
	// MaxPending limits connections that have not identified themselves; default 256. If there are more, the oldest of
	// them is closed, so that many silent connections cannot lock out the nodes.
	MaxPending int
}

func (o Options) withDefaults() (Options, error) {
	if o.Self == nil || o.Log == nil {
		return o, fmt.Errorf("transport options: Self and Log must be set")
	}
	o.MaxConns, o.MaxPending = cmp.Or(o.MaxConns, 4096), cmp.Or(o.MaxPending, 256)
	if o.MaxConns < 1 || o.MaxPending < 1 || o.MaxPending > o.MaxConns {
		return o, fmt.Errorf("transport options: MaxConns is %d and MaxPending is %d: must be 1 <= MaxPending <= MaxConns",
			o.MaxConns, o.MaxPending)
	}
	if name := o.Self().Name; o.TLS != nil && o.TLS.Name() != name {
		return o, fmt.Errorf("the certificate is for node %q, but this node is %q: issue another one with "+
			"'vtopctl cert issue'", o.TLS.Name(), name)
	}
	if o.Dialer == nil {
		o.Dialer = &net.Dialer{KeepAlive: 15 * time.Second}
	}
	return o, nil
}

// noteForeign calls Foreign if the peer is of another cluster or generation.
func (o *Options) noteForeign(self Self, peer Caller) {
	if o.Foreign != nil && (peer.Cluster != self.Cluster || peer.Generation != self.Generation) {
		o.Foreign(self, peer)
	}
}

// Purpose is the purpose of a stream.
type Purpose = peerpb.Purpose

// Purposes of streams.
const (
	Replication Purpose = peerpb.Purpose_PURPOSE_REPLICATION
	Heartbeat   Purpose = peerpb.Purpose_PURPOSE_HEARTBEAT
)
