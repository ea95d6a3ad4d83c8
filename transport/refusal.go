package transport

import (
	"cmp"
	"errors"

	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// Refusal describes a peer that this node has refused because of who it is.
type Refusal struct {
	// Sender is only a claim after a failed handshake, and may be empty.
	Sender tlsid.Subject
	Addr   string
	// Handshake is true if the certificate was refused or missing. Otherwise the node may not make the request.
	Handshake bool
	Err       error
}

func (m *Mux) refusedHandshake(c *conn, err error) {
	if m.opt.Refused != nil && m.ctx.Err() == nil && tlsid.RefusedHere(err) {
		sender, _ := tlsid.Claimed(err)
		m.opt.Refused(Refusal{Sender: sender, Addr: c.RemoteAddr().String(), Handshake: true, Err: err})
	}
}

// admit is checkSender, and reports the refusals that waiting does not resolve. A node that is still joining, or a
// call that was meant for the previous owner of this address, is part of normal operation.
func (m *Mux) admit(c *conn, h *peerpb.Hello, a Access) (Caller, error) {
	from, err := m.checkSender(c, h, a)
	impostor := c.name != "" && from.Name != "" && from.Name != c.name
	if err != nil && m.opt.Refused != nil && (impostor || errors.Is(err, ErrRemoved) || errors.Is(err, ErrNotAllowed) ||
		errors.Is(err, ErrWrongCluster) || errors.Is(err, ErrWrongGeneration)) {
		sender := tlsid.Subject{Role: tlsid.Node, Name: cmp.Or(c.name, from.Name)}
		m.opt.Refused(Refusal{Sender: sender, Addr: c.RemoteAddr().String(), Err: err})
	}
	return from, err
}
