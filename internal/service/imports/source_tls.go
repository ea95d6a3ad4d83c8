package imports

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"strings"
)

// HostCheck says how a broker's certificate must name its host. Its chain is always verified.
type HostCheck string

const (
	// Strict needs a subject alternative name. The zero value means the same.
	StrictHost HostCheck = "strict"
	// CommonName also accepts the CN of a certificate without an alternative name of that kind, as Java and OpenSSL do.
	CommonName HostCheck = "common-name"
	// AnyHost is like an empty ssl.endpoint.identification.algorithm, which was Kafka's default before 2.0.
	AnyHost HostCheck = "off"
)

func (l Login) dialTLS(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: dialTime}, Config: l.TLS.Clone()}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if l.HostCheck == CommonName || l.HostCheck == AnyHost {
		dialer.Config.InsecureSkipVerify = true // the library cannot leave out only the name
		dialer.Config.VerifyConnection = func(s tls.ConnectionState) error { return l.verify(s.PeerCertificates, host) }
	}
	return dialer.DialContext(ctx, network, address)
}

// verify gets at least one certificate, because a server must present one.
func (l Login) verify(chain []*x509.Certificate, host string) error {
	options := x509.VerifyOptions{Roots: l.TLS.RootCAs, Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(options)
	if err == nil && l.HostCheck != AnyHost && !hasCommonName(chain[0], host) {
		err = chain[0].VerifyHostname(host)
	}
	if err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}

func hasCommonName(c *x509.Certificate, host string) bool {
	name := strings.TrimSpace(c.Subject.CommonName)
	if ip := net.ParseIP(host); ip != nil {
		return len(c.IPAddresses) == 0 && ip.Equal(net.ParseIP(name))
	}
	return len(c.DNSNames) == 0 && (&x509.Certificate{DNSNames: []string{name}}).VerifyHostname(host) == nil
}
