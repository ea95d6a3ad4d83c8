//go:build cluster

package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// stickGroup starts the group stuck, whose member sleeper has both ranges of a topic but never commits. It does not
// join again either when a second member arrives. The function that is returned ends the rebalance.
func (d daily) stickGroup() (release func()) {
	d.topic("stuck", 2)
	d.want(0, "", "1\n2\n3\n", "topic produce stuck/1")
	sleeper, ctx := d.client(kgo.ClientID("sleeper")), context.Background()
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = "stuck", "consumer", 6e5, 6e5
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range",
		Metadata: (&kmsg.ConsumerMemberMetadata{Topics: []string{"stuck"}}).AppendTo(nil)}}
	sync := kmsg.NewPtrSyncGroupRequest()
	harness.Eventually(d.t, dailyLimit, "the first member", func() error {
		resp, err := join.RequestWith(ctx, sleeper)
		if err != nil {
			return err
		}
		join.MemberID, sync.Group, sync.MemberID, sync.Generation = resp.MemberID, "stuck", resp.MemberID, resp.Generation
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	both := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "stuck",
		Partitions: []int32{0, 1}}}}
	sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: sync.MemberID,
		MemberAssignment: both.AppendTo(nil)}}
	_, err := sync.RequestWith(ctx, sleeper)
	d.ok(err)
	d.want(0, `(?s)Stable.*total lag 3\n\n.*stuck/1 +none +3 +3 +sleeper`, "", "group describe stuck")
	d.want(0, `stuck +classic +Stable .* 3\n`, "", "group list")
	d.metric(`vtop_consumer_group_lag_records{group="stuck",topic="stuck"}`, 3)

	second := d.client(kgo.ConsumerGroup("stuck"), kgo.ConsumeTopics("stuck"), kgo.Balancers(kgo.RangeBalancer()),
		kgo.RebalanceTimeout(10*time.Minute))
	d.eventually(`rebalancing since 20.*\n +waits for member sleeper-\S+ \(client sleeper on 127.0.0.1\) to join\s+again`,
		"group describe stuck")
	return func() {
		leave := kmsg.NewPtrLeaveGroupRequest()
		leave.Group, leave.Members = "stuck", []kmsg.LeaveGroupRequestMember{{MemberID: sync.MemberID}}
		_, err := leave.RequestWith(ctx, sleeper)
		d.ok(err)
		d.eventually(`Stable.*\n.*\ntotal lag \d+\n\n`, "group describe stuck")
		second.Close()
	}
}

// metric waits until one node exports a series with a value from least to most, which defaults to least.
func (d daily) metric(series string, least float64, most ...float64) {
	d.t.Helper()
	harness.Eventually(d.t, dailyLimit, series, func() error {
		var seen []float64
		for _, n := range d.c.Running() {
			if v, err := n.Metric(series); err == nil && v >= least && v <= append(most, least)[0] {
				return nil
			} else if err == nil {
				seen = append(seen, v)
			}
		}
		return fmt.Errorf("got %v, want %v", seen, least)
	})
}

func (d daily) groups() {
	d.topic("jobs", 1)
	d.want(0, "", "1\n2\n3\n4\n5\n", "topic produce jobs")
	d.values("1 2", "jobs --group workers -n 2")
	d.values("3 4 5", "jobs --group workers --no-commit")
	d.want(0, "total lag 3", "", "group describe workers")
	d.values("3 4 5", "jobs --group workers")
	d.want(0, `workers .* 0\n`, "", "group list --sort lag")

	// With the consumer protocol, a rebalance waits for a member that does not release its ranges.
	d.topic("shares", 2)
	client := d.client(kgo.ClientID("holder"))
	heartbeat := func(member string, epoch int32, owned []kmsg.ConsumerGroupHeartbeatRequestTopic) int32 {
		beat := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		beat.Group, beat.MemberID, beat.MemberEpoch, beat.RebalanceTimeoutMillis = "shares", member, epoch, 6e5
		beat.SubscribedTopicNames, beat.Topics = []string{"shares"}, owned
		resp, err := beat.RequestWith(d.context(), client)
		d.ok(err)
		d.ok(kerr.ErrorForCode(resp.ErrorCode))
		return resp.MemberEpoch
	}
	none := []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	epoch := heartbeat("one", 0, none)
	heartbeat("two", 0, none)
	heartbeat("one", epoch, nil)
	d.want(0, `waits for member one \(client holder on 127.0.0.1\) to release its ranges`, "", "group describe shares")
}

func (d daily) topicsAndClients() {
	d.topic("busy", 2)
	writer := d.client(kgo.ClientID("app\x1b[2J"), kgo.SoftwareNameAndVersion("shop", "1.2"),
		kgo.DefaultProduceTopic("busy"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	reader := d.start(d.command("topic consume busy --follow --key none"))
	for range 12 {
		d.ok(writer.ProduceSync(d.context(), &kgo.Record{Partition: 1, Value: make([]byte, 500_000)}).FirstErr())
	}
	var topics []adminapi.TopicUsage
	d.decode(&topics, "topic list --sort bytes")
	if u := topics[0]; u.Name != "busy" || u.Records != 12 || u.Bytes < 6e6 || u.Bytes > 6.01e6 ||
		u.DiskBytes < 2*u.Bytes || u.ProducedBytes <= 0 || u.ProducedRecords <= 0 {
		d.t.Errorf("the largest topic is %s with %+v", u.Name, u.Usage)
	}
	d.want(0, `(?s)size 5.7 MiB .*busy/1 +5.7 MiB +12 +[\d.]+/s +[\d.]+ [KM]iB/s [^\n]*\nbusy/0 +0 B +0 +0/s`, "",
		"topic describe busy --sort rate")
	d.eventually(`vtopctl +`+d.user+` .* busy +- +\S+ \w+/s`, "client list --topic busy")
	d.want(0, `"app\\x1b\[2J" +`+d.user+` +127.0.0.1 +shop 1.2 +\d+ +busy +\S+ \w+/s +-\n`, "",
		"client list --user "+d.user)
	reader.interrupt(0)
	writer.Close()
	d.want(0, "deleted 12 records", "", "topic trim busy --before end")
	d.eventually(`size 0 B \(0 B on all disks\), 0 records`, "topic describe busy")
	d.eventually("no such client", "client list --topic busy")
	d.want(0, `"produced_records": 12,`, "", "client list --topic busy --recent -o json")
}

func (d daily) quotas() {
	d.want(0, `importer +10 MB/s +-`, "", "quota set --client-id importer --produce 10MB/s")
	d.want(0, `importer +10 MB/s +1.0 MiB/s`, "", "quota set --client-id importer --consume 1MiB")
	d.want(0, `\(default\) +- +- +1.0 GB/s`, "", "quota set --default-user --consume 1GB/s")
	described, err := kadm.NewClient(d.client()).DescribeClientQuotas(d.context(), true,
		[]kadm.DescribeClientQuotaComponent{{Type: "client-id", MatchName: new("importer")}})
	d.ok(err)
	if got := fmt.Sprint(described); !strings.Contains(got, "producer_byte_rate=10000000") {
		d.t.Errorf("a Kafka client sees %s", got)
	}
	d.want(0, `importer +- +1.0 MiB/s`, "", "quota delete --client-id importer --produce")
	d.want(1, "not found", "", "quota delete --client-id exporter")
	d.want(0, "deleted", "", "quota delete --client-id importer")
	d.want(0, "deleted", "", "quota delete --default-user")
	d.want(0, `\A\[\]\n\z`, "", "quota list -o json")
}

// billingMissed matches the description of the group billing after neverRead.
const billingMissed = `(?s)total lag 0\n.*never read: 8 records.*orders/0 +5-9 +5 +retention +20.*orders/0 +2-4 +3 +trim +20`

func (d daily) neverRead() {
	d.topic("orders", 1, "--config", "retention.ms=3h,segment.ms=1m")
	d.want(0, "", "0\n1\n2\n3\n4\n5\n6\n7\n8\n9\n", "topic produce orders")
	d.values("0 1", "orders --group billing -n 2")
	d.eventually("group billing will lose unread records of orders in about 3 h", "status --all")
	d.metric(`vtop_consumer_group_unread_expiry_seconds{group="billing",topic="orders"}`, 2.9*3600, 3.1*3600)

	d.want(2, "ends at offset 10: nothing was changed", "", "topic trim orders --before 11")
	d.want(0, "deleted 0 records", "", "topic trim orders --before -1h")
	d.want(0, "would delete 10 records.*\ngroup billing has not read 8", "", "topic trim orders --before now --dry-run")
	d.want(0, "deleted 5 records\ngroup billing has not read 3", "", "topic trim orders/0 --before 5")
	d.eventually(`(?s)total lag 5\n.*orders/0 +2 +10 +5 `, "group describe billing")
	d.metric(`vtop_consumer_group_lag_records{group="billing",topic="orders"}`, 5)
	d.want(0, `offsets 2 to 4 are deleted.*\n5\n\z`, "", "topic consume orders --group billing --no-commit -n 1 -o raw")

	d.want(0, "", "", "topic alter orders --config retention.ms=1,segment.ms=1s --yes")
	d.eventually(billingMissed, "group describe billing")
	d.metric(`vtop_consumer_group_never_read_records_total{group="billing",topic="orders"}`, 8)
	if out := d.want(0, "", "", "status --all"); strings.Contains(out, "billing") {
		d.t.Errorf("nothing is left to lose, but:\n%s", out)
	}
}

// What a group has missed survives the loss of its coordinator and a restart of all nodes, and so does a reader.
func (d daily) failures() {
	d.topic("durable", 3)
	reader := d.start(d.command("topic consume durable --follow"))
	d.want(0, "", "", "topic produce durable --value before")
	reader.prints("before")
	var group adminapi.Group
	d.decode(&group, "group describe billing")
	d.c.Node(group.Coordinator).Kill()
	d.eventually(billingMissed, "group describe billing")
	d.metric(`vtop_consumer_group_never_read_records_total{group="billing",topic="orders"}`, 8)
	d.want(0, "incomplete: no response from "+group.Coordinator, "", "topic list")
	d.want(0, "to 3 ranges", "a=1\nb=2\nc=3\nd=4\ne=5\nf=6\ng=7\n", "topic produce durable -K =")
	for _, n := range d.c.Running() {
		n.Kill()
	}
	for _, n := range d.c.Nodes {
		n.Start()
	}
	d.c.WaitReady()
	d.eventually(billingMissed, "group describe billing")
	for i := range 3 {
		d.want(0, "", "", fmt.Sprintf("topic produce durable/%d --value after%[1]d", i))
		reader.prints(fmt.Sprint("after", i))
	}
	d.want(0, "", "", "topic delete durable")
	if out := reader.ends(1); strings.Count(out, "\ndurable/") != 11 || !strings.Contains(out, "deleted during the read") {
		d.t.Errorf("want 11 records, each once:\n%s", out)
	}
}
