package node

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/tlsid"
	"github.com/vtop-log/vtop/wait"
)

// How often certificates are checked, and how often the same problem is logged again.
const (
	certCheckEvery = 5 * time.Second
	certRepeat     = 6 * time.Hour
)

// certLog logs each certificate problem when it appears, periodically while it lasts, and when it is resolved.
type certLog struct {
	log    hclog.Logger
	logged map[string]certWarning // keyed by the ports that use the certificate
}

type certWarning struct {
	kind string
	at   time.Time
}

func newCertLog(log hclog.Logger) *certLog {
	return &certLog{log: log, logged: map[string]certWarning{}}
}

// report takes the complete list of current problems.
func (c *certLog) report(problems []adminapi.Problem, now time.Time) {
	bad := map[string]bool{}
	for _, p := range problems {
		bad[p.Subject] = true
		if last := c.logged[p.Subject]; last.kind == p.Kind && now.Sub(last.at) < certRepeat {
			continue
		}
		c.logged[p.Subject] = certWarning{p.Kind, now}
		c.log.Warn(p.Message, "ports", p.Subject, "hint", p.Hint)
	}
	for ports := range c.logged {
		if !bad[ports] {
			delete(c.logged, ports)
			c.log.Info("the certificate was renewed", "ports", ports)
		}
	}
}

// watchCertificates checks the certificates until ctx ends.
func (n *Node) watchCertificates(ctx context.Context) {
	problems := newCertLog(n.log)
	for ctx.Err() == nil {
		now := time.Now()
		problems.report(n.operators.CertificateProblems(now), now)
		_ = wait.Sleep(ctx, certCheckEvery)
	}
}

// loadFiles reads the node's certificate, which is nil if it is not configured, and the files of the Kafka listeners.
func (c *Config) loadFiles() (*tlsid.Identity, []*Listener, error) {
	id, err := c.loadIdentity()
	if err != nil {
		return nil, nil, err
	}
	listeners, err := c.LoadListeners()
	return id, listeners, err
}

func (c *Config) loadIdentity() (*tlsid.Identity, error) {
	if c.TLSFiles.Cert == "" {
		return nil, nil
	}
	id, err := tlsid.Load(c.TLSFiles)
	if err != nil {
		return nil, fmt.Errorf("%w: --tls-cert, --tls-key, --tls-ca: %w", ErrUsage, err)
	}
	if id.Name() != c.Name {
		return nil, fmt.Errorf("%w: --tls-cert %s is for %q and --node-id is %q: issue one with 'vtopctl cert issue %s'",
			ErrUsage, c.TLSFiles.Cert, id.Name(), c.Name, c.Name)
	}
	return id, nil
}
