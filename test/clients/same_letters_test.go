//go:build cluster

package clients

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/internal/queue"
)

// One record is rejected, and one released until its limit. Their letters have the same form on both servers.
func TestSame_DeadLetters(t *testing.T) {
	same(t, func(t *testing.T, s *server) {
		jobs, box := s.name, "dlq."+s.name
		for topic, config := range map[string]map[string]*string{jobs: nil,
			box: {"errors.deadletterqueue.group.enable": new("true")}} {
			if _, err := s.admin.CreateTopic(s.ctx, 1, 3, config, topic); err != nil {
				t.Fatal(err)
			}
		}
		for _, value := range []string{"rejected", "released"} {
			r := &kgo.Record{Topic: jobs, Key: []byte("k"), Value: []byte(value), Headers: []kgo.RecordHeader{{Key: "trace"}}}
			if err := s.kgo.ProduceSync(s.ctx, r).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		queue.Configure(t, s.kgo, "share.auto.offset.reset=earliest", "share.delivery.count.limit=2",
			"errors.deadletterqueue.topic.name="+box, "errors.deadletterqueue.copy.record.enable=true")
		failTwoRecords(t, s, jobs)

		const form = "k=%s topic=%s partition=0 offset=%d group=" + queue.Group + " delivery.count=%d message=%s"
		want := []string{fmt.Sprintf(form, "rejected", jobs, 0, 1, "Offset rejected by client."),
			fmt.Sprintf(form, "released", jobs, 1, 2, "Offset delivery count exceeded the threshold.")}
		if got := readLetters(s, box, len(want)); !slices.Equal(got, want) {
			t.Errorf("got the letters\n%q, want\n%q", got, want)
		}
	})
}

func failTwoRecords(t *testing.T, s *server, topic string) {
	member, err := kgo.NewClient(kgo.SeedBrokers(s.seeds...), kgo.ShareGroup(queue.Group), kgo.ConsumeTopics(topic))
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	for last := false; !last; {
		member.PollFetches(s.ctx).EachRecord(func(r *kgo.Record) {
			last = r.DeliveryCount() == 2
			r.Ack(map[string]kgo.AckStatus{"rejected": kgo.AckReject, "released": kgo.AckRelease}[string(r.Value)])
		})
		if err := member.FlushAcks(s.ctx); err != nil || s.ctx.Err() != nil {
			t.Fatalf("the second delivery has not come: %v", err)
		}
	}
}

// readLetters describes the first letters in sorted order, without the headers that only vtop writes.
func readLetters(s *server, topic string, count int) (letters []string) {
	s.kgo.AddConsumeTopics(topic)
	for len(letters) < count && s.ctx.Err() == nil {
		s.kgo.PollFetches(s.ctx).EachRecord(func(r *kgo.Record) {
			text := fmt.Sprintf("%s=%s", r.Key, r.Value)
			for _, h := range r.Headers {
				if !strings.HasPrefix(h.Key, "vtop.") {
					text += fmt.Sprintf(" %s=%s", strings.TrimPrefix(h.Key, "__dlq.errors."), h.Value)
				}
			}
			letters = append(letters, text)
		})
	}
	slices.Sort(letters)
	return letters
}
