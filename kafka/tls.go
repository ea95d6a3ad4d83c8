package kafka

import (
	"crypto/tls"
	"errors"
	"fmt"
	"time"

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

// TLSFiles names the PEM files of the Kafka port. CA has the authorities trusted for client certificates, and must be
// empty with ClientAuthNone.
type TLSFiles = tlsid.Files

// TLS holds the certificate of the Kafka port. Each handshake checks the files and reloads them if they changed, so
// renewing a certificate needs no restart. Open connections are not affected. It is safe for concurrent use.
type TLS struct {
	*tlsid.Reloader[*tls.Config]
	// listener is the configuration for listeners. It selects the newest certificate for each handshake.
	listener *tls.Config
}

// handshakeTimeout bounds a handshake from the first byte to the last.
const handshakeTimeout = 10 * time.Second

// LoadTLS reads the files. It fails if the certificate is not valid now, if the key does not match it, or if only one
// of client authentication and the CA file is set.
func LoadTLS(files TLSFiles, auth ClientAuth) (*TLS, error) {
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
	return &TLS{Reloader: reloader, listener: &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return reloader.Current(), nil },
	}}, nil
}

// errHandshake means that a client did not complete the TLS handshake.
var errHandshake = errors.New("TLS handshake")

// handshake performs the TLS handshake within handshakeTimeout. It does nothing on a plaintext connection.
func (c *conn) handshake() error {
	secure, ok := c.nc.(*tls.Conn)
	if !ok {
		return nil
	}
	secure.SetDeadline(time.Now().Add(handshakeTimeout))
	if c.server.isDraining() { // Close may have set its deadline before ours
		return errStopped
	}
	if err := secure.HandshakeContext(c.ctx); err != nil {
		return fmt.Errorf("%w: %w", errHandshake, err)
	}
	secure.SetDeadline(time.Time{})
	return nil
}
