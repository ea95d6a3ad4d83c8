package main

import (
	"fmt"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/kafka"
)

// loadKafkaTLS reads the certificate of the Kafka port. It returns nil if the port uses plaintext.
func (c *config) loadKafkaTLS() (*kafka.TLS, error) {
	if c.kafkaTLS.Cert == "" {
		return nil, nil
	}
	t, err := kafka.LoadTLS(c.kafkaTLS, c.kafkaClientAuth)
	if err != nil {
		return nil, fmt.Errorf("%w: --kafka-tls-cert, --kafka-tls-key, --kafka-tls-ca, --kafka-client-auth: %w", errUsage,
			err)
	}
	return t, nil
}

// checkKafkaTLS validates the TLS settings of a Kafka listener.
func (c *config) checkKafkaTLS(refuse refuser) {
	checkPrivateKey(refuse, "--kafka-tls-key", c.kafkaTLS.Key)
	if (c.kafkaTLS.Cert == "") != (c.kafkaTLS.Key == "") {
		refuse("--kafka-tls-cert and --kafka-tls-key go together: give both or none")
	}
	auth := c.kafkaClientAuth
	switch auth {
	case kafka.ClientAuthNone, kafka.ClientAuthRequest, kafka.ClientAuthRequire:
	default:
		refuse("--kafka-client-auth %q: want none, request or require", c.kafkaClientAuth)
	}
	switch asked := auth != kafka.ClientAuthNone; {
	case asked && c.kafkaTLS.Cert == "":
		refuse("--kafka-client-auth %s needs TLS: give --kafka-tls-cert and --kafka-tls-key", auth)
	case asked && c.kafkaTLS.CA == "":
		refuse("--kafka-client-auth %s needs --kafka-tls-ca, the CAs that issue client certificates", auth)
	case !asked && c.kafkaTLS.CA != "":
		refuse("--kafka-tls-ca has no effect unless clients are asked for a certificate: add --kafka-client-auth " +
			"request or require")
	}
}

// checkClientPort validates the settings that all Kafka listeners share.
func (c *config) checkClientPort(refuse refuser) {
	if c.kafka.MetricsMaxTopics < 0 {
		refuse("--metrics-max-topics %d: must be 0 (off) or more", c.kafka.MetricsMaxTopics)
	}
	if c.metricsMaxGroupSeries < 0 {
		refuse("--metrics-max-group-series %d: must be 0 (off) or more", c.metricsMaxGroupSeries)
	}
	if c.OffsetRetention == 0 {
		refuse("--offsets-retention 0s: want a positive duration, or a negative one to keep offsets permanently")
	}
	if c.kafka.MaxTransactionTimeout < time.Millisecond {
		refuse("--transaction-max-timeout %s: must be 1ms or more", c.kafka.MaxTransactionTimeout)
	}
	k := c.kafka
	k.MaxTransactionTimeout = 0                     // reported above
	k.Logins.MaxReauth, k.Logins.FailureRate = 0, 0 // checkLogins reports them
	for flag, n := range map[string]int64{"--kafka-request-memory": k.RequestBytes,
		"--kafka-response-memory": k.ResponseBytes, "--produce-quota": k.ProduceQuota, "--fetch-quota": k.FetchQuota} {
		if n > fsm.MaxQuota {
			refuse("%s %s: want at most %s", flag, sizeText(n), sizeText(int64(fsm.MaxQuota)))
			return
		}
	}
	if k.MaxProduceFrame > 1<<30 {
		refuse("--kafka-max-request %s: want at most %s", sizeText(k.MaxProduceFrame), sizeText(1<<30))
		return
	}
	if err := k.Validate(); err != nil && k.MetricsMaxTopics >= 0 && k.DefaultRanges > 0 && k.DefaultReplicas > 0 {
		refuse("--kafka-max-connections, --kafka-max-request, --kafka-request-memory, --kafka-response-memory: %w", err)
	}
}
