package compare

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// The users of servers with logins. Only the first is a super user. The writer may write to the topics with
// benchPrefix, and the reader may read them in groups with that prefix.
const (
	adminUser, writerUser, readerUser = "admin", "shop", "billing"

	password    = "the-password-of-the-benchmark"
	benchPrefix = "bench-"
)

// access is how clients reach servers with TLS and logins.
type access struct {
	seeds []string
	roots *x509.CertPool
}

func newAccess(t testing.TB, seeds []string, caFile string) *access {
	a := &access{seeds: seeds, roots: x509.NewCertPool()}
	if ca, err := os.ReadFile(caFile); err != nil || !a.roots.AppendCertsFromPEM(ca) {
		t.Fatalf("found no certificate in %s: %v", caFile, err)
	}
	return a
}

func (a *access) login(user string) []kgo.Opt {
	return []kgo.Opt{
		kgo.DialTLSConfig(&tls.Config{RootCAs: a.roots, MinVersion: tls.VersionTLS13}),
		kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()),
	}
}

func (a *access) connect(t testing.TB, user string, options ...kgo.Opt) *kgo.Client {
	return newClient(t, a.seeds, append(a.login(user), options...)...)
}

// checkEnforced fails unless the servers refuse a write of the reader.
func (a *access) checkEnforced(t testing.TB, topic string) {
	client := a.connect(t, readerUser, kgo.DisableIdempotentWrite())
	defer client.Close()
	err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr()
	if !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Fatalf("a write without an ACL ended with %v, want %v", err, kerr.TopicAuthorizationFailed)
	}
}
