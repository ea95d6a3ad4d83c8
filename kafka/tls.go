package kafka

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/auth"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// ClientAuth is the policy for client certificates on a TLS port.
type ClientAuth string

// With ClientAuthNone, clients are not asked for a certificate. With ClientAuthRequest, a certificate is optional but
// verified if present. With ClientAuthRequire, a client needs a valid certificate to connect.
const (
	ClientAuthNone    ClientAuth = "none"
	ClientAuthRequest ClientAuth = "request"
	ClientAuthRequire ClientAuth = "require"
)

var clientAuths = map[ClientAuth]tls.ClientAuthType{
	ClientAuthNone:    tls.NoClientCert,
	ClientAuthRequest: tls.VerifyClientCertIfGiven,
	ClientAuthRequire: tls.RequireAndVerifyClientCert,
}

// TLS holds the certificate of the Kafka port. Each handshake checks the files and reloads them if they changed, so
// renewing a certificate needs no restart. Open connections are not affected. It is safe for concurrent use.
type TLS struct {
	*tlsid.Reloader[*tls.Config]
	// listener is the configuration for listeners. It selects the newest certificate for each handshake.
	listener *tls.Config
	clients  ClientAuth
}

// cipherSuites are the suites for TLS 1.2 that have forward secrecy and authenticated encryption, as all of TLS 1.3 do.
// Go's default also has CBC with SHA-1.
var cipherSuites = []uint16{
	tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
	tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
	tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
}

// handshakeTimeout bounds a handshake from the first byte to the last.
const handshakeTimeout = 10 * time.Second

// LoadTLS reads the files. It fails if the certificate is not valid now, if the key does not match it, or if only one
// of client authentication and the CA file, which has the authorities of client certificates, is set.
func LoadTLS(files tlsid.Files, auth ClientAuth) (*TLS, error) {
	policy, known := clientAuths[auth]
	switch {
	case !known:
		return nil, fmt.Errorf("client authentication %q: must be %s, %s or %s", auth, ClientAuthNone, ClientAuthRequest,
			ClientAuthRequire)
	case auth == ClientAuthNone && files.CA != "":
		return nil, fmt.Errorf("a client CA file is set (%s) but client authentication is off: "+
			"turn it on, or remove the CA setting", files.CA)
	case auth != ClientAuthNone && files.CA == "":
		return nil, errors.New("client authentication needs a CA file " +
			"to verify client certificates")
	}
	reloader, err := tlsid.NewReloader(files, func(c tlsid.Certificates) (*tls.Config, error) {
		if now, leaf := time.Now(), c.Own.Leaf; now.After(leaf.NotAfter) || now.Before(leaf.NotBefore) {
			return nil, fmt.Errorf("certificate %s is valid from %s to %s: renew it", files.Cert,
				leaf.NotBefore.Format(time.RFC3339), leaf.NotAfter.Format(time.RFC3339))
		}
		return &tls.Config{
			MinVersion:   tls.VersionTLS12,
			CipherSuites: cipherSuites,
			Certificates: []tls.Certificate{c.Own},
			ClientCAs:    c.Authorities,
			ClientAuth:   policy,
			// A resumed session would skip verification against the current CAs.
			SessionTicketsDisabled: auth != ClientAuthNone,
		}, nil
	})
	if err != nil {
		return nil, err
	}
	return &TLS{Reloader: reloader, clients: auth, listener: &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return reloader.Current(), nil },
	}}, nil
}

// errHandshake means that a client did not complete the TLS handshake.
var errHandshake = errors.New("TLS handshake")

// tlsHandshakeRecord is the first byte that a TLS client sends. A request that began with it would have 352 MiB.
const tlsHandshakeRecord = 0x16

// handshake performs the TLS handshake within handshakeTimeout, if the connection uses TLS. It returns the stream of
// requests.
func (c *conn) handshake() (in io.Reader, _ error) {
	cfg := c.port
	if cfg.TLS == nil {
		return c.socket.Conn, nil
	}
	under := net.Conn(c.socket)
	if cfg.Logins.AllowPlaintext {
		if err := c.limitHandshake(c.server.cfg.IdleTimeout); err != nil {
			return nil, err
		}
		first := make([]byte, 1)
		if _, err := io.ReadFull(c.socket, first); err != nil {
			return nil, err
		}
		in = io.MultiReader(bytes.NewReader(first), c.socket)
		if first[0] != tlsHandshakeRecord {
			return in, nil
		}
		under = peekedConn{c.socket, in}
	}
	if err := c.limitHandshake(handshakeTimeout); err != nil {
		return nil, err
	}
	secure := tls.Server(under, cfg.TLS.listener)
	if err := secure.HandshakeContext(c.ctx); err != nil {
		if _, refused := errors.AsType[*tls.CertificateVerificationError](err); refused {
			c.login.count(byCertificate, "failed")
			c.server.audit.Refusal(audit.Event{Address: c.ip, Request: "TLS handshake", Result: audit.Unauthenticated,
				Reason: err.Error()})
		}
		return nil, fmt.Errorf("%w: %w", errHandshake, err)
	}
	secure.SetDeadline(time.Time{})
	c.nc, in, c.login.secure = secure, secure, true
	if chains := secure.ConnectionState().VerifiedChains; len(chains) > 0 {
		c.session.certificateExpires.Store(new(auth.ChainsExpire(chains)))
		if c.login.certificate, c.login.unmapped = cfg.Logins.Rules.Identify(chains[0][0]); c.login.unmapped == nil {
			c.stopWaiting()
		}
	}
	return in, nil
}

func (c *conn) limitHandshake(d time.Duration) error {
	c.socket.SetDeadline(time.Now().Add(d))
	if c.server.isDraining() { // Close may have set its deadline before ours
		return errStopped
	}
	return nil
}

// peekedConn is a connection whose first byte has been read already. in returns that byte again.
type peekedConn struct {
	net.Conn
	in io.Reader
}

func (p peekedConn) Read(b []byte) (int, error) { return p.in.Read(b) }
