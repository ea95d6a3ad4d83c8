package adminapi

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"time"

	"github.com/vtop-log/vtop/transport/tlsid"
)

// alertTime is how long to wait for the TLS alert that explains a closed connection. A busy node can be slow.
const alertTime = 2 * time.Second

// TLS alerts with which the other side rejects a certificate (RFC 8446, section 6).
var (
	alertExpired          = tls.AlertError(45)
	alertUnknownAuthority = tls.AlertError(48)
	// alertRequired means that the client sent no certificate. Go sends none if the node does not list its CA.
	alertRequired     = tls.AlertError(116)
	certificateAlerts = []tls.AlertError{42, 43, 44, alertExpired, 46, alertUnknownAuthority, 49, alertRequired}
)

// untrustedNodeError is the reason why the client rejected the node's certificate.
type untrustedNodeError struct{ err error }

func (e *untrustedNodeError) Error() string { return e.err.Error() }
func (e *untrustedNodeError) Unwrap() error { return e.err }

// dialTLS connects and performs the handshake. If the node rejects the client's certificate, its alert arrives later.
func (c *Client) dialTLS(ctx context.Context, network, addr string) (net.Conn, error) {
	raw, err := c.dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	cfg := c.id.ClientConfig("", "http/1.1")
	verify := cfg.VerifyConnection
	cfg.VerifyConnection = func(cs tls.ConnectionState) error {
		if err := verify(cs); err != nil {
			return &untrustedNodeError{err}
		}
		return nil
	}
	conn := tls.Client(raw, cfg)
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	return conn, nil
}

// certificate explains a call that failed because either side rejected a certificate. Otherwise it returns nil.
func (c *Client) certificate(ctx context.Context, err error) *Error {
	if c.id == nil {
		return nil
	}
	e := c.certificateIn(err)
	var op *net.OpError
	if e != nil || errors.As(err, &op) && op.Op == "dial" {
		return e
	}
	return c.certificateIn(c.alert(ctx))
}

func (c *Client) certificateIn(err error) *Error {
	var here *untrustedNodeError
	if errors.As(err, &here) {
		return c.untrustedNode(here.err)
	}
	var op *net.OpError
	if !errors.As(err, &op) || op.Op != "remote error" || op.Err == nil {
		return nil
	}
	for _, alert := range certificateAlerts {
		if op.Err.Error() == alert.Error() {
			return c.refused(alert)
		}
	}
	return nil
}

// refused returns the error for a node that rejected the client's certificate.
func (c *Client) refused(alert tls.AlertError) *Error {
	why := "the node refuses it"
	switch alert {
	case alertUnknownAuthority, alertRequired:
		why = "it was issued by an authority that the node does not know"
	case alertExpired:
		why = "it has expired"
	}
	return Errorf(CodeCertificate, "%s rejected the certificate of %s: %s (%v)", c.base, c.id.Subject(), why, alert).
		WithHint("get one from the cluster's CA with vtopctl cert issue NAME --operator, and pass it as --tls-cert and " +
			"--tls-key")
}

// untrustedNode returns the error for a node whose certificate the client rejected.
func (c *Client) untrustedNode(err error) *Error {
	var authority x509.UnknownAuthorityError
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(err, &authority):
		return Errorf(CodeCertificate, "%s: %v: its CA is not in --tls-ca", c.base, err).
			WithHint("give the ca.crt of the node's cluster as --tls-ca; if you did, this node belongs to another cluster")
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return Errorf(CodeCertificate, "%s: %v", c.base, err).
			WithHint("renew it with vtopctl cert issue NODE; the node loads the new files without a restart")
	case errors.Is(err, tlsid.ErrWrongName), errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage:
		return Errorf(CodeCertificate, "%s: %v", c.base, err).
			WithHint("the node was started with the wrong certificate: create its own with vtopctl cert issue NODE")
	}
	return Errorf(CodeCertificate, "%s: %v", c.base, err).WithHint("is it the admin port of a vtopd of this cluster?")
}

// alert reconnects, sends nothing, and returns the node's TLS alert. If a node rejects a certificate while a request
// is in flight, it closes the connection with unread data, and the resulting reset can discard the alert.
func (c *Client) alert(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*c.alertTime)
	defer cancel()
	conn, err := c.dialTLS(ctx, "tcp", c.endpoint)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetReadDeadline(time.Now().Add(c.alertTime))
	_, err = conn.Read(make([]byte, 1))
	return err
}
