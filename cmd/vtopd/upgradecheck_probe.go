package main

import (
	"context"
	"crypto/tls"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// probeTime limits each attempt to reach a Kafka listener.
const probeTime = 5 * time.Second

// probedPort is what a Kafka listener shows to a client without a login or a certificate.
type probedPort struct {
	// anonymous is true if it serves that client.
	anonymous bool
	// bind is the address that it listens on, and hasLogins says that it has SASL mechanisms. ACLs may hide both.
	bind      string
	hasLogins bool
}

// probeKafka tries a node's listener in plaintext and with TLS. It returns an error if it cannot tell the result.
func probeKafka(ctx context.Context, addr string, position int) (probedPort, error) {
	conn, err := (&net.Dialer{Timeout: probeTime}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return probedPort{}, err
	}
	_ = conn.Close() // nothing was sent
	// The probe sends no secret, so any certificate will do.
	unverified := kgo.DialTLSConfig(&tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true})
	for _, options := range [][]kgo.Opt{{}, {unverified}} {
		if port, err := probeWith(ctx, addr, position, options); err != nil || port.anonymous {
			return port, err
		}
	}
	return probedPort{}, nil
}

func probeWith(ctx context.Context, addr string, position int, options []kgo.Opt) (probedPort, error) {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(addr), kgo.ClientID("vtopd-upgrade-check"))...)
	if err != nil {
		return probedPort{}, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	listener, noTopics := client.SeedBrokers()[0], kmsg.NewPtrMetadataRequest()
	noTopics.Topics = []kmsg.MetadataRequestTopic{}
	metadata, err := noTopics.RequestWith(ctx, listener)
	if err != nil {
		return probedPort{}, ctx.Err() // a listener refuses by closing the connection
	}
	port := probedPort{anonymous: true}
	for _, b := range metadata.Brokers {
		if net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))) != addr {
			continue
		}
		if all := askListeners(ctx, listener, b.NodeID); position < len(all) {
			name, bind, _ := strings.Cut(all[position], "://")
			port.bind, port.hasLogins = bind, strings.HasPrefix(name, "SASL_")
		}
	}
	return port, nil
}

// askListeners returns the items of a node's setting "listeners", or none if it does not show them.
func askListeners(ctx context.Context, listener *kgo.Broker, id int32) []string {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker,
		ResourceName: strconv.Itoa(int(id)), ConfigNames: []string{"listeners"}}}
	resp, err := req.RequestWith(ctx, listener)
	if err != nil || len(resp.Resources) == 0 {
		return nil
	}
	for _, c := range resp.Resources[0].Configs {
		if c.Name == "listeners" && c.Value != nil {
			return strings.Split(*c.Value, ",")
		}
	}
	return nil
}
