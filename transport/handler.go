package transport

import (
	"context"

	"github.com/vtop-log/vtop/transport/peerpb"
)

// Handler answers the calls of other nodes. Its methods are called concurrently. The context ends with the caller's
// deadline, with its connection, or when the Mux is closed. The caller was already checked: its cluster, generation
// and target match, and with TLS its certificate proves its name. The handler itself must check whether the caller's
// incarnation and storage id are current. Errors are encoded with the table in errors.go and keep their text.
type Handler interface {
	MetaHandler
	ReplicaHandler
	ControlHandler
	SegmentHandler
}

// MetaHandler answers the calls about metadata. Nodes without a cluster also make and receive Identify, Pledge and
// Join.
type MetaHandler interface {
	Identify(ctx context.Context, from Caller, req *peerpb.IdentifyRequest) (*peerpb.IdentifyResponse, error)
	// Pledge returns only after a granted pledge is durable.
	Pledge(ctx context.Context, from Caller, req *peerpb.PledgeRequest) (*peerpb.PledgeResponse, error)
	Join(ctx context.Context, from Caller, req *peerpb.JoinRequest) (*peerpb.JoinResponse, error)
	Propose(ctx context.Context, from Caller, req *peerpb.ProposeRequest) (*peerpb.ProposeResponse, error)
	ReadIndex(ctx context.Context, from Caller, req *peerpb.ReadIndexRequest) (*peerpb.ReadIndexResponse, error)
}

// ReplicaHandler answers the calls about replicas.
type ReplicaHandler interface {
	// Fence returns only after every promise in the response is durable (I6). If single ranges are refused, the results
	// say so. An error means that nothing was promised, or that this is unknown.
	Fence(ctx context.Context, from Caller, req *peerpb.FenceRequest) (*peerpb.FenceResponse, error)
	LogEnds(ctx context.Context, from Caller, req *peerpb.LogEndsRequest) (*peerpb.LogEndsResponse, error)
	Watermarks(ctx context.Context, from Caller, req *peerpb.WatermarksRequest) (*peerpb.WatermarksResponse, error)
	ReadLog(ctx context.Context, from Caller, req *peerpb.ReadLogRequest) (*peerpb.ReadLogResponse, error)
	// PrepareCompaction answers "ready" only after every output of the round is durable (I1).
	PrepareCompaction(ctx context.Context, from Caller,
		req *peerpb.PrepareCompactionRequest) (*peerpb.PrepareCompactionResponse, error)
}

// ControlHandler answers requests of operators that another node forwards.
type ControlHandler interface {
	TransferLease(ctx context.Context, from Caller, req *peerpb.TransferLeaseRequest) (*peerpb.TransferLeaseResponse,
		error)
}

// Handlers combines the four parts of a Handler.
type Handlers struct {
	MetaHandler
	ReplicaHandler
	ControlHandler
	SegmentHandler
}

// Join returns a Handler. Parts that are nil refuse every call, and so does the part for segments until WithSegments
// sets it.
func Join(meta MetaHandler, replica ReplicaHandler, control ControlHandler) Handlers {
	h := Handlers{meta, replica, control, Refuser{}}
	if h.MetaHandler == nil {
		h.MetaHandler = Refuser{}
	}
	if h.ReplicaHandler == nil {
		h.ReplicaHandler = Refuser{}
	}
	if h.ControlHandler == nil {
		h.ControlHandler = Refuser{}
	}
	return h
}

// WithSegments returns a copy that uses s for sealed segments.
func (h Handlers) WithSegments(s SegmentHandler) Handlers {
	h.SegmentHandler = s
	return h
}

// Refuser is a Handler that refuses every call with ErrUnimplemented, or with Err if that is set. Embed it, so that
// new calls are refused until they are implemented.
type Refuser struct{ Err error }

var _ Handler = Refuser{}

func (r Refuser) refuse(call string) error {
	if r.Err != nil {
		return r.Err
	}
	return refusef(ErrUnimplemented, "this node does not serve %s now", call)
}

// Identify refuses.
func (r Refuser) Identify(context.Context, Caller, *peerpb.IdentifyRequest) (*peerpb.IdentifyResponse, error) {
	return nil, r.refuse("Identify")
}

// Pledge refuses.
func (r Refuser) Pledge(context.Context, Caller, *peerpb.PledgeRequest) (*peerpb.PledgeResponse, error) {
	return nil, r.refuse("Pledge")
}

// Join refuses.
func (r Refuser) Join(context.Context, Caller, *peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
	return nil, r.refuse("Join")
}

// Propose refuses.
func (r Refuser) Propose(context.Context, Caller, *peerpb.ProposeRequest) (*peerpb.ProposeResponse, error) {
	return nil, r.refuse("Propose")
}

// ReadIndex refuses.
func (r Refuser) ReadIndex(context.Context, Caller, *peerpb.ReadIndexRequest) (*peerpb.ReadIndexResponse, error) {
	return nil, r.refuse("ReadIndex")
}

// Fence refuses.
func (r Refuser) Fence(context.Context, Caller, *peerpb.FenceRequest) (*peerpb.FenceResponse, error) {
	return nil, r.refuse("Fence")
}

// LogEnds refuses.
func (r Refuser) LogEnds(context.Context, Caller, *peerpb.LogEndsRequest) (*peerpb.LogEndsResponse, error) {
	return nil, r.refuse("LogEnds")
}

// Watermarks refuses.
func (r Refuser) Watermarks(context.Context, Caller, *peerpb.WatermarksRequest) (*peerpb.WatermarksResponse, error) {
	return nil, r.refuse("Watermarks")
}

// ReadLog refuses.
func (r Refuser) ReadLog(context.Context, Caller, *peerpb.ReadLogRequest) (*peerpb.ReadLogResponse, error) {
	return nil, r.refuse("ReadLog")
}

// PrepareCompaction refuses.
func (r Refuser) PrepareCompaction(context.Context, Caller,
	*peerpb.PrepareCompactionRequest) (*peerpb.PrepareCompactionResponse, error) {
	return nil, r.refuse("PrepareCompaction")
}

// TransferLease refuses.
func (r Refuser) TransferLease(context.Context, Caller,
	*peerpb.TransferLeaseRequest) (*peerpb.TransferLeaseResponse, error) {
	return nil, r.refuse("TransferLease")
}
