package adminapi

import (
	"crypto/tls"
	"net"
	"net/http"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// This file has all reports of the admin port to the audit trail. Handlers report nothing themselves.

// anonymous is the name of a client without a certificate.
const anonymous = "ANONYMOUS"

func event(sender tlsid.Subject, remote, request, resource string) audit.Event {
	kind := "Operator:"
	if sender.Role == tlsid.Node {
		kind = "Node:"
	}
	ip, _, _ := net.SplitHostPort(remote)
	return audit.Event{Principal: kind + string(sender.Name), Address: ip, Request: request, Resource: resource}
}

// pathOf is the resource of a request whose content is unknown.
func pathOf(r *http.Request) string { return "Path:" + r.URL.Path }

// changed reports the result of a call that the client was allowed to make.
func (s *Server) changed(r *http.Request, request string, changes []change, result error) {
	for i, c := range changes {
		err := resultOf(result, i, len(changes))
		e := event(senderOf(r), r.RemoteAddr, request, c.resource)
		if e.Detail = c.detail; err == nil && c.detailIfOK != "" {
			e.Detail = c.detailIfOK
		}
		s.trail.Change(e, err)
	}
}

// refuse reports a refused request, and responds to it.
func (s *Server) refuse(w http.ResponseWriter, r *http.Request, request, resource string, why error) {
	e := event(senderOf(r), r.RemoteAddr, request, resource)
	e.Result, e.Reason = audit.Denied, why.Error()
	if lacksCertificate(r) {
		e.Result = audit.Unauthenticated
	}
	s.trail.Refusal(e)
	writeError(w, why)
}

// auditHandshake reports a connection whose TLS handshake this node has refused.
func (s *Server) auditHandshake(conn net.Conn, state http.ConnState) {
	secure, ok := conn.(*tls.Conn)
	if !ok || state != http.StateClosed {
		return
	}
	err := secure.Handshake() // returns the result of the server's attempt
	if !tlsid.RefusedHere(err) {
		return
	}
	sender, ok := tlsid.Claimed(err)
	if !ok {
		sender.Name = anonymous
	}
	e := event(sender, conn.RemoteAddr().String(), "TLS handshake", "Port:admin")
	e.Result, e.Reason = audit.Unauthenticated, err.Error()
	s.trail.Refusal(e)
}
