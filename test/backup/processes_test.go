//go:build cluster

package backup

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func credentialsText(secret string) string {
	return "[default]\naws_access_key_id = " + keyID + "\naws_secret_access_key = " + secret + "\n"
}

func storeFlags(t testing.TB, url string, more ...string) []string {
	return append([]string{"--store", url, "--store-credentials", privateFile(t, credentialsText(keySecret))}, more...)
}

// seaweed starts a real S3 server, and returns the URL of a store on it.
func seaweed(t testing.TB) (url string, client *minio.Core) {
	client, err := runSeaweed(t, "backups", keyID, keySecret)
	if err != nil {
		t.Fatalf("start SeaweedFS: %v", err)
	}
	return "s3://backups/vtop/tests?endpoint=" + client.EndpointURL().String(), client
}

// ctl runs vtopctl, which must end with the given code, and returns all that it has printed, on one line.
func ctl(c *harness.Cluster, want int, args ...string) string {
	c.T.Helper()
	stdout, stderr, code := append(c.Running(), c.Nodes[0])[0].Ctl(args...)
	if code != want {
		c.T.Fatalf("vtopctl %q ended with %d, want %d:\n%s%s", args, code, want, stdout, stderr)
	}
	return strings.Join(strings.Fields(stdout+stderr), " ")
}

// destroy kills all nodes, and deletes their data.
func destroy(c *harness.Cluster) {
	for _, n := range c.Running() {
		n.Kill()
	}
	for _, n := range c.Nodes {
		must(0, os.RemoveAll(n.Dir))
	}
}

func awaitBackups(c *harness.Cluster, what string, done func(adminapi.Backups) bool) (b adminapi.Backups) {
	c.T.Helper()
	c.Eventually(limit, what, func() error {
		b = adminapi.Backups{}
		err := c.Running()[0].Get("/v1/backups", &b)
		return cmp.Or(err, unless(done(b), fmt.Sprintf("%d points; %q; %q", len(b.Points), b.Failure, b.Stuck)))
	})
	return b
}

// awaitPoint waits for a complete point that begins after the call.
func awaitPoint(c *harness.Cluster) {
	c.T.Helper()
	now := time.Now()
	awaitBackups(c, "a new point", func(b adminapi.Backups) bool { return b.LastComplete != nil && b.LastComplete.Time.After(now) })
}

func client(c *harness.Cluster, opts ...kgo.Opt) *kgo.Client {
	cl := must(kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(c.Bootstrap()...),
		kgo.MetadataMinAge(100 * time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.FetchMaxWait(200 * time.Millisecond)}, opts...)...))
	c.T.Cleanup(cl.Close)
	return cl
}

func createTopic(c *harness.Cluster, name string, ranges int32, settings ...string) {
	config := map[string]*string{}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		config[key] = &value
	}
	must(kadm.NewClient(client(c)).CreateTopic(c.T.Context(), ranges, -1, config, name))
}

func produce(c *harness.Cluster, topic, value string) {
	ctx, cancel := context.WithTimeout(c.T.Context(), limit)
	defer cancel()
	must(client(c).ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).First())
}
