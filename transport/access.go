package transport

import (
	"cmp"
	"errors"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// Access says which nodes may make a call, or open a stream or a Raft connection. With TLS, all need a node
// certificate of the cluster's authority.
type Access uint8

const (
	// AccessAny accepts every node, also one that does not belong to a cluster yet: it uses such calls to find or join
	// one.
	AccessAny Access = iota + 1
	// AccessRaft accepts the servers of the Raft group.
	AccessRaft
	// AccessMember accepts registered nodes.
	AccessMember
	// AccessTransfer accepts registered nodes on the transfer allowlist.
	AccessTransfer
)

// accessOf says which nodes may open a connection for a purpose. Other purposes are refused. Calls have their access in
// calls.go, and segments need AccessTransfer.
var accessOf = map[Purpose]Access{
	peerpb.Purpose_PURPOSE_RAFT: AccessRaft,
	Heartbeat:                   AccessMember,
	Replication:                 AccessMember,
}

// checkSender returns the sender of a hello that arrived on c. It fails unless the sender has the access a.
func (m *Mux) checkSender(c *conn, h *peerpb.Hello, a Access) (Caller, error) {
	from, err := callerOf(h, c.RemoteAddr().String(), c.name)
	if err != nil {
		return from, err
	}
	m.conns.note(c, from, a)
	self := m.opt.Self()
	if m.opt.Heard != nil && !from.Cluster.IsZero() && self.Cluster.IsZero() {
		m.opt.Heard(from)
	}
	m.opt.noteForeign(self, from)
	if err := checkHello(self, h, from); err != nil {
		return from, err
	}
	if err := fits(self, from, vtop.NodeName(h.GetTo()), a != AccessAny); err != nil {
		return from, err
	}
	if err := m.checkMembership(from, a); err != nil {
		return from, err
	}
	if a == AccessTransfer {
		return from, m.allowTransfer(from)
	}
	return from, nil
}

// checkMembership asks Options.Admit whether the node belongs to the cluster, if the access requires that.
func (m *Mux) checkMembership(from Caller, a Access) error {
	if m.opt.Admit == nil || a == AccessAny {
		return nil
	}
	return m.opt.Admit(from, a)
}

// allowTransfer checks the transfer allowlist.
func (m *Mux) allowTransfer(from Caller) error {
	if m.opt.AllowTransfer == nil {
		return nil
	}
	err := m.opt.AllowTransfer(from)
	if err == nil || rowOf(err).err != nil {
		return err
	}
	return refusef(ErrNotAllowed, "node %q at %s may not seal ranges or copy segments of node %q: %v", from.Name,
		from.Addr, m.opt.Self().Name, err)
}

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
