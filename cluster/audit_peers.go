package cluster

import (
	"cmp"
	"net"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// auditRefusal reports a certificate or a node that the peer port has refused. The trail sums repeats.
func (n *Node) auditRefusal(r transport.Refusal) {
	if n.cfg.Audit == nil {
		return
	}
	e := audit.Event{Principal: "Operator:", Request: "Peer request", Resource: "Port:peer", Result: audit.Denied,
		Reason: r.Err.Error()}
	if r.Sender.Role != tlsid.Operator && r.Sender.Role != tlsid.Viewer {
		e.Principal = "Node:"
	}
	e.Principal += cmp.Or(string(r.Sender.Name), "ANONYMOUS")
	e.Address, _, _ = net.SplitHostPort(r.Addr)
	if r.Handshake {
		e.Request, e.Result = "TLS handshake", audit.Unauthenticated
	}
	n.cfg.Audit.Refusal(e)
}
