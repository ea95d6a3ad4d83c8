//go:build cluster

package imports

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/internal/oldkafka"
	"github.com/vtop-log/vtop/transport/transporttest"
)

func startOld(t *testing.T, v oldkafka.Version, settings ...string) (*oldkafka.Broker, *kafkaSide) {
	broker := oldkafka.Start(t, v, settings...)
	src := connect(t, []string{broker.Address})
	src.replicas = 1
	return broker, src
}

// writeAt appends a record whose timestamp is some time from now.
func (k *kafkaSide) writeAt(topic string, fromNow time.Duration) error {
	r, client := record(topic, 0, "k", "v"), k.client()
	defer client.Close()
	r.Timestamp = time.Now().Add(fromNow)
	return client.ProduceSync(k.t.Context(), r).FirstErr()
}

// The applications move under load, and their timestamps are judged as before.
func TestOldKafka_AWholeMove(t *testing.T) {
	const noQuotas = "the source's version cannot list its quotas"
	for name, old := range map[string]struct {
		version  oldkafka.Version
		settings []string
		quotas   string
	}{
		"2.2":                   {oldkafka.V22, nil, noQuotas},
		"2.8":                   {oldkafka.V28, nil, ""},
		"3.6":                   {oldkafka.V36, nil, ""},
		"3.6 without topic ids": {oldkafka.V36, []string{"inter.broker.protocol.version=2.7"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			_, src := startOld(t, old.version, append(old.settings, "transaction.max.timeout.ms=86400000")...)
			c, clients := startTarget(t, 1), []string{java, librdkafka, franz}
			src.create("orders", ranges)
			src.create("orders-strict", 1, "message.timestamp.difference.max.ms=600000")
			src.commit("orders", 0, append(slices.Clone(clients), "assigner")...)
			producers, runs := src.startApps(t, "produce", "before-", clients...), src.startApps(t, "consume", "", clients...)
			runs.await("got")

			from := " --topics orders.* --from " + src.address()
			c.ctl("import plan"+from, 0, old.quotas, "group assigner: it commits without joining",
				"transaction.max.timeout.ms=86400000")
			if c.try("import plan"+from, 0, "cannot be reached") == nil {
				t.Error("the plan says that the source cannot be reached")
			}
			c.ctl("import start old --wait"+from, 0)
			if old.quotas == "" {
				c.ctl("import copy-quotas old", 0)
			} else {
				c.ctl("import copy-quotas old", 3, old.quotas, "kafka-configs")
			}
			c.ctl("import verify old", 0)
			runs.stop()
			producers.await("ack")
			producers.stop()
			c.ctl("import move-group old assigner --dry-run", 0, "cannot show whether it has stopped")
			c.ctl("import finish old --retry-for 1m", 0, "group assigner: it commits without joining")

			after := c.startApps(t, "produce", "after-", clients...)
			runs = append(runs, c.startApps(t, "consume", "", clients...)...)
			after.await("ack")
			after.stop()
			runs.mustGet(t, append(producers, after...).acknowledged(t))
			compareTimestampLimits(t, src, c.kafkaSide)
		})
	}
}

func compareTimestampLimits(t *testing.T, src, here *kafkaSide) {
	for _, topic := range []string{"orders", "orders-strict"} {
		for _, fromNow := range []time.Duration{-2 * time.Hour, 5 * time.Minute, 30 * time.Minute, 2 * time.Hour} {
			want, got := src.writeAt(topic, fromNow), here.writeAt(topic, fromNow)
			if errors.Is(got, kerr.InvalidTimestamp) != errors.Is(want, kerr.InvalidTimestamp) || (got == nil) != (want == nil) {
				t.Errorf("%s, a timestamp in %s: got %v, but Kafka answers %v", topic, fromNow, got, want)
			}
		}
	}
}

// Kafka 2.2 does not say what a login may do. Its list of groups is incomplete without Describe on the cluster.
func TestOldKafka_HiddenGroups(t *testing.T) {
	_, src := startOld(t, oldkafka.V22, "authorizer.class.name=kafka.security.auth.SimpleAclAuthorizer",
		"allow.everyone.if.no.acl.found=true")
	c := startTarget(t, 1)
	src.create("orders", 1)
	c.ctl("import start old --wait --topics orders --from "+src.address(), 0)
	c.ctl("import finish old --dry-run", 0)
	src.allow("ANONYMOUS", kadm.NewACLs().Clusters().Operations(kadm.OpClusterAction))
	c.ctlSoon("import finish old --dry-run", 3, "the list of groups", "Describe on the cluster")
}

func TestOldKafka_ACertificateWithOnlyACommonName(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "localhost"}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	property := func(kind string, der []byte) string {
		return strings.ReplaceAll(string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})), "\n", `\n`)
	}
	address := strings.Replace(transporttest.FreeAddr(t), "127.0.0.1", "localhost", 1)
	_, src := startOld(t, oldkafka.V28, "listeners=PLAINTEXT://ADDRESS,SSL://"+address, "ssl.keystore.type=PEM",
		"ssl.keystore.key="+property("PRIVATE KEY", private),
		"ssl.keystore.certificate.chain="+property("CERTIFICATE", cert))
	src.create("orders", 1)
	src.write("orders", "a")

	c, start := startTarget(t, 1), "import start old --wait --login old --topics orders --from "+address
	must(t, os.WriteFile(filepath.Join(c.logins, "ca.pem"),
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), 0o600))
	const trust, allow = `tls-ca = "ca.pem"`, `tls-host-check = "common-name"`
	c.saveLogin("old", trust)
	c.ctl(start, 3, allow)
	c.saveLogin("old", "tls = true", allow)
	c.ctl(start, 3, "is not trusted", "set tls-ca")
	file := c.saveLogin("old", trust, allow)
	c.ctl(start, 0)
	c.ctl("import verify old --login-file "+file, 0, "compared 1 record")
}

// The comparison of the last record must get its share of a quota that the copy uses up.
func TestOldKafka_ContinuesUnderAQuota(t *testing.T) {
	_, src := startOld(t, oldkafka.V22, "quota.consumer.default=250000")
	c, large := startTarget(t, 1), "k="+strings.Repeat("x", 900_000)
	src.create("orders", 1)
	src.put("orders", kgo.NoCompression(), large)
	c.ctl("import start old --wait --topics orders --from "+src.address(), 0)
	c.Nodes[0].Kill()
	for range 3 {
		src.put("orders", kgo.NoCompression(), large)
	}
	c.Nodes[0].Start()
	c.WaitReady()
	c.awaitOffsets(c.ends, "orders", 4)
}

// Kafka 2.2 has no topic ids, and a fetch cannot say which records it follows.
func TestOldKafka_AnotherHistoryStopsTheCopy(t *testing.T) {
	_, src := startOld(t, oldkafka.V22)
	c := startTarget(t, 1)
	for _, topic := range []string{"again", "good"} {
		src.create(topic, 1)
		src.write(topic, "a", "b")
	}
	c.ctl("import start old --wait --topics .* --from "+src.address(), 0)
	c.Nodes[0].Kill()
	_, err := src.admin.DeleteTopic(t.Context(), "again")
	must(t, err)
	c.Eventually(time.Minute, "the new topic", func() error {
		_, err := src.admin.CreateTopic(t.Context(), 1, 1, nil, "again")
		return err
	})
	src.write("again", "x", "y", "z")
	src.write("good", "c")
	c.Nodes[0].Start()
	c.WaitReady()
	c.ctlSoon("import status", 1, "again/0", "has another record at offset 1")
	c.awaitOffsets(c.ends, "good", 3)
	c.awaitOffsets(c.ends, "again", 2)
}
