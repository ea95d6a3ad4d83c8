package adminapi

import (
	"net/http"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/origin"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// Callers is the set of roles that may make a call. Without TLS, every client is an admin.
type Callers uint8

const (
	// Admins are the operators with the role admin. They may make every call.
	Admins Callers = 1 << iota
	// Nodes may make only the calls that they send to each other.
	Nodes
	onlyViewers
	// Viewers are the operators with the role viewer, and the admins.
	Viewers = onlyViewers | Admins
)

var callerOf = map[tlsid.Role]Callers{tlsid.Operator: Admins, tlsid.Viewer: onlyViewers, tlsid.Node: Nodes}

// senderOf returns the subject of the client's certificate. If that is invalid, the result has no role.
func senderOf(r *http.Request) tlsid.Subject {
	if r.TLS == nil {
		return tlsid.Subject{Role: tlsid.Operator, Name: anonymous}
	}
	if lacksCertificate(r) {
		return tlsid.Subject{Name: anonymous}
	}
	subject, _ := tlsid.SubjectOf(*r.TLS)
	return subject
}

func lacksCertificate(r *http.Request) bool { return r.TLS != nil && len(r.TLS.PeerCertificates) == 0 }

// isProbe reports whether r is a health check without a certificate, which Kubernetes and load balancers can't send.
func isProbe(r *http.Request) bool {
	return lacksCertificate(r) && (r.Pattern == HealthPage.Path || r.Pattern == ReadyPage.Path)
}

// permit refuses a client whose role may not make the call.
func (c Call) permit(r *http.Request) error {
	sender := senderOf(r)
	if c.Callers&callerOf[sender.Role] != 0 || isProbe(r) {
		return nil
	}
	need := "admin"
	if c.Callers&onlyViewers != 0 {
		need = "viewer"
	}
	return Errorf(CodeNotAllowed, "the certificate of %s has the role %s, but %s needs the role %s", sender.Name,
		sender.Role, c.pattern(), need).
		WithHint("use a certificate from vtopctl cert issue NAME --operator --role %s", need)
}

// Guard decides which clients may use the admin port at all.
type Guard struct {
	// Hosts lists the host names, with or without a port, that plaintext requests may use. localhost and all IP
	// addresses are always allowed. The health checks and the metrics are served under any name.
	Hosts []string
	// AdmitNode returns why a node may not use the port with its certificate. Operators' certificates are always accepted.
	AdmitNode func(vtop.NodeName) error
}

// check refuses requests that a web page made a browser send, and those of nodes that may not use the port. Programs
// such as vtopctl, curl and Prometheus send none of the headers that browsers add, and are served.
func (g Guard) check(r *http.Request) error {
	if err := crossSite(r); err != nil {
		return err
	}
	switch {
	case isProbe(r):
		return nil
	case lacksCertificate(r):
		return Errorf(CodeCertificate, "the node received no certificate from the cluster's CA").
			WithHint("only %s and %s need none: use one from vtopctl cert issue NAME --operator", HealthPage.Path,
				ReadyPage.Path)
	case r.TLS != nil:
		return g.checkNode(r)
	case slices.Contains(anyHost, r.Pattern):
		return nil
	}
	return g.foreignHost(r)
}

// anyHost lists the pages that are served under every host name, because probes and Prometheus use names that a node
// can't know. These pages change nothing, and show no records or secrets.
var anyHost = []string{HealthPage.Path, ReadyPage.Path, MetricsPage.Path}

func (g Guard) checkNode(r *http.Request) error {
	subject, err := tlsid.SubjectOf(*r.TLS)
	if err == nil && subject.Role == tlsid.Node && g.AdmitNode != nil {
		err = g.AdmitNode(subject.Name)
	}
	if err != nil {
		return Errorf(CodeNotAllowed, "certificate refused: %v", err).
			WithHint("use an operator's certificate: vtopctl cert issue NAME --operator")
	}
	return nil
}

// crossSite refuses requests that another site's web page triggered. Following a link to this port is allowed.
func crossSite(r *http.Request) error {
	if err := origin.CrossSite(r); err != nil {
		return Errorf(CodeNotAllowed, "request from a web page of another site refused: %v", err).
			WithHint("use vtopctl or another program")
	}
	return nil
}

// foreignHost refuses names that are not this machine's, against DNS rebinding.
func (g Guard) foreignHost(r *http.Request) error {
	host := origin.HostName(r.Host)
	if origin.Fixed(host) || slices.ContainsFunc(g.Hosts, func(h string) bool { return origin.HostName(h) == host }) {
		return nil
	}
	return Errorf(CodeNotAllowed, "host %q is not a name of this node", host).
		WithHint("use an IP address or localhost, or start vtopd with --admin-advertise %s:PORT", host)
}
