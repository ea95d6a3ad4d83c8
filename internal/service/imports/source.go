package imports

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/vtop-log/vtop"
)

const (
	dialTime = 4 * time.Second
	// metadataTime covers several addresses that don't answer. responseTime lets a fetch cross a slow link.
	metadataTime, responseTime = 15 * time.Second, 30 * time.Second
	// describedTopics is the number of topics in one DescribeConfigs.
	describedTopics = 200
)

// Login says how to connect. The zero value means plaintext without a user.
type Login struct {
	TLS       *tls.Config
	HostCheck HostCheck
	SASL      []sasl.Mechanism
	// Digest changes with the files that the login was read from.
	Digest [32]byte
}

// Logins reads the login with a name.
type Logins func(name string) (Login, error)

// Options returns the options of a client with this login.
func (l Login) Options() []kgo.Opt {
	options := []kgo.Opt{kgo.ClientID(ClientID), kgo.SASL(l.SASL...)}
	if l.TLS != nil {
		options = append(options, kgo.Dialer(l.dialTLS))
	}
	return options
}

// Source has a few connections to each broker, whatever the number of topics. It is safe for concurrent use.
type Source struct {
	kafka *kgo.Client
	seeds string
}

// NewSource does not connect yet.
func NewSource(brokers []string, options []kgo.Opt) (*Source, error) {
	kafka, err := kgo.NewClient(slices.Concat(options, []kgo.Opt{kgo.SeedBrokers(brokers...), kgo.DisableClientMetrics(),
		kgo.DialTimeout(dialTime), kgo.RequestTimeoutOverhead(responseTime), kgo.RequestRetries(max(2, len(brokers))),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond })})...)
	return &Source{kafka, strings.Join(brokers, ",")}, err
}

// Close closes the connections.
func (c *Source) Close() { c.kafka.Close() }

// SourceMetadata describes a cluster.
type SourceMetadata struct {
	Cluster string
	Brokers []int32
	Topics  map[string]SourceTopic
}

// SourceTopic is one topic of a cluster. Its ID is zero before Kafka 2.8.
type SourceTopic struct {
	Name     string
	ID       vtop.TopicID
	Internal bool
	// Leaders has an entry for each partition.
	Leaders []SourceLeader
	Err     error
}

// SourceLeader is the broker that leads a partition. Either number is -1 if it is unknown.
type SourceLeader struct{ Broker, Epoch int32 }

// Metadata describes the named topics or, without names, all that the login may see.
func (c *Source) Metadata(ctx context.Context, names ...string) (SourceMetadata, error) {
	ctx, cancel := context.WithTimeout(ctx, metadataTime)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	out := SourceMetadata{Topics: map[string]SourceTopic{}}
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		out.Topics[name] = SourceTopic{Name: name, Err: kerr.UnknownTopicOrPartition}
	}
	resp, err := req.RequestWith(ctx, c.kafka)
	if err != nil {
		return out, fmt.Errorf("ask %s for its topics: %w", c.seeds, err)
	}
	if resp.ClusterID == nil || *resp.ClusterID == "" || len(resp.Brokers) == 0 {
		return out, fmt.Errorf("%s reports no cluster id, or no broker", c.seeds)
	}
	out.Cluster = *resp.ClusterID
	for _, b := range resp.Brokers {
		out.Brokers = append(out.Brokers, b.NodeID)
	}
	for _, t := range resp.Topics {
		if t.Topic != nil {
			out.Topics[*t.Topic] = topicOf(t)
		}
	}
	return out, nil
}

func topicOf(t kmsg.MetadataResponseTopic) SourceTopic {
	out := SourceTopic{Name: *t.Topic, ID: t.TopicID, Internal: t.IsInternal, Err: kerr.ErrorForCode(t.ErrorCode),
		Leaders: slices.Repeat([]SourceLeader{{-1, -1}}, len(t.Partitions))}
	for _, p := range t.Partitions {
		if p.Partition >= 0 && int(p.Partition) < len(out.Leaders) {
			out.Leaders[p.Partition] = SourceLeader{p.Leader, p.LeaderEpoch}
		}
	}
	if out.Err == nil && len(out.Leaders) == 0 {
		out.Err = kerr.LeaderNotAvailable
	}
	return out
}

// Partition returns where a partition can be read now.
func (t SourceTopic) Partition(index int32) (SourcePartition, error) {
	switch {
	case t.Err != nil:
		return SourcePartition{}, t.Err
	case int(index) >= len(t.Leaders):
		return SourcePartition{}, kerr.UnknownTopicOrPartition
	case t.Leaders[index].Broker < 0:
		return SourcePartition{}, kerr.LeaderNotAvailable
	}
	return SourcePartition{t.Name, t.ID, index, t.Leaders[index]}, nil
}

// SourceConfig are the values in effect for a topic, including those that it inherits from its broker.
type SourceConfig struct {
	Values map[string]string
	Err    error
}

// Settings returns the named settings of each topic.
func (c *Source) Settings(ctx context.Context, topics, names []string) (map[string]SourceConfig, error) {
	out := map[string]SourceConfig{}
	for part := range slices.Chunk(topics, describedTopics) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, topic := range part {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: names})
		}
		resp, err := req.RequestWith(ctx, c.kafka)
		if err != nil {
			return nil, fmt.Errorf("ask for the settings of topics: %w", err)
		}
		for _, r := range resp.Resources {
			s := SourceConfig{map[string]string{}, kerr.ErrorForCode(r.ErrorCode)}
			for _, setting := range r.Configs {
				if setting.Value != nil {
					s.Values[setting.Name] = *setting.Value
				}
			}
			out[r.ResourceName] = s
		}
	}
	return out, nil
}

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
