//go:build cluster

package console

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// operateQueue has a member that accepts offset 0, holds offset 1, and rejects offsets 2 and 3.
func operateQueue(b *browser, c *harness.Cluster) {
	ctl(b.t, c, "", "topic", "create", "jobs", "--ranges", "1")
	ctl(b.t, c, "", "topic", "create", "dlq.jobs", "--ranges", "1", "--config", "errors.deadletterqueue.group.enable=true")
	ctl(b.t, c, "", "group", "alter", "workers", "--config", "share.auto.offset.reset=earliest",
		"--config", "share.record.lock.duration.ms=600000", "--config", "errors.deadletterqueue.topic.name=dlq.jobs",
		"--config", "errors.deadletterqueue.copy.record.enable=true")
	var jobs []*kgo.Record
	for _, value := range []string{"done", "slow", "broken", "refused"} {
		jobs = append(jobs, &kgo.Record{Topic: "jobs", Value: []byte(value), Timestamp: time.Now().Add(-3 * time.Hour),
			Headers: []kgo.RecordHeader{{Key: "trace", Value: []byte("t-17")}}})
	}
	producer := connect(b.t, c, kgo.ProducerLinger(time.Second))
	must(b.t, producer.ProduceSync(b.t.Context(), jobs...).FirstErr())
	member := connect(b.t, c, kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	got := member.PollFetches(b.t.Context()).Records()
	for offset, verdict := range map[int]kgo.AckStatus{0: kgo.AckAccept, 2: kgo.AckReject, 3: kgo.AckReject} {
		got[offset].Ack(verdict)
	}
	must(b.t, member.FlushAcks(b.t.Context()))
	id := strings.TrimSpace(ctl(b.t, c, "", "group", "describe", "workers", "-o", "json"))
	_, id, _ = strings.Cut(id, `"id": "`)
	id, _, _ = strings.Cut(id, `"`)
	wantOldest(c, id)

	b.open("/group?group=workers")
	b.inspect("queue", "Lag 1 ", "Oldest unfinished", "3h", id)
	b.click("dlq.jobs")
	b.see("broken", "refused")
	b.open("/record?topic=dlq.jobs&range=0&offset=0")
	b.inspect("letter", "This is a dead letter: group workers", "Offset rejected by client.")
	b.click("jobs/0 at offset 2")
	b.see("broken", "t-17")
	b.open("/record?topic=dlq.jobs&range=0&offset=0")
	b.click("Send the record again")
	b.inspect("redeliver", "The record at offset 2 is appended to jobs/0 again", "not only workers")
	b.apply()
	b.see("at offset 4", "broken", "t-17")
	if again := member.PollFetches(b.t.Context()).Records(); string(again[0].Value) != "broken" {
		b.t.Fatalf("the member has got %q", again[0].Value)
	}

	ctl(b.t, c, "", "topic", "trim", "jobs/0", "--before", "4", "--yes")
	b.open("/change/redeliver?topic=dlq.jobs&range=0&offset=1")
	b.see("no longer has the record at offset 3")
	b.apply()
	b.see("at offset 5", "refused")
	member.Close()
	recreateQueue(b, c, producer, jobs)
	ctl(b.t, c, "", "group", "alter", "workers", "--delete-config", "errors.deadletterqueue.topic.name")
	ctl(b.t, c, "", "topic", "consume", "jobs", "--group", "workers", "--queue", "--ack", "reject")
	b.open("/group?group=workers")
	b.see("Given up without a dead letter", "0-3", "rejected")
	ctl(b.t, c, "", "group", "delete", "workers")
}

// recreateQueue gives the offset of a letter without a copy to another record, which is older than the letter too.
func recreateQueue(b *browser, c *harness.Cluster, producer *kgo.Client, jobs []*kgo.Record) {
	letters := connect(b.t, c, kgo.ConsumeTopics("dlq.jobs"))
	headers := letters.PollFetches(b.t.Context()).Records()[0].Headers
	must(b.t, producer.ProduceSync(b.t.Context(), &kgo.Record{Topic: "dlq.jobs", Headers: headers}).FirstErr())
	ctl(b.t, c, "", "topic", "delete", "jobs")
	ctl(b.t, c, "", "topic", "create", "jobs", "--ranges", "1")
	for _, old := range jobs {
		other := &kgo.Record{Topic: "jobs", Value: []byte("other"), Timestamp: old.Timestamp}
		must(b.t, connect(b.t, c).ProduceSync(b.t.Context(), other).FirstErr())
	}
	b.open("/record?topic=dlq.jobs&range=0&offset=2")
	b.see("has another id than when the letter was written")
	b.click("Send the record again")
	b.see("has another id than when the letter was written")
}

// wantOldest waits until vtopctl and the metrics show that a member holds offset 1, the only unfinished record.
func wantOldest(c *harness.Cluster, member string) {
	const labels = `group="workers",topic="jobs"`
	holder := `group="workers",member="` + member + `",range="0",topic="jobs"`
	c.Eventually(time.Minute, "the oldest record", func() (err error) {
		text := strings.Join(strings.Fields(ctl(c.T, c, "", "group", "describe", "workers")), " ")
		if _, row, _ := strings.Cut(text, "HELD-BY "); !strings.HasPrefix(row, "jobs/0 4 1 1 1 3h") ||
			!strings.HasSuffix(row, " 1 "+member) {
			err = fmt.Errorf("vtopctl shows %s", text)
		}
		for series, want := range map[string][2]float64{
			"vtop_consumer_group_lag_records{" + labels + "}":            {1, 1},
			"vtop_share_group_in_progress_records{" + labels + "}":       {1, 1},
			"vtop_share_group_oldest_record_age_seconds{" + labels + "}": {3 * 3600, 4 * 3600},
			"vtop_share_group_oldest_record_offset{" + holder + "}":      {1, 1},
			"vtop_kafka_share_dead_letters_total":                        {2, 2},
		} {
			var sum float64
			for _, n := range c.Nodes {
				value, _ := n.Metric(series) // only one node has it
				sum += value
			}
			if sum < want[0] || sum > want[1] {
				err = errors.Join(err, fmt.Errorf("%s is %v, want %v", series, sum, want))
			}
		}
		return err
	})
}
