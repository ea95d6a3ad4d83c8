package node

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/kafka"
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

// loadKafkaTLS reads the certificate of the Kafka port. It returns nil if the port uses plaintext.
func (c *Config) loadKafkaTLS() (*kafka.TLS, error) {
	if c.KafkaTLS.Cert == "" {
		return nil, nil
	}
	t, err := kafka.LoadTLS(c.KafkaTLS, c.KafkaClientAuth)
	if err != nil {
		return nil, fmt.Errorf("%w: --kafka-tls-cert, --kafka-tls-key, --kafka-tls-ca, --kafka-client-auth: %w", ErrUsage,
			err)
	}
	return t, nil
}

// checkKafkaTLS validates the TLS settings of a Kafka listener.
func (c *Config) checkKafkaTLS(refuse refuser) {
	checkPrivateKey(refuse, "--kafka-tls-key", c.KafkaTLS.Key)
	if (c.KafkaTLS.Cert == "") != (c.KafkaTLS.Key == "") {
		refuse("--kafka-tls-cert and --kafka-tls-key go together: give both or none")
	}
	auth := c.KafkaClientAuth
	switch auth {
	case kafka.ClientAuthNone, kafka.ClientAuthRequest, kafka.ClientAuthRequire:
	default:
		refuse("--kafka-client-auth %q: want none, request or require", c.KafkaClientAuth)
	}
	switch asked := auth != kafka.ClientAuthNone; {
	case asked && c.KafkaTLS.Cert == "":
		refuse("--kafka-client-auth %s needs TLS: give --kafka-tls-cert and --kafka-tls-key", auth)
	case asked && c.KafkaTLS.CA == "":
		refuse("--kafka-client-auth %s needs --kafka-tls-ca, the CAs that issue client certificates", auth)
	case !asked && c.KafkaTLS.CA != "":
		refuse("--kafka-tls-ca has no effect unless clients are asked for a certificate: add --kafka-client-auth " +
			"request or require")
	}
}

// checkClientPort validates the settings that all Kafka listeners share.
func (c *Config) checkClientPort(refuse refuser) {
	if c.Kafka.MetricsMaxTopics < 0 {
		refuse("--metrics-max-topics %d: must be 0 (off) or more", c.Kafka.MetricsMaxTopics)
	}
	if c.MetricsMaxGroupSeries < 0 {
		refuse("--metrics-max-group-series %d: must be 0 (off) or more", c.MetricsMaxGroupSeries)
	}
	if c.OffsetRetention == 0 {
		refuse("--offsets-retention 0s: want a positive duration, or a negative one to keep offsets permanently")
	}
	if c.Kafka.MaxTransactionTimeout < time.Millisecond {
		refuse("--transaction-max-timeout %s: must be 1ms or more", c.Kafka.MaxTransactionTimeout)
	}
	k := c.Kafka
	k.MaxTransactionTimeout = 0                     // reported above
	k.Logins.MaxReauth, k.Logins.FailureRate = 0, 0 // checkLogins reports them
	for flag, n := range map[string]int64{"--kafka-request-memory": k.RequestBytes,
		"--kafka-response-memory": k.ResponseBytes, "--produce-quota": k.ProduceQuota, "--fetch-quota": k.FetchQuota} {
		if n > fsm.MaxQuota {
			refuse("%s %s: want at most %s", flag, input.FormatSize(n), input.FormatSize(int64(fsm.MaxQuota)))
			return
		}
	}
	if k.MaxProduceFrame > 1<<30 {
		refuse("--kafka-max-request %s: want at most %s", input.FormatSize(k.MaxProduceFrame), input.FormatSize(1<<30))
		return
	}
	if err := k.Validate(); err != nil && k.MetricsMaxTopics >= 0 && k.DefaultRanges > 0 && k.DefaultReplicas > 0 {
		refuse("--kafka-max-connections, --kafka-max-request, --kafka-request-memory, --kafka-response-memory: %w", err)
	}
}

// checkKafkaCertificate returns why clients that verify the certificate of the Kafka port would refuse it. Clients can
// turn that check off, so a node starts in spite of it.
func (c *Config) checkKafkaCertificate() error {
	if c.Kafka.TLS == nil {
		return nil
	}
	leaf := c.Kafka.TLS.Current().Certificates[0].Leaf
	if usage := leaf.ExtKeyUsage; len(usage) > 0 && !slices.Contains(usage, x509.ExtKeyUsageServerAuth) &&
		!slices.Contains(usage, x509.ExtKeyUsageAny) {
		return fmt.Errorf("--kafka-tls-cert %s is not a server's certificate, so Kafka clients will refuse it: issue one "+
			"with 'vtopctl cert issue %s --host HOST'", c.KafkaTLS.Cert, c.Name)
	}
	names := slices.Clone(leaf.DNSNames)
	for _, ip := range leaf.IPAddresses {
		names = append(names, ip.String())
	}
	for _, address := range input.List(cmp.Or(c.Advertise.Kafka, c.KafkaAddr)) {
		if host, _, err := net.SplitHostPort(address); err == nil && leaf.VerifyHostname(host) != nil {
			return fmt.Errorf("--kafka-tls-cert %s lacks the advertised name %s (it is for %s), so Kafka clients that "+
				"verify it can't connect: issue one with 'vtopctl cert issue %s --host %[2]s', or change --kafka-advertise",
				c.KafkaTLS.Cert, host, cmp.Or(strings.Join(names, ", "), "no host"), c.Name)
		}
	}
	return nil
}
