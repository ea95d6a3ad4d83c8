package repair

import (
	"context"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// Peers is what the runner asks of other nodes. All methods are called concurrently, return when ctx ends, find the
// node's address themselves, and give errors that match the sentinels of transport and vtop. What FetchRange and
// FetchManifest return is believed only once it is verified.
type Peers interface {
	SealTail(ctx context.Context, to vtop.NodeName, req *peerpb.SealTailRequest) (*peerpb.SealTailResponse, error)
	ListSealed(ctx context.Context, to vtop.NodeName, req *peerpb.ListSealedRequest) (*peerpb.ListSealedResponse, error)
	ReportDamage(ctx context.Context, to vtop.NodeName, req *peerpb.ReportDamageRequest) (*peerpb.ReportDamageResponse,
		error)
	FetchRange(ctx context.Context, to vtop.NodeName, seg transport.SegmentRef, off int64, buf []byte) (transport.Fetched,
		error)
	FetchManifest(ctx context.Context, to vtop.NodeName, seg transport.SegmentRef, limit int) ([]byte, error)
}
