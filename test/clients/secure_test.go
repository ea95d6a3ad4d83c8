//go:build cluster

package clients

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/vtop-log/vtop/test/harness"
)

// Tests every feature with every client, against three vtopd processes that require TLS and SCRAM, and enforce ACLs.
func TestClients_Secure(t *testing.T) {
	var clusters []target
	for range lanes {
		v := startSecure(t, 3)
		createUser(v.c, appUser)
		// Without a group of the test, kafkajs, kafka-console-consumer and confluent-kafka use one of their own.
		ctl(v.c, "acl", "add", "--allow-principal", "User:"+appUser, "--producer", "--consumer",
			"--resource-pattern-type", "prefixed", "--topic", "secure-", "--transactional-id", "secure-",
			"--group", "secure-", "--group", "kafkajs-", "--group", "console-consumer-", "--group", "none")
		clusters = append(clusters, v)
	}
	matrix(t, "secure", allClients(), secureFeatures(), clusters, func(_ *testing.T, lane target) target { return lane })
}

const (
	adminUser = "admin" // the driver and Kafka's tools; its ACLs allow everything
	appUser   = "app"   // the clients of the matrix
	password  = "password-of-the-tests"
)

// startSecure starts a cluster that requires TLS and SASL, enforces ACLs, and has adminUser but no super user.
func startSecure(t *testing.T, nodes int, flags ...string) vtop {
	c := harness.New(t, harness.Options{Nodes: nodes, TLS: true,
		Flags: append([]string{"--log-level", "info", "--kafka-sasl-mechanisms", "SCRAM-SHA-512,PLAIN"}, flags...)})
	for _, n := range c.Nodes {
		base := filepath.Join(c.CertDir(), n.Name)
		n.Extra = []string{"--kafka-tls-cert", base + ".crt", "--kafka-tls-key", base + ".key"}
		n.Start()
	}
	c.WaitReady()
	ctl(c, "balance", "pause", "--why", "the test places replicas")
	createUser(c, adminUser, "--admin")
	ctl(c, "acl", "enforce", "--yes")
	return vtop{c}
}

func createUser(c *harness.Cluster, name string, flags ...string) {
	ctl(c, append([]string{"user", "create", name, "--password-file", tempFile(c.T, password)}, flags...)...)
}

func ctl(c *harness.Cluster, args ...string) {
	c.T.Helper()
	if _, said, code := c.Nodes[0].Ctl(args...); code != 0 {
		c.T.Fatalf("vtopctl %s: exit %d: %s", strings.Join(args, " "), code, said)
	}
}

func tempFile(t testing.TB, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// login has the settings for SCRAM-SHA-512 over TLS. The zero value means plaintext without SASL.
type login struct{ ca, user, password string }

// loginTo returns the login of a user if the target is from startSecure.
func loginTo(on target, user string) login {
	if v, ok := on.(vtop); ok && v.c.CertDir() != "" {
		return login{filepath.Join(v.c.CertDir(), "ca.crt"), user, password}
	}
	return login{}
}

func driverOptions(on target) []kgo.Opt { return loginTo(on, adminUser).options(on.seeds()) }

func (l login) options(seeds []string) []kgo.Opt {
	if l.user == "" {
		return harness.ClientOptions(seeds)
	}
	return append(harness.ClientOptions(seeds), kgo.DialTLSConfig(l.tls()),
		kgo.SASL(scram.Auth{User: l.user, Pass: l.password}.AsSha512Mechanism()))
}

// secure starts TLS on a raw connection and logs in with PLAIN, unless l is the zero value.
func (l login) secure(raw *harness.Raw) error {
	if l.user == "" {
		return nil
	}
	raw.Conn = tls.Client(raw.Conn, l.tls())
	return (&session{raw: raw}).logIn(l.user)
}

func (l login) tls() *tls.Config {
	ca, err := os.ReadFile(l.ca)
	if err != nil {
		panic(err)
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
	config.RootCAs.AppendCertsFromPEM(ca)
	return config
}

// env returns the environment of a program; see doc.go.
func (l login) env(t testing.TB) []string {
	librdkafka := ""
	if l.user != "" {
		librdkafka = fmt.Sprintf("security.protocol=SASL_SSL\nssl.ca.location=%s\nsasl.mechanism=SCRAM-SHA-512\n"+
			"sasl.username=%s\nsasl.password=%s\n", l.ca, l.user, l.password)
	}
	return []string{"VTOP_CA=" + l.ca, "VTOP_USER=" + l.user, "VTOP_PASSWORD=" + l.password,
		"KCAT_CONFIG=" + tempFile(t, librdkafka), "VTOP_JAVA_CONFIG=" + l.javaConfig(t)}
}

// javaConfig returns a file with the settings of the Java client. The lines in more replace earlier ones.
func (l login) javaConfig(t testing.TB, more ...string) string {
	if l.user == "" {
		return tempFile(t, "")
	}
	return tempFile(t, strings.Join(append([]string{"security.protocol=SASL_SSL", "ssl.truststore.type=PEM",
		"ssl.truststore.location=" + l.ca, "sasl.mechanism=SCRAM-SHA-512",
		fmt.Sprintf("sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required "+
			"username=%q password=%q;", l.user, l.password)}, more...), "\n"))
}

func secureFeatures() []feature { return append(allFeatures(), refusalFeatures()...) }

func refusalFeatures() []feature {
	return []feature{
		{"forbidden topic", "a producer without ACLs for the topic reports TOPIC_AUTHORIZATION_FAILED, and stores nothing " +
			"(kafka-go reports an unknown topic, because it looks only at the list of all topics)", forbiddenTopic, false},
		{"forbidden group", "a member without ACLs for the group reports GROUP_AUTHORIZATION_FAILED, and receives nothing",
			forbiddenGroup, false},
		{"wrong password", "a producer reports or logs that the authentication failed, and stores nothing",
			wrongPassword, false},
	}
}

func forbiddenTopic(x *cell) error {
	x.topic = "forbidden-" + x.topic
	pattern := `topic.?authorization.?(failed|exception)|not authorized to access (this )?topic`
	if x.client.name == "kafka-go" {
		pattern = "Unknown Topic Or Partition"
	}
	return x.refused(loginTo(x.target, appUser), command{Op: "produce", Topic: x.topic, Count: 1}, pattern)
}

func forbiddenGroup(x *cell) error {
	return x.refused(loginTo(x.target, appUser), command{Op: "group", Topic: x.topic, Group: "forbidden"},
		`group.?authorization.?(failed|exception)|not authorized to access (this )?group`)
}

func wrongPassword(x *cell) error {
	as := loginTo(x.target, appUser)
	as.password = "wrong"
	return x.refused(as, command{Op: "produce", Topic: x.topic, Count: 1}, `authentication.?(failed|error)`)
}

// refused runs a command on a topic with one record, and waits until the client reports an error that matches pattern.
// A warning or a line of its log counts, because some libraries keep retrying.
func (x *cell) refused(as login, cmd command, pattern string) error {
	if err := errors.Join(x.makeTopic(1), x.write(1, 0, 1, kgo.NoCompression())); err != nil {
		return err
	}
	p, err := x.programAs(as)
	if err != nil {
		return err
	}
	defer p.kill()
	op, err := p.send(cmd)
	if err != nil {
		return err
	}
	want := regexp.MustCompile("(?i).*(" + pattern + ").*")
	err = p.until(stepTimeout, "an error like "+pattern, func() (bool, error) {
		said := strings.Join(slices.Concat([]string{fmt.Sprint(op.failedLocked())}, op.warned, p.said), "\n")
		if line := want.FindString(said); line != "" {
			x.t.Log(line)
			return true, nil
		}
		if op.end != nil {
			return false, fmt.Errorf("the client reports %s, want an error like %s", said, pattern)
		}
		return false, nil
	})
	if err != nil {
		return fmt.Errorf("%w; warnings: %s", err, op.warnings())
	}
	ends, err := x.ends()
	if err == nil && (ends[0] != 1 || len(op.got()) > 0) {
		err = fmt.Errorf("the client stored %d records and received %d, want none", ends[0]-1, len(op.got()))
	}
	return err
}
