package apps

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/vtop-log/vtop/test/harness"
)

// Client is a client library.
type Client string

// The client libraries, in the versions that test/clients uses.
const (
	Java       Client = "java"
	Librdkafka Client = "librdkafka"
	Franz      Client = "franz-go"
)

// Clients lists all client libraries.
var Clients = []Client{Java, Librdkafka, Franz}

// Options describe an application. With only Client and Topic, it has the default settings of its library.
type Options struct {
	Client Client
	Topic  string
	// Group and TransactionalID default to the name of the topic.
	Group, TransactionalID string
	// Rate is the number of records a second. The default is 1,000.
	Rate int
	// Ranges, if set, are the only ones that the application writes and reads. Its consumer then joins no group.
	Ranges []int32
	// Old selects the library's release of 2024.
	Old bool
	// BlockingCommit adds a commit once a second. The application reads nothing while it waits for that commit.
	BlockingCommit bool
	// NewProtocol selects the group protocol of KIP-848, and Queue a share consumer.
	NewProtocol, Queue bool
	// Transactions makes the producer commit every 100 ms, and the consumer read only committed records. A record then
	// counts as acknowledged when its transaction has committed.
	Transactions bool
	// ImpatientWriter and ImpatientReader give the producer and the consumer the timeouts that docs/kafka.md recommends.
	ImpatientWriter, ImpatientReader bool
	// Idempotence replaces the library's default, unless it is nil.
	Idempotence *bool
}

// Unsupported returns the reason why the library cannot run with these options, or nil.
func (o Options) Unsupported() error {
	switch {
	case o.Old && (o.NewProtocol || o.Queue):
		return errors.New("the releases of 2024 have no share consumer, and at most a preview of KIP-848")
	case o.Queue && (o.NewProtocol || o.BlockingCommit || o.Transactions || len(o.Ranges) > 0):
		return errors.New("a share consumer chooses no protocol, ranges or isolation level, and commits no offsets")
	case o.Transactions && !o.Idempotent():
		return errors.New("transactions need idempotence")
	case o.Client == Franz && o.BlockingCommit && len(o.Ranges) > 0:
		return errors.New("franz-go commits only as the member of a group")
	}
	return nil
}

// Idempotent reports whether the producer is idempotent.
func (o Options) Idempotent() bool {
	if o.Idempotence != nil {
		return *o.Idempotence
	}
	return o.Transactions || o.Client != Librdkafka
}

// arguments returns the arguments of a program. Each has the form NAME=VALUE, and an empty value means the default.
func (o Options) arguments(to Servers, debug bool) (args []string) {
	var transaction, idempotence string
	if o.Transactions {
		transaction = cmp.Or(o.TransactionalID, o.Topic)
	}
	if o.Idempotence != nil {
		idempotence = fmt.Sprint(*o.Idempotence)
	}
	for name, value := range map[string]any{
		"servers": strings.Join(to.Seeds, ","), "ca": to.CA, "user": to.User, "password": to.Password, "debug": debug,
		"topic": o.Topic, "group": cmp.Or(o.Group, o.Topic), "rate": cmp.Or(o.Rate, 1000),
		"ranges": strings.Trim(fmt.Sprint(o.Ranges), "[]"), "transaction": transaction, "idempotence": idempotence,
		"blocking-commit": o.BlockingCommit, "new-protocol": o.NewProtocol, "queue": o.Queue,
		"impatient-writer": o.ImpatientWriter, "impatient-reader": o.ImpatientReader,
	} {
		args = append(args, fmt.Sprintf("%s=%v", name, value))
	}
	return args
}

// Servers says how to reach a cluster.
type Servers struct {
	Seeds []string
	// If User is set, clients log in with SCRAM-SHA-512 over TLS. CA is the path of the certificate that they trust.
	CA, User, Password string
}

// Login returns what a client in Go needs to log in. User must be set.
func (s Servers) Login() (*tls.Config, sasl.Mechanism, error) {
	ca, err := os.ReadFile(s.CA)
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(ca)
	return config, scram.Auth{User: s.User, Pass: s.Password}.AsSha512Mechanism(), err
}

// connect returns a client for the test itself.
func (s Servers) connect(options ...kgo.Opt) (*kgo.Client, error) {
	if s.User != "" {
		config, mechanism, err := s.Login()
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.DialTLSConfig(config), kgo.SASL(mechanism))
	}
	return kgo.NewClient(append(harness.ClientOptions(s.Seeds), options...)...)
}
