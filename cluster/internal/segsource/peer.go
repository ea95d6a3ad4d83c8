package segsource

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
)

// Peer is another node as a Source. Its errors are those of transport.Client.FetchRange.
type Peer struct {
	Peers transport.Peers
	Node  vtop.NodeName
	// Replica is the node's replica, and Epoch the lease that the caller works for. The node may refuse others than
	// the present ones. 0 accepts any.
	Replica vtop.ReplicaID
	Epoch   vtop.Epoch
	// Timeout limits one call of Manifest or Read.
	Timeout time.Duration
}

// Manifest implements Source.
func (p Peer) Manifest(ctx context.Context, seg Segment) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	return p.Peers.FetchManifest(ctx, p.Node, p.ref(seg), seg.manifestLimit())
}

// Read implements Source. If the connection breaks midway, it asks the same node for the rest. So buf never mixes data
// from two sources, and the source of a bad chunk is always known.
func (p Peer) Read(ctx context.Context, seg Segment, pos int64, buf []byte) (pressure int, err error) {
	ctx, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	for got := 0; ; {
		out, err := p.Peers.FetchRange(ctx, p.Node, p.ref(seg), pos+int64(got), buf[got:])
		if err == nil && out.Bytes != len(buf)-got {
			err = fmt.Errorf("%w: %d bytes, want %d", transport.ErrInvalid, out.Bytes, len(buf)-got)
		}
		if !errors.Is(err, transport.ErrCut) || out.Bytes <= 0 || ctx.Err() != nil {
			return out.Pressure, err
		}
		got += out.Bytes
	}
}

func (p Peer) ref(seg Segment) transport.SegmentRef {
	return transport.SegmentRef{
		Range: seg.Range, Base: seg.Base, Root: seg.Root, Size: seg.Bytes, Replica: p.Replica, Epoch: p.Epoch,
	}
}
