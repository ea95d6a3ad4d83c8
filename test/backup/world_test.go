//go:build cluster

package backup

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/internal/objstore"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/transporttest"
)

const (
	limit            = 90 * time.Second
	keyID, keySecret = "test-key", "a-secret-of-the-tests"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// store is an object store of one test.
type store struct {
	objstore.Store
	url, credentials string
}

func privateFile(t testing.TB, text string) string {
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func storeAt(t testing.TB, url string) store {
	file := privateFile(t, "[default]\naws_access_key_id = "+keyID+"\naws_secret_access_key = "+keySecret+"\n")
	return store{must(objstore.Open(url, objstore.Options{CredentialsFile: file})), url, file}
}

func (s store) flags(more ...string) []string {
	return append([]string{"--store", s.url, "--store-credentials", s.credentials}, more...)
}

// seaweed starts a real S3 server on loopback. Without one, the test uses one in its own process, and says so.
func seaweed(t testing.TB) store {
	weed, err := exec.LookPath("weed")
	if err != nil {
		t.Log("SeaweedFS (weed) is not in PATH: using an S3 server in this process")
		return newFaulty(t).store
	}
	users := privateFile(t, fmt.Sprintf(`{"identities": [{"name": "test", "actions": ["Admin", "Read", "Write", "List"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, keyID, keySecret))
	s3 := transporttest.FreePort(t)
	args := []string{"server", "-dir", t.TempDir(), "-ip", "127.0.0.1", "-ip.bind", "127.0.0.1",
		"-s3.ip.bind", "127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB", "256",
		"-volume.max", "30", "-s3", "-s3.config", users, "-s3.port", s3, "-s3.port.iceberg", "0"}
	for _, port := range strings.Fields("master.port master.port.grpc volume.port volume.port.grpc filer.port " +
		"filer.port.grpc s3.port.grpc") {
		args = append(args, "-"+port, transporttest.FreePort(t))
	}
	cmd := exec.Command(weed, args...)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = t.TempDir(), []string{}, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	client := must(minio.New("127.0.0.1:"+s3, &minio.Options{Creds: credentials.NewStaticV4(keyID, keySecret, ""),
		Region: "us-east-1", MaxRetries: 1}))
	harness.Eventually(t, limit, "SeaweedFS creates a bucket", func() error {
		return client.MakeBucket(t.Context(), "backups", minio.MakeBucketOptions{})
	})
	return storeAt(t, "s3://backups/vtop/tests?endpoint=http://127.0.0.1:"+s3)
}

// ctl runs vtopctl, which must succeed, and returns its output.
func ctl(c *harness.Cluster, args ...string) string {
	c.T.Helper()
	return ctlExit(c, 0, args...)
}

// ctlExit runs vtopctl, which must end with the given code, and returns all that it has printed.
func ctlExit(c *harness.Cluster, want int, args ...string) string {
	c.T.Helper()
	stdout, stderr, code := c.Running()[0].Ctl(args...)
	if code != want {
		c.T.Fatalf("vtopctl %q ended with %d, want %d:\n%s%s", args, code, want, stdout, stderr)
	}
	return stdout + stderr
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("want %q in:\n%s", part, text)
		}
	}
}

func backups(c *harness.Cluster) (b adminapi.Backups) {
	c.Running()[0].CtlJSON(&b, "store", "status")
	return b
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

// destroy kills all nodes and deletes their disks.
func destroy(c *harness.Cluster) {
	for _, n := range c.Running() {
		n.Kill()
	}
	for _, n := range c.Nodes {
		if err := os.RemoveAll(n.Dir); err != nil {
			c.T.Fatal(err)
		}
	}
}

// readAll returns the committed records of a topic. It first appends one more record to each range, which shows
// that the range accepts writes and that no open transaction holds readers back.
func readAll(c *harness.Cluster, topic string, ranges int32) (records []*kgo.Record) {
	c.T.Helper()
	cl := client(c, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer cl.Close()
	ctx, cancel := contextOf(c.T)
	defer cancel()
	ends := map[int32]int64{}
	for i := range ranges {
		ends[i] = must(cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: i, Key: []byte(endKey)}).First()).Offset
	}
	for len(ends) > 0 {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			c.T.Fatalf("read %s up to %v: %v", topic, ends, err)
		}
		for r := range fetches.RecordsAll() {
			if string(r.Key) != endKey {
				records = append(records, r)
			} else if r.Offset == ends[r.Partition] {
				delete(ends, r.Partition)
			}
		}
	}
	return records
}

const endKey = "end"

func contextOf(t testing.TB) (context.Context, context.CancelFunc) {
	return context.WithTimeout(t.Context(), limit)
}

// leftovers returns an error unless the store has exactly the objects that its points refer to.
func (s store) leftovers(t *testing.T) error { return faultys3.Leftovers(t.Context(), s) }
