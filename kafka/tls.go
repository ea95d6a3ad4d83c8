package kafka

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"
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

// TLSFiles names the PEM files of the Kafka port. Cert has the certificate, followed by any intermediates. CA has the
// authorities trusted for client certificates, and must be empty with ClientAuthNone.
type TLSFiles struct {
	Cert, Key, CA string
}

// TLS holds the certificate of the Kafka port. Each handshake checks the files and reloads them if they changed, so
// renewing a certificate needs no restart. Open connections are not affected. It is safe for concurrent use.
type TLS struct {
	files TLSFiles
	auth  ClientAuth
	// listener is the configuration for listeners. It selects the newest certificate for each handshake.
	listener *tls.Config
	cur      atomic.Pointer[loadedTLS]

	mu       sync.Mutex
	failed   tlsStamps
	failedAt time.Time
	err      error
}

// loadedTLS is one usable set of files. It is never changed.
type loadedTLS struct {
	config *tls.Config
	leaf   *x509.Certificate
	stamps tlsStamps
}

type tlsStamp struct {
	mtime time.Time
	size  int64
}

type tlsStamps [3]tlsStamp

const (
	// maxTLSFile bounds a PEM file.
	maxTLSFile = 1 << 20
	// tlsRetry is how long to wait before loading invalid files again, unless they change.
	tlsRetry = time.Second
	// handshakeTimeout bounds a handshake from the first byte to the last.
	handshakeTimeout = 10 * time.Second
)

// LoadTLS reads the files. It fails if the certificate is not valid now, if the key does not match it, or if only one
// of client authentication and the CA file is set.
func LoadTLS(files TLSFiles, auth ClientAuth) (*TLS, error) {
	switch {
	case auth != ClientAuthNone && auth != ClientAuthRequest && auth != ClientAuthRequire:
		return nil, fmt.Errorf("client authentication %q: must be %s, %s or %s", auth, ClientAuthNone, ClientAuthRequest,
			ClientAuthRequire)
	case auth == ClientAuthNone && files.CA != "":
		return nil, fmt.Errorf("a client CA file is set (%s) but client authentication is off: "+
			"turn it on, or remove the CA setting", files.CA)
	case auth != ClientAuthNone && files.CA == "":
		return nil, errors.New("client authentication needs a CA file " +
			"to verify client certificates")
	}
	t := &TLS{files: files, auth: auth}
	stamps, err := t.stat()
	if err != nil {
		return nil, err
	}
	l, err := t.load(stamps)
	if err != nil {
		return nil, err
	}
	t.cur.Store(l)
	t.listener = &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return t.current().config, nil },
	}
	return t, nil
}

// NotAfter returns the expiry time of the certificate in use.
func (t *TLS) NotAfter() time.Time { return t.current().leaf.NotAfter }

// NotBefore returns the time from which the certificate in use is valid.
func (t *TLS) NotBefore() time.Time { return t.current().leaf.NotBefore }

// ReloadErr checks the files on disk, and returns the error if they cannot be loaded.
func (t *TLS) ReloadErr() error {
	t.current()
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err
}

// current returns the newest valid set of files. If the files on disk are invalid, for example while they are being
// replaced, the previous set stays in use.
func (t *TLS) current() *loadedTLS {
	t.mu.Lock()
	defer t.mu.Unlock()
	cur := t.cur.Load()
	now, err := t.stat()
	switch {
	case err == nil && now == cur.stamps:
		t.err = nil
		return cur
	case err == nil && now == t.failed && time.Since(t.failedAt) < tlsRetry:
		return cur
	}
	var next *loadedTLS
	if err == nil {
		next, err = t.load(now)
	}
	if t.err = err; err != nil {
		t.failed, t.failedAt = now, time.Now()
		return cur
	}
	t.cur.Store(next)
	return next
}

func (t *TLS) names() []string {
	if t.files.CA == "" {
		return []string{t.files.Cert, t.files.Key}
	}
	return []string{t.files.Cert, t.files.Key, t.files.CA}
}

func (t *TLS) stat() (s tlsStamps, err error) {
	for i, name := range t.names() {
		info, err := os.Stat(name)
		if err != nil {
			return s, fmt.Errorf("TLS file: %w", err)
		}
		if info.Size() > maxTLSFile {
			return s, fmt.Errorf("TLS file %s has %d bytes; it may have at most %d", name, info.Size(), maxTLSFile)
		}
		s[i] = tlsStamp{info.ModTime(), info.Size()}
	}
	return s, nil
}

func (t *TLS) load(s tlsStamps) (*loadedTLS, error) {
	pems := make([][]byte, 3)
	for i, name := range t.names() {
		data, err := os.ReadFile(name)
		if err != nil {
			return nil, fmt.Errorf("TLS file: %w", err)
		}
		pems[i] = data
	}
	pair, err := tls.X509KeyPair(pems[0], pems[1])
	if err != nil {
		return nil, fmt.Errorf("certificate %s with key %s: %w", t.files.Cert, t.files.Key, err)
	}
	if now := time.Now(); now.After(pair.Leaf.NotAfter) || now.Before(pair.Leaf.NotBefore) {
		return nil, fmt.Errorf("certificate %s is valid from %s to %s: renew it", t.files.Cert,
			pair.Leaf.NotBefore.Format(time.RFC3339), pair.Leaf.NotAfter.Format(time.RFC3339))
	}
	cfg := &tls.Config{
		MinVersion:   tls.VersionTLS12,
		Certificates: []tls.Certificate{pair},
		// A resumed session would skip verification against the current CAs.
		SessionTicketsDisabled: t.auth != ClientAuthNone,
	}
	if t.auth != ClientAuthNone {
		cfg.ClientCAs, cfg.ClientAuth = x509.NewCertPool(), tls.VerifyClientCertIfGiven
		if t.auth == ClientAuthRequire {
			cfg.ClientAuth = tls.RequireAndVerifyClientCert
		}
		if !cfg.ClientCAs.AppendCertsFromPEM(bytes.TrimSpace(pems[2])) {
			return nil, fmt.Errorf("%s contains no CA certificate", t.files.CA)
		}
	}
	return &loadedTLS{config: cfg, leaf: pair.Leaf, stamps: s}, nil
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
