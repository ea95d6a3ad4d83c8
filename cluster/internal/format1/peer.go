package format1

import (
	"context"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// ErrOldNode means that a peer runs release 0.1.
var ErrOldNode = errors.New("runs release 0.1 (data format 1), which cannot be in one cluster with a newer vtopd")

// CheckPeer returns ErrOldNode if the node that has sent resp from addr runs release 0.1.
//
// That release has the same version of the peer protocol, so two other facts identify it. It never reports the end of
// its Raft log, which other builds do as soon as they report an incarnation, unless their log is empty. And it does
// not know the call WaitApplied, so it answers with a plain HTTP 404 instead of an error of the protocol.
func CheckPeer(ctx context.Context, peers transport.Invoker, addr string, resp *peerpb.IdentifyResponse) error {
	if resp.GetNode().GetIncarnation() == 0 || resp.GetLastLogIndex() > 0 {
		return nil
	}
	_, err := transport.WaitApplied.CallAt(ctx, peers, transport.Target{Addr: addr}, &peerpb.WaitAppliedRequest{})
	if _, refused := errors.AsType[*transport.PeerError](err); refused || !errors.Is(err, transport.ErrUnimplemented) {
		return nil
	}
	return fmt.Errorf("node %q at %s %w: stop all nodes of that release, then start them with the new vtopd",
		resp.GetNode().GetName(), addr, ErrOldNode)
}
