package main

import (
	"fmt"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/kafka"
)

// kafkaConfig returns the configuration of the Kafka server, without the certificate.
func (c *config) kafkaConfig() kafka.Config {
	out := kafka.DefaultConfig()
	out.AutoCreate, out.DefaultRanges, out.DefaultReplicas = c.AutoCreateTopics, c.DefaultRanges, c.DefaultReplicas
	out.MaxConnections, out.MaxConnectionsPerIP = c.MaxConnections, c.MaxConnectionsPerIP
	out.MaxProduceFrame, out.RequestBytes, out.ResponseBytes = int(c.MaxRequest), int64(c.RequestMemory),
		int64(c.ResponseMemory)
	out.ProduceQuota, out.FetchQuota = int64(c.ProduceQuota), int64(c.FetchQuota)
	out.MetricsMaxTopics = c.MetricsMaxTopics
	return out
}

// loadKafkaTLS reads the certificate of the Kafka port. It returns nil if the port uses plaintext.
func (c *config) loadKafkaTLS() (*kafka.TLS, error) {
	if c.KafkaTLSCert == "" {
		return nil, nil
	}
	t, err := kafka.LoadTLS(kafka.TLSFiles{Cert: c.KafkaTLSCert, Key: c.KafkaTLSKey, CA: c.KafkaTLSCA},
		kafka.ClientAuth(c.KafkaClientAuth))
	if err != nil {
		return nil, fmt.Errorf("%w: --kafka-tls-cert, --kafka-tls-key, --kafka-tls-ca, --kafka-client-auth: %w", errUsage,
			err)
	}
	return t, nil
}

// checkClientPort validates the settings of the Kafka port.
func (c *config) checkClientPort() (errs []error) {
	refuse := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if (c.KafkaTLSCert == "") != (c.KafkaTLSKey == "") {
		refuse("--kafka-tls-cert and --kafka-tls-key go together: give both or none")
	}
	auth := kafka.ClientAuth(c.KafkaClientAuth)
	switch auth {
	case kafka.ClientAuthNone, kafka.ClientAuthRequest, kafka.ClientAuthRequire:
	default:
		refuse("--kafka-client-auth %q: want none, request or require", c.KafkaClientAuth)
	}
	switch asked := auth != kafka.ClientAuthNone; {
	case asked && c.KafkaTLSCert == "":
		refuse("--kafka-client-auth %s needs TLS: give --kafka-tls-cert and --kafka-tls-key", auth)
	case asked && c.KafkaTLSCA == "":
		refuse("--kafka-client-auth %s needs --kafka-tls-ca, the CAs that issue client certificates", auth)
	case !asked && c.KafkaTLSCA != "":
		refuse("--kafka-tls-ca has no effect unless clients are asked for a certificate: add --kafka-client-auth " +
			"request or require")
	}
	if c.MetricsMaxTopics < 0 {
		refuse("--metrics-max-topics %d: must be 0 (off) or more", c.MetricsMaxTopics)
	}
	if c.MetricsMaxGroupSeries < 0 {
		refuse("--metrics-max-group-series %d: must be 0 (off) or more", c.MetricsMaxGroupSeries)
	}
	if c.OffsetsRetention == 0 {
		refuse("--offsets-retention 0s: want a positive duration, or a negative one to keep offsets permanently")
	}
	for flag, n := range map[string]size{"--kafka-max-request": c.MaxRequest, "--kafka-request-memory": c.RequestMemory,
		"--kafka-response-memory": c.ResponseMemory, "--produce-quota": c.ProduceQuota, "--fetch-quota": c.FetchQuota} {
		if n > fsm.MaxQuota {
			refuse("%s %s: want at most %s", flag, n, size(fsm.MaxQuota))
			return errs // the value would overflow in the checks below
		}
	}
	if c.MaxRequest > 1<<30 {
		refuse("--kafka-max-request %s: want at most %s", c.MaxRequest, size(1<<30))
		return errs
	}
	if err := c.kafkaConfig().Validate(); err != nil && len(errs) == 0 && c.DefaultRanges > 0 && c.DefaultReplicas > 0 {
		refuse("--kafka-max-connections, --kafka-max-request, --kafka-request-memory, --kafka-response-memory: %w", err)
	}
	return errs
}
