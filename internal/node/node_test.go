package node

import (
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/tlsid"
	"github.com/vtop-log/vtop/transport/transporttest"
)

// Two clusters run in one process. Each names its own ranges, also after the other has stopped, and none of the
// other's.
func TestNode_SeveralInOneProcess(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	topics, nodes, ranges := []string{"orders", "payments"}, []*Node{}, []vtop.Range{}
	for _, topic := range topics {
		n, r := startWithTopic(t, topic)
		nodes, ranges = append(nodes, n), append(ranges, r)
	}
	for i, n := range nodes {
		text := fmt.Sprint("own ", ranges[i], " other ", ranges[1-i])
		want := fmt.Sprintf("own %s/0 other %s", topics[i], ranges[1-i].String())
		answer := httptest.NewRecorder() // the error repeats the path
		n.Admin.ServeHTTP(answer, httptest.NewRequest("GET", "http://localhost/"+strings.ReplaceAll(text, " ", "%20"), nil))
		n.log.Warn(text)
		if err := n.Stop(); err != nil {
			t.Error(err)
		}
		log, _ := os.ReadFile(filepath.Join(n.cfg.DataDir, "log"))
		if !strings.Contains(answer.Body.String(), want) || !strings.Contains(string(log), want) {
			t.Errorf("want %q in the response and the log, got:\n%s%s", want, answer.Body, log)
		}
	}
}

// A pipe stands for a certificate on a network file system that hangs.
func TestNode_StopsWhileItsCertificateHangs(t *testing.T) {
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	c := onFreePorts(t)
	c.KafkaTLS.Cert, c.KafkaTLS.Key = filepath.Join(c.DataDir, "cert"), filepath.Join(c.DataDir, "key")
	ca, err := tlsid.NewAuthority("test", time.Hour, time.Now())
	must(err)
	key, err := ca.KeyPEM()
	must(err, os.WriteFile(c.KafkaTLS.Cert, ca.CertPEM(), 0o600), os.WriteFile(c.KafkaTLS.Key, key, 0o600))
	n, err := Start(t.Context(), c, io.Discard)
	must(err)
	must(os.Remove(c.KafkaTLS.Cert), syscall.Mkfifo(c.KafkaTLS.Cert, 0o600))
	pipe, err := os.OpenFile(c.KafkaTLS.Cert, os.O_WRONLY, 0) // returns once the node reads
	must(err, os.Remove(c.KafkaTLS.Cert))
	defer pipe.Close()
	stopped := make(chan error, 1)
	go func() { stopped <- n.Stop() }()
	select {
	case err := <-stopped:
		must(err)
	case <-time.After(3 * stopLimit):
		t.Error("Stop waits for the certificate")
	}
}

func onFreePorts(t *testing.T) Config {
	c := Defaults()
	c.Throwaway = true
	c.Name, c.DataDir, c.BootstrapWait, c.DiskReserve = "n1", t.TempDir(), 0, 1<<20
	for _, addr := range []*string{&c.PeerBind, &c.GossipBind, &c.AdminAddr, &c.KafkaAddr} {
		*addr = transporttest.FreeAddr(t)
	}
	return c
}

// startWithTopic starts a cluster of one node with all its ports, and writes a record to a new topic.
func startWithTopic(t *testing.T, topic string) (*Node, vtop.Range) {
	c := onFreePorts(t)
	log, err := os.Create(filepath.Join(c.DataDir, "log"))
	if errs := c.Validate(); err != nil || errs != nil {
		t.Fatal(err, errs)
	}
	t.Cleanup(func() { log.Close() })
	n, err := Start(t.Context(), c, log)
	if err != nil {
		t.Fatal(err)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(c.KafkaAddr), kgo.AllowAutoTopicCreation(),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.RecordDeliveryTimeout(2*time.Minute), kgo.UnknownTopicRetries(-1))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	created, _ := n.Cluster.State().TopicByName(topic)
	return n, vtop.Range{Topic: created.ID}
}
