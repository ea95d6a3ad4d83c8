// Package tlsid issues and checks the certificates that prove a node's name, on the peer port and on the admin port.
//
// An Identity is a certificate, its key and the authorities that it trusts. It is read from three files, and again
// when they change, so that renewed certificates need no restart. The name is in a URI of the certificate:
// vtop://node/NAME for a node, vtop://operator/NAME for an operator, and vtop://viewer/NAME for a read-only
// operator. Both sides of a connection need a certificate (mutual TLS, only version 1.3), except for health checks.
// An Authority issues such certificates; 'vtopctl cert' uses it.
//
// The Kafka port has certificates without such names, and uses only the Reloader.
//
// The package does not authenticate Kafka clients, does not revoke certificates, and makes no network requests.
package tlsid

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
)

// Identity is the certificate of a node or an operator, which is reloaded when its files change. It is safe for
// concurrent use.
type Identity struct {
	*Reloader[Certificates]
	subject Subject
}

// Load reads the three files. It refuses a certificate that has expired, that no authority in the CA file has signed,
// that does not match the key, or that has no vtop URI.
func Load(files Files) (_ *Identity, err error) {
	if files.CA == "" {
		return nil, fmt.Errorf("certificate %s needs the file of its authority: set --tls-ca", files.Cert)
	}
	i := new(Identity)
	i.Reloader, err = NewReloader(files, func(c Certificates) (Certificates, error) { return c, i.accept(files, c) })
	if err != nil {
		return nil, err
	}
	return i, nil
}

// Name is the name in the certificate. It never changes, because a renewed certificate with another name is refused.
func (i *Identity) Name() vtop.NodeName { return i.subject.Name }

// Subject returns the role and the name in the certificate.
func (i *Identity) Subject() Subject { return i.subject }

// accept verifies this process's own certificate. Otherwise an invalid one would appear only in the logs of other
// nodes. The first certificate sets the subject, and renewed ones must have the same.
func (i *Identity) accept(f Files, c Certificates) error {
	subject, err := subjectOf(c.Own.Leaf)
	if err != nil {
		return fmt.Errorf("%s: %w", f.Cert, err)
	}
	chain, err := x509.ParseCertificates(slices.Concat(c.Own.Certificate...))
	if err == nil {
		err = verifyChain(chain, c.Authorities, x509.ExtKeyUsageClientAuth)
	}
	if why, ok := errors.AsType[x509.CertificateInvalidError](err); ok && why.Reason == x509.IncompatibleUsage {
		err = fmt.Errorf("%w: issue one that also allows client auth", err)
	}
	switch {
	case err != nil:
		return fmt.Errorf("check certificate %s with authority %s: %w", f.Cert, f.CA, err)
	case i.subject == Subject{}:
		i.subject = subject
	case i.subject != subject:
		return fmt.Errorf("%s: the certificate is for %s, but this process runs as %s: restart it to change its name",
			f.Cert, subject, i.subject)
	}
	return nil
}

// ErrWrongName: the certificate of the other side is valid, but for another name or role.
var ErrWrongName = errors.New("certificate has the wrong name")
