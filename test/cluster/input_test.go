//go:build cluster

package cluster

import (
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// An operator types and saves things as people do, and gets what was meant, or a refusal.
func TestInput_MeansWhatWasTyped(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1, TLS: true, Flags: []string{"--offsets-retention", "7d",
		"--repair-rate", "50MB/s", "--kafka-sasl-mechanisms", "scram-sha-512 ", "--kafka-allow-anonymous=yes"}})
	n := c.Nodes[0]
	wantCtl(t, n, 0, "created", "topic", "create", "orders ", "--ranges", "1", "--config", "retention.ms=7d")
	wantCtl(t, n, 0, "retention.bytes=1000000000,retention.ms=604800000", "topic", "alter", "orders", "--config",
		"retention.bytes=1GB")

	t.Run("a password file from Windows", func(t *testing.T) {
		for user, text := range map[string]string{"bob": "\ufeffpw\r\n", "cy": "\xff\xfep\x00w\x00\r\x00\n\x00"} {
			file := filepath.Join(t.TempDir(), "password")
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			wantCtl(t, n, 0, "user "+user+" created", "user", "create", user+" ", "--password-file", file)
			wantLogin(t, c, user, "pw", true)
		}
	})
	t.Run("a time as an offset", func(t *testing.T) {
		reset := []string{"group", "offsets", "reset", "g", "orders/0", "--to"}
		client, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka), kgo.MaxVersions(kversion.V4_1_0())) // commits by topic name
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		commit := kmsg.NewPtrOffsetCommitRequest() // creates the group
		commit.Group, commit.Topics = "g", []kmsg.OffsetCommitRequestTopic{{Topic: "orders",
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}}}
		harness.Eventually(t, 30*time.Second, "a reset", func() error {
			_, err := commit.RequestWith(t.Context(), client)
			return errors.Join(err, n.CtlCommand(append(reset, "0")...).Run())
		})
		at := time.Now().Truncate(time.Second).UTC()
		for _, number := range []int64{at.UnixMilli(), at.Unix()} {
			wantCtl(t, n, 2, "write --to "+at.Format(time.RFC3339), append(reset, strconv.FormatInt(number, 10))...)
		}
	})
	t.Run("names in ACLs", func(t *testing.T) { namesInACLs(t, c) })
	t.Run("a Kafka client's certificate", func(t *testing.T) { clientCertificate(t, c) })
}

func namesInACLs(t *testing.T, c *harness.Cluster) {
	n := c.Nodes[0]
	c.MustCtl("acl", "dry-run", "--yes")
	deny := func(code int, text, principal string, resource ...string) {
		t.Helper()
		wantCtl(t, n, code, text, append([]string{"acl", "add", "--operation", "read", "--deny-principal", principal},
			resource...)...)
	}
	deny(0, "2 ACLs added", "user: bob ", "--topic", "orders, salaries")
	wantCtl(t, n, 1, "an ACL denies it", "acl", "check", "bob", "--operation", "read", "--topic", "salaries")
	deny(2, "is a list", "User:eve,User:mallory", "--topic", "orders")
	deny(2, "not a list", "eve,mallory", "--topic", "orders")
	deny(2, "no blanks between its parts", "CN=eve, O=Example", "--topic", "orders")
	deny(2, "star is a wildcard only on its own", "svc-*", "--topic", "orders")
	deny(2, "would match no topic", "bob", "--topic", "orders salaries")
	deny(2, "not a list", "bob", "--group", "a, b")
	deny(0, "Group:a, b", "bob", "--group", "a, b", "--verbatim")
	deny(0, `warning: user "bbo" not found`, "bbo", "--topic", "orders")

	odd := adminapi.ACL{Principal: "User:bob", Host: "*", Permission: "Deny", Operation: "Read", ResourceType: "Topic",
		Name: " salaries", PatternType: "Literal"}
	admin := adminapi.NewClient(n.Admin, identityOf(t, c, "operator"))
	defer admin.Close()
	_, err := adminapi.AddACLs.Call(t.Context(), admin, adminapi.ACLsRequest{ACLs: []adminapi.ACL{odd}})
	if refusal, ok := errors.AsType[*adminapi.Error](err); !ok || refusal.Code != adminapi.CodeInvalid {
		t.Errorf("the admin API answers %v to an impossible topic", err)
	}

	// The Kafka port stores the same ACL, as Apache Kafka does. Removing it leaves the ACL with the right name.
	wantCtl(t, n, 0, "dry-run", "acl", "dry-run") // it takes no ACLs while they are off
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	req := kmsg.NewPtrCreateACLsRequest()
	req.Creations = []kmsg.CreateACLsRequestCreation{{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: odd.Name,
		ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Principal: odd.Principal, Host: "*",
		Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeDeny}}
	if resp, err := req.RequestWith(t.Context(), client); err != nil || resp.Results[0].ErrorCode != 0 {
		t.Fatalf("CreateAcls: %+v, %v", resp, err)
	}
	wantCtl(t, n, 0, "Topic: salaries", "acl", "remove", "--yes", "--topic", odd.Name)
	wantCtl(t, n, 1, "an ACL denies it", "acl", "check", "bob", "--operation", "read", "--topic", "salaries")
}

func identityOf(t *testing.T, c *harness.Cluster, name string) *tlsid.Identity {
	base := filepath.Join(c.CertDir(), name)
	id, err := tlsid.Load(tlsid.Files{Cert: base + ".crt", Key: base + ".key", CA: filepath.Join(c.CertDir(), "ca.crt")})
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// clientCertificate checks that the certificate opens the Kafka port and no other, and that each refusal is audited.
func clientCertificate(t *testing.T, c *harness.Cluster) {
	n, file := c.Nodes[0], func(name string) string { return filepath.Join(c.CertDir(), name) }
	wantCtl(t, n, 0, "Kafka client billing", "cert", "issue", "billing", "--client", "--dir", c.CertDir())
	wantCtl(t, n, 0, "made", "cert", "issue", "kafka", "--host", "localhost", "--dir", c.CertDir())
	pair, err := tls.LoadX509KeyPair(file("billing.crt"), file("billing.key"))
	if err != nil {
		t.Fatal(err)
	}
	n.Stop(20 * time.Second)
	n.Extra = []string{"--kafka-tls-cert", file("kafka.crt"), "--kafka-tls-key", file("kafka.key"), "--kafka-tls-ca",
		file("ca.crt"), "--kafka-client-auth", "Require", "--kafka-allow-anonymous=no", "--kafka-sasl-mechanisms="}
	n.Start()
	n.WaitReady()
	billing := &tls.Config{Certificates: []tls.Certificate{pair}, InsecureSkipVerify: true}
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka), kgo.DialTLSConfig(billing))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "invoices", NumPartitions: 2, ReplicationFactor: 1}}
	if _, err := req.RequestWith(t.Context(), client); err != nil {
		t.Fatal(err)
	}
	operator := identityOf(t, c, "operator").ClientConfig("")
	if request(n.Admin, "/v1/topics", billing) == nil || request(n.Peer, "/", billing) == nil ||
		request(n.Peer, "/", operator) == nil {
		t.Error("a certificate is accepted on a port for which it has no role")
	}
	if err := request(n.Admin, "/readyz", &tls.Config{InsecureSkipVerify: true}); err != nil {
		t.Errorf("a probe without a certificate: %v", err)
	}
	for _, event := range []string{
		`principal="User:CN=billing,O=vtop client" .*request="CreateTopics" .*detail="2 ranges, 1 replicas"`,
		`result=unauthenticated .*resource="Port:admin" .*billing.* is for a Kafka client`,
		`result=unauthenticated .*resource="Port:peer" .*billing.* is for a Kafka client`,
		`result=unauthenticated .*principal="Operator:operator" .*resource="Port:peer"`,
		`WARN.*lacks the advertised name`,
	} {
		c.Eventually(time.Minute, event, func() error {
			if !regexp.MustCompile(event).MatchString(n.Log()) {
				return errors.New("it is not in the log")
			}
			return nil
		})
	}
}
