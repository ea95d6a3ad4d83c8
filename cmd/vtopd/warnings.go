package main

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/child"
	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/kafka"
)

const variablePrefix = "VTOP_"

// otherVariables have vtopd's prefix, but are not settings: images set the version, and vtopctl reads the endpoint.
var otherVariables = []string{"VTOP_VERSION", "VTOP_ENDPOINT", envSuccessor, child.LifelineVariable}

// warnOfStrayVariables logs each variable that looks like a setting but is not one. It is no error, because other
// programs may use the same prefix. The value may be a secret, so it is not logged.
func warnOfStrayVariables(log hclog.Logger, environ []string) {
	known := []string{"VTOP_CONFIG"}
	settings := pflag.NewFlagSet("", pflag.ContinueOnError)
	bindFlags(settings, new(config))
	settings.VisitAll(func(f *pflag.Flag) {
		if isSetting(f.Name) {
			known = append(known, cli.Variable(variablePrefix, f.Name))
		}
	})
	for _, v := range cli.StrayVariables(environ, known, variablePrefix, "VTOPD_") {
		if !slices.Contains(otherVariables, v.Name) {
			log.Warn("ignoring an environment variable that is not a setting", "variable", v.Name, "hint", v.Advice("vtopd"))
		}
	}
}

func warnOfRepeats(log hclog.Logger, repeats []cli.Repeat) {
	for _, r := range repeats {
		log.Warn("a flag is given more than once: using its last value", "flag", "--"+r.Flag, "ignored", r.Ignored,
			"used", r.Used)
	}
}

// repeatedListenerSettings returns the values that a later one for the same listener and name replaces.
func repeatedListenerSettings(settings []string) (repeats []cli.Repeat) {
	used := map[string]string{}
	for _, setting := range slices.Backward(settings) {
		key, value, _ := strings.Cut(setting, "=")
		flag := "kafka-listener-settings " + strings.NewReplacer(" ", "", "--", "").Replace(key)
		if last, repeated := used[flag]; !repeated {
			used[flag] = value
		} else if input.Trim(value) != input.Trim(last) {
			repeats = append(repeats, cli.Repeat{Flag: flag, UsedFlag: flag, Ignored: cli.Redact(flag, value),
				Used: cli.Redact(flag, last)})
		}
	}
	return repeats
}

// checkKafkaCertificate returns why clients that verify the certificate of the Kafka port would refuse it. Clients can
// turn that check off, so a node starts in spite of it.
func (c *config) checkKafkaCertificate(t *kafka.TLS) error {
	if t == nil {
		return nil
	}
	leaf := t.Current().Certificates[0].Leaf
	if usage := leaf.ExtKeyUsage; len(usage) > 0 && !slices.Contains(usage, x509.ExtKeyUsageServerAuth) &&
		!slices.Contains(usage, x509.ExtKeyUsageAny) {
		return fmt.Errorf("--kafka-tls-cert %s is not a server's certificate, so Kafka clients will refuse it: issue one "+
			"with 'vtopctl cert issue %s --host HOST'", c.kafkaTLS.Cert, c.Name)
	}
	names := slices.Clone(leaf.DNSNames)
	for _, ip := range leaf.IPAddresses {
		names = append(names, ip.String())
	}
	for _, address := range input.List(cmp.Or(c.Advertise.Kafka, c.kafkaAddr)) {
		if host, _, err := net.SplitHostPort(address); err == nil && leaf.VerifyHostname(host) != nil {
			return fmt.Errorf("--kafka-tls-cert %s lacks the advertised name %s (it is for %s), so Kafka clients that "+
				"verify it can't connect: issue one with 'vtopctl cert issue %s --host %[2]s', or change --kafka-advertise",
				c.kafkaTLS.Cert, host, cmp.Or(strings.Join(names, ", "), "no host"), c.Name)
		}
	}
	return nil
}
