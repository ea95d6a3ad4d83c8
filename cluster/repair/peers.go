package repair

import (
	"context"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// Peers is how the runner calls other nodes; transport.Nodes implements it. The methods look up the node's address, are
// called concurrently, and return when ctx ends. Their errors match the sentinels of packages transport and vtop. The
// runner verifies all data from FetchRange and FetchManifest before using it.
type Peers interface {
	SealTail(ctx context.Context, to vtop.NodeName, req *peerpb.SealTailRequest) (*peerpb.SealTailResponse, error)
	ListSealed(ctx context.Context, to vtop.NodeName, req *peerpb.ListSealedRequest) (*peerpb.ListSealedResponse, error)
	ReportDamage(ctx context.Context, to vtop.NodeName, req *peerpb.ReportDamageRequest) (*peerpb.ReportDamageResponse,
		error)
	FetchRange(ctx context.Context, to vtop.NodeName, seg transport.SegmentRef, off int64, buf []byte) (transport.Fetched,
		error)
	FetchManifest(ctx context.Context, to vtop.NodeName, seg transport.SegmentRef, limit int) ([]byte, error)
}
