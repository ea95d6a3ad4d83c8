package tlsid

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
)

// Authority is the certificate authority of one cluster. Anyone who has its key can act as any node. So do not store
// the key on nodes, only where certificates are issued.
type Authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// Request describes the certificate to issue.
type Request struct {
	Subject
	// Hosts are the DNS names and IP addresses of the node, for Kafka clients, browsers and curl. Nodes ignore them.
	Hosts []string
	// Valid is the validity from now on. The certificate cannot outlive the authority.
	Valid time.Duration
}

// backdate allows for clocks that are slightly behind the issuer's.
const backdate = 5 * time.Minute

// NewAuthority creates an authority with an ECDSA P-256 key.
func NewAuthority(commonName string, valid time.Duration, now time.Time) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("create key: %w", err)
	}
	tmpl := &x509.Certificate{
		Subject:               pkix.Name{CommonName: commonName},
		NotBefore:             now.Add(-backdate),
		NotAfter:              now.Add(valid),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, &key.PublicKey, key)
	if err != nil {
		return nil, fmt.Errorf("sign authority: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("read back authority: %w", err)
	}
	return &Authority{cert, key}, nil
}

// ParseAuthority reads the PEM data that CertPEM and KeyPEM return.
func ParseAuthority(certPEM, keyPEM []byte) (*Authority, error) {
	cb, _ := pem.Decode(certPEM)
	kb, _ := pem.Decode(keyPEM)
	if cb == nil || kb == nil {
		return nil, errors.New("authority: certificate and key must be PEM")
	}
	cert, err := x509.ParseCertificate(cb.Bytes)
	if err != nil {
		return nil, fmt.Errorf("authority certificate: %w", err)
	}
	if !cert.IsCA {
		return nil, fmt.Errorf("the certificate of %q is not for an authority", cert.Subject.CommonName)
	}
	parsed, err := x509.ParsePKCS8PrivateKey(kb.Bytes)
	if err != nil {
		return nil, fmt.Errorf("authority key: %w", err)
	}
	key, ok := parsed.(*ecdsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("authority key is a %T, must be ECDSA", parsed)
	}
	if pub, ok := cert.PublicKey.(*ecdsa.PublicKey); !ok || !pub.Equal(&key.PublicKey) {
		return nil, errors.New("authority key does not belong to the authority certificate")
	}
	return &Authority{cert, key}, nil
}

// CertPEM returns the authority's certificate, which is the CA file of every node.
func (a *Authority) CertPEM() []byte { return certPEM(a.cert.Raw) }

// KeyPEM returns the authority's key. Keep it secret.
func (a *Authority) KeyPEM() ([]byte, error) { return keyPEM(a.key) }

// NotAfter returns when the authority expires.
func (a *Authority) NotAfter() time.Time { return a.cert.NotAfter }

// Issue creates a key and a certificate for req, both as PEM.
func (a *Authority) Issue(req Request, now time.Time) (cert, key []byte, err error) {
	if !slices.Contains(Roles, req.Role) {
		return nil, nil, fmt.Errorf("invalid role %q: must be node, operator or viewer", req.Role)
	}
	tmpl := &x509.Certificate{
		Subject: pkix.Name{Organization: []string{"vtop " + string(req.Role)}},
		URIs:    []*url.URL{req.uri()},
	}
	if tmpl.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}; req.Role == Node {
		tmpl.ExtKeyUsage = append(tmpl.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	addHosts(tmpl, req.Hosts)
	return a.sign(tmpl, req.Name, req.Valid, now)
}

func addHosts(tmpl *x509.Certificate, hosts []string) {
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			tmpl.IPAddresses = append(tmpl.IPAddresses, ip)
		} else {
			tmpl.DNSNames = append(tmpl.DNSNames, h)
		}
	}
}

// serverOrganization is the organization in the subject of a certificate from IssueServer.
const serverOrganization = "vtop server"

// IssueServer is Issue for a server other than a node, such as the console. It ignores the role. The certificate has
// none, and no client can log in with it, so it opens no port of the cluster.
func (a *Authority) IssueServer(req Request, now time.Time) (cert, key []byte, err error) {
	tmpl := &x509.Certificate{Subject: pkix.Name{Organization: []string{serverOrganization}},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	addHosts(tmpl, req.Hosts)
	return a.sign(tmpl, req.Name, req.Valid, now)
}

// ClientOrganization is the organization in the subject of a certificate from IssueClient.
const ClientOrganization = "vtop client"

// IssueClient is Issue for a Kafka client. The certificate has no role, so the peer and admin ports refuse it.
func (a *Authority) IssueClient(name string, valid time.Duration, now time.Time) (cert, key []byte, err error) {
	tmpl := &x509.Certificate{Subject: pkix.Name{Organization: []string{ClientOrganization}},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	return a.sign(tmpl, vtop.NodeName(name), valid, now)
}

// sign adds what all certificates have to tmpl, and signs it for a new key.
func (a *Authority) sign(tmpl *x509.Certificate, name vtop.NodeName, valid time.Duration,
	now time.Time) (cert, key []byte, err error) {
	if err := CheckName(name); err != nil {
		return nil, nil, err
	}
	priv, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("create key: %w", err)
	}
	tmpl.Subject.CommonName, tmpl.KeyUsage = string(name), x509.KeyUsageDigitalSignature
	tmpl.NotBefore, tmpl.NotAfter = now.Add(-backdate), now.Add(valid)
	if tmpl.NotAfter.After(a.cert.NotAfter) {
		tmpl.NotAfter = a.cert.NotAfter
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, a.cert, &priv.PublicKey, a.key)
	if err != nil {
		return nil, nil, fmt.Errorf("sign certificate of %s: %w", name, err)
	}
	if key, err = keyPEM(priv); err != nil {
		return nil, nil, err
	}
	return certPEM(der), key, nil
}

func certPEM(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func keyPEM(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}
