//go:build cluster

package backup

import (
	"encoding/pem"
	"io"
	"log"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/harness"
)

// The client library signs differently with TLS, so SeaweedFS checks the signatures behind a proxy.
func TestHTTPS_NeedsTheStoresCA(t *testing.T) {
	plain, s3 := seaweed(t)
	proxy := httptest.NewUnstartedServer(httputil.NewSingleHostReverseProxy(s3.EndpointURL()))
	proxy.Config.ErrorLog = log.New(io.Discard, "", 0)
	proxy.StartTLS()
	t.Cleanup(proxy.Close)
	secure := strings.Replace(plain, s3.EndpointURL().String(), proxy.URL, 1)
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: storeFlags(t, secure)})
	createTopic(c, "orders", 1)
	produce(c, "orders", "a")
	contains(t, ctl(c, 1, "store", "check"), "unknown authority", "SSL_CERT_FILE")

	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw})
	t.Setenv("SSL_CERT_FILE", privateFile(t, string(ca)))
	c.Nodes[0].Stop(limit)
	c.Nodes[0].Start()
	c.WaitReady()
	ctl(c, 0, "store", "check")
	ctl(c, 0, "backup", "now")
	ctl(c, 0, "backup", "verify", "--deep", "--store-credentials", privateFile(t, credentialsText(keySecret)))
	openStore(t, plain, 0).wantValues("orders", "a")
}
