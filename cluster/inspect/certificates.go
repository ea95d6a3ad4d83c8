package inspect

import (
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// A certificate is reported when a fifth of its lifetime is left, but no earlier than fourteen days before it
// expires. That leaves time for a manual renewal, and an automatic renewal causes no warning unless it is late.
const (
	certShare  = 5
	certNotice = 14 * 24 * time.Hour
)

// Certificate is the certificate that a port presents: a tlsid.Identity or a kafka.TLS. Its methods check the
// files for changes, as a handshake does.
type Certificate interface {
	NotBefore() time.Time
	NotAfter() time.Time
	// ReloadErr says why the files on disk are not in use; nil if they are.
	ReloadErr() error
}

// portCertificate is a certificate and the ports that present it.
type portCertificate struct {
	ports string
	cert  Certificate
}

// AddCertificate registers a certificate to monitor, and names its ports ("peer and admin ports"). Call it
// before the admin port opens.
func (a *Admin) AddCertificate(ports string, cert Certificate) {
	a.certs = append(a.certs, portCertificate{ports, cert})
}

// CertificateProblems reports certificates that have expired or will expire soon, and files that cannot be
// loaded. The subject of each problem is the port.
func (a *Admin) CertificateProblems(now time.Time) []adminapi.Problem {
	var out []adminapi.Problem
	for _, pc := range a.certs {
		if p, ok := certificateProblem(pc.cert, now); ok {
			p.Subject = pc.ports
			out = append(out, p)
		}
	}
	return out
}

func certificateProblem(cert Certificate, now time.Time) (adminapi.Problem, bool) {
	const renew = "install new files, for example from vtopctl cert issue; they are loaded without a restart"
	end := cert.NotAfter()
	left, when := end.Sub(now), end.UTC().Format(time.RFC3339)
	notice := min(certNotice, end.Sub(cert.NotBefore())/certShare)
	err := cert.ReloadErr()
	switch {
	case left <= 0:
		p := adminapi.Problem{Kind: kind.CertExpired, Hint: renew,
			Message: fmt.Sprintf("the certificate expired at %s: new connections fail, existing ones continue", when)}
		if err != nil {
			p.Message += fmt.Sprintf("; the files on disk cannot be loaded: %v", err)
		}
		return p, true
	case err != nil:
		return adminapi.Problem{Kind: kind.CertNotUsed,
			Message: fmt.Sprintf(
				"the files on disk cannot be loaded; the previous certificate stays in use until %s: %v", when, err),
			Hint: "install a matching certificate and key; the files are checked on each new connection"}, true
	case left <= notice:
		return adminapi.Problem{Kind: kind.CertEnding,
			Message: fmt.Sprintf("the certificate expires at %s, in %s", when, phrase.Roughly(left)), Hint: renew}, true
	}
	return adminapi.Problem{}, false
}

// CertificateMetrics returns the metrics for the certificate of the peer and admin ports.
func CertificateMetrics(cert Certificate) []prometheus.Collector {
	gauge := func(name, help string, f func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "vtop_" + name, Help: help}, f)
	}
	return []prometheus.Collector{
		gauge("tls_certificate_expiry_seconds", "Unix time at which the peer and admin certificate expires.",
			func() float64 { return float64(cert.NotAfter().Unix()) }),
		gauge("tls_reload_failing", "1 while the certificate files cannot be loaded and the previous ones are in use.",
			func() float64 { return lookup.Truth(cert.ReloadErr() != nil) }),
	}
}
