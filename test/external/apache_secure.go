package external

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/vtop-log/vtop/transport/transporttest"
)

// StartApacheSecure is StartApacheForSpeed with StandardAuthorizer, and with one node in each of some directories.
// Brokers and controllers use mutual TLS. Clients use TLS and SCRAM-SHA-512. All users have the same password, and the
// first one is a super user. certs has ca.crt, and broker.crt and broker.key for 127.0.0.1.
func StartApacheSecure(t testing.TB, dirs []string, certs, password string, users []string,
	settings ...string,
) *Apache {
	t.Helper()
	caFile, keyStore := filepath.Join(certs, "ca.crt"), filepath.Join(certs, "broker.pem")
	ca, errCA := os.ReadFile(caFile)
	cert, errCert := os.ReadFile(filepath.Join(certs, "broker.crt"))
	key, errKey := os.ReadFile(filepath.Join(certs, "broker.key"))
	pair, errPair := tls.X509KeyPair(cert, key)
	errStore := os.WriteFile(keyStore, append(key, cert...), 0o600)
	if err := errors.Join(errCA, errCert, errKey, errPair, errStore); err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	a := &Apache{t: t, jvm: startScriptFlags, dirs: dirs, login: []kgo.Opt{
		kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
		kgo.SASL(scram.Auth{User: users[0], Pass: password}.AsSha512Mechanism()),
	}}
	for _, user := range users {
		a.formatArgs = append(a.formatArgs, "--add-scram", fmt.Sprintf("SCRAM-SHA-512=[name=%s,password=%s]", user, password))
	}
	a.nodeSettings = func(n *apacheNode) []string {
		listeners := fmt.Sprintf("CLIENT://%s,BROKER://%s,CONTROLLER://%s", n.kafka, transporttest.FreeAddr(t), n.control)
		return []string{"listeners=" + listeners, "advertised.listeners=" + listeners}
	}
	return a.launch(len(dirs), append([]string{
		"listener.security.protocol.map=CLIENT:SASL_SSL,BROKER:SSL,CONTROLLER:SSL", "inter.broker.listener.name=BROKER",
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + keyStore,
		"ssl.truststore.type=PEM", "ssl.truststore.location=" + caFile,
		"listener.name.broker.ssl.client.auth=required", "listener.name.controller.ssl.client.auth=required",
		"sasl.enabled.mechanisms=SCRAM-SHA-512",
		"listener.name.client.scram-sha-512.sasl.jaas.config=" +
			"org.apache.kafka.common.security.scram.ScramLoginModule required;",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		fmt.Sprintf("super.users=User:%s;User:%s", pair.Leaf.Subject, users[0]),
	}, settings...)...)
}
