package node

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/vtop-log/vtop"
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
		want := fmt.Sprintf("own %s/0 other %s", topics[i], ranges[1-i].IDString())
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

// startWithTopic starts a cluster of one node with all its ports, and writes a record to a new topic.
func startWithTopic(t *testing.T, topic string) (*Node, vtop.Range) {
	c := Defaults()
	c.Name, c.DataDir, c.BootstrapWait, c.DiskReserve = "n1", t.TempDir(), 0, 1<<20
	for _, addr := range []*string{&c.PeerBind, &c.GossipBind, &c.AdminAddr, &c.KafkaAddr} {
		*addr = transporttest.FreeAddr(t)
	}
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
