package tlsid

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/vtop-log/vtop"
)

// Role is what a certificate may be used for.
type Role string

const (
	// Node may use the peer port, and make the calls on the admin port that nodes send to each other.
	Node Role = "node"
	// Operator may make every call on the admin port.
	Operator Role = "operator"
	// Viewer is an operator with read-only access to the admin port.
	Viewer Role = "viewer"
)

// Roles lists all roles.
var Roles = []Role{Node, Operator, Viewer}

// Subject is the role and the name in a certificate.
type Subject struct {
	Role Role
	Name vtop.NodeName
}

// String returns the URI form.
func (s Subject) String() string { return "vtop://" + string(s.Role) + "/" + string(s.Name) }

func (s Subject) uri() *url.URL {
	return &url.URL{Scheme: "vtop", Host: string(s.Role), Path: "/" + string(s.Name)}
}

// CheckName refuses a name that is empty, longer than 63 bytes, or has characters other than letters, digits, '.', '_'
// and '-'.
func CheckName(name vtop.NodeName) error {
	if name == "" || len(name) > 63 {
		return fmt.Errorf("invalid name %q: must have 1 to 63 characters", name)
	}
	for _, r := range name {
		ok := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-", r)
		if !ok {
			return fmt.Errorf("invalid name %q: only letters, digits, '.', '_' and '-' are allowed", name)
		}
	}
	return nil
}

// subjectOf returns the subject in the vtop URI of a certificate, which must have exactly one.
func subjectOf(c *x509.Certificate) (Subject, error) {
	var found []Subject
	for _, u := range c.URIs {
		if u.Scheme == "vtop" {
			found = append(found, Subject{Role(u.Host), vtop.NodeName(strings.TrimPrefix(u.Path, "/"))})
		}
	}
	if len(found) == 0 && slices.Contains(c.Subject.Organization, ClientOrganization) {
		return Subject{}, fmt.Errorf("certificate of %q is for a Kafka client, and has no role on this port: issue one "+
			"with 'vtopctl cert issue NAME --operator'", c.Subject.CommonName)
	}
	if len(found) == 0 && slices.Contains(c.Subject.Organization, serverOrganization) {
		return Subject{}, fmt.Errorf("certificate of %q only serves browsers, and has no role on this port: issue one "+
			"with 'vtopctl cert issue' without --server", c.Subject.CommonName)
	}
	if len(found) != 1 {
		return Subject{}, fmt.Errorf("certificate of %q has %d vtop:// names, must have one: issue it with "+
			"'vtopctl cert issue'", c.Subject.CommonName, len(found))
	}
	s := found[0]
	if !slices.Contains(Roles, s.Role) {
		return Subject{}, fmt.Errorf("certificate is for %s: the role must be node, operator or viewer", s)
	}
	if err := CheckName(s.Name); err != nil {
		return Subject{}, fmt.Errorf("certificate: %w", err)
	}
	return s, nil
}

// SubjectOf returns the subject of the other side after a handshake. It does not verify the chain: the TLS
// configurations of this package have done that.
func SubjectOf(cs tls.ConnectionState) (Subject, error) {
	if len(cs.PeerCertificates) == 0 {
		return Subject{}, errors.New("the peer has sent no certificate")
	}
	return subjectOf(cs.PeerCertificates[0])
}

// Named adds the subject of the certificate to a handshake error, if this side has refused the certificate. It returns
// other errors unchanged.
func Named(err error) error {
	var refused *tls.CertificateVerificationError
	if s, ok := Claimed(err); ok && errors.As(err, &refused) {
		return fmt.Errorf("certificate of %s: %w", s, refused.Err)
	}
	return err
}

// Claimed returns the subject of the certificate that this side has refused in a handshake. Anyone can forge it.
func Claimed(err error) (Subject, bool) {
	if wrong, ok := errors.AsType[wrongRole](err); ok {
		return wrong.Subject, true
	}
	var refused *tls.CertificateVerificationError
	if !errors.As(err, &refused) || len(refused.UnverifiedCertificates) == 0 {
		return Subject{}, false
	}
	s, err := subjectOf(refused.UnverifiedCertificates[0])
	return s, err == nil
}

// wrongRole refuses a valid certificate on a port that its role may not use.
type wrongRole struct{ Subject Subject }

func (e wrongRole) Error() string {
	return fmt.Sprintf("%v: %s may not use this port", ErrWrongName, e.Subject)
}
func (wrongRole) Unwrap() error { return ErrWrongName }

// RefusedHere reports whether a server's handshake failed because it refused the client. A client that only
// disconnects or stays silent, such as a load balancer's probe, was not refused.
func RefusedHere(err error) bool {
	_, network := errors.AsType[*net.OpError](err)
	return err != nil && !network && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) &&
		!errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, context.Canceled) && !errors.Is(err, net.ErrClosed)
}

// ServerConfig returns the configuration for listeners. Clients need a certificate with one of the accepted roles.
// Each handshake uses the newest files. Sessions are not resumed, because that would skip the check.
func (i *Identity) ServerConfig(accept []Role, alpn ...string) *tls.Config {
	return i.serverConfig(tls.RequireAndVerifyClientCert, accept, alpn)
}

// OpenServerConfig is like ServerConfig, but a client may also send no certificate at all. The server must then refuse
// each request that needs one.
func (i *Identity) OpenServerConfig(accept []Role, alpn ...string) *tls.Config {
	return i.serverConfig(tls.VerifyClientCertIfGiven, accept, alpn)
}

func (i *Identity) serverConfig(clients tls.ClientAuthType, accept []Role, alpn []string) *tls.Config {
	build := func() *tls.Config {
		l := i.Current()
		return &tls.Config{
			MinVersion:             tls.VersionTLS13,
			Certificates:           []tls.Certificate{l.Own},
			ClientAuth:             clients,
			ClientCAs:              l.Authorities,
			NextProtos:             alpn,
			SessionTicketsDisabled: true,
			// Small first records help browsers on slow links. Between nodes they only cost system calls.
			DynamicRecordSizingDisabled: true,
			VerifyConnection: func(cs tls.ConnectionState) error {
				if len(cs.PeerCertificates) == 0 && clients == tls.VerifyClientCertIfGiven {
					return nil
				}
				s, err := SubjectOf(cs)
				if err != nil {
					return err
				}
				if !slices.Contains(accept, s.Role) {
					return wrongRole{s}
				}
				return nil
			},
		}
	}
	cfg := build()
	cfg.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return build(), nil }
	return cfg
}

// ClientConfig returns the configuration for one connection to the node want, or to any node of the cluster if want is
// empty. It verifies the authority and the node's name, not the host name.
func (i *Identity) ClientConfig(want vtop.NodeName, alpn ...string) *tls.Config {
	l := i.Current()
	cfg := &tls.Config{
		MinVersion:         tls.VersionTLS13,
		Certificates:       []tls.Certificate{l.Own},
		NextProtos:         alpn,
		ServerName:         "vtop",
		InsecureSkipVerify: true, // VerifyConnection checks the node's name instead of the host name

		DynamicRecordSizingDisabled: true,
		VerifyConnection:            func(cs tls.ConnectionState) error { return verifyServer(cs, l.Authorities, want) },
	}
	// Go would send no certificate from a CA that the node does not list, and neither side could name the cause.
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if len(cfg.Certificates) == 0 {
			return new(tls.Certificate), nil
		}
		return &cfg.Certificates[0], nil
	}
	return cfg
}

func verifyServer(cs tls.ConnectionState, roots *x509.CertPool, want vtop.NodeName) error {
	s, err := SubjectOf(cs)
	if err != nil {
		return err
	}
	if err := verifyChain(cs.PeerCertificates, roots, x509.ExtKeyUsageServerAuth); err != nil {
		return fmt.Errorf("certificate of %s: %w", s, err)
	}
	if s.Role != Node || want != "" && s.Name != want {
		return fmt.Errorf("%w: the peer is %s, expected %s", ErrWrongName, s, Subject{Node, want})
	}
	return nil
}

// verifyChain verifies the first certificate of chain. The others are its intermediates.
func verifyChain(chain []*x509.Certificate, roots *x509.CertPool, usage x509.ExtKeyUsage) error {
	inter := x509.NewCertPool()
	for _, c := range chain[1:] {
		inter.AddCert(c)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: inter, KeyUsages: []x509.ExtKeyUsage{usage}})
	return err
}

// CheckPlaintext checks whether a port ("peer", "admin") may listen at addr without TLS. Loopback addresses are
// allowed. Other addresses are allowed only with an identity, or if an operator has explicitly allowed it.
func CheckPlaintext(plane, addr string, id *Identity, allowed bool) error {
	if id != nil || allowed {
		return nil
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("%s address %q: %w", plane, addr, err)
	}
	if ip := net.ParseIP(host); host == "localhost" || ip != nil && ip.IsLoopback() {
		return nil
	}
	return fmt.Errorf("the %s port at %q would be open to the network without TLS: set --tls-cert, --tls-key and "+
		"--tls-ca (see 'vtopctl cert init'), listen on 127.0.0.1, or set --allow-plaintext", plane, addr)
}
