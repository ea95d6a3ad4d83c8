//go:build cluster

package cluster

import (
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

// What operators of Kafka do, with Kafka's own tools.
func TestHabits_OfKafkaOperators(t *testing.T) {
	flags := append([]string{"--audit-topic", "--offsets-retention", "36h", "--transaction-max-timeout", "20m"}, steady...)
	d := daily{t: t, c: harness.Start(t, harness.Options{Nodes: 3, Flags: flags})}
	for _, job := range []struct {
		name string
		run  func(shell)
	}{{"defaults", shell.defaults}, {"defaults that delete", shell.deletingDefaults},
		{"broker settings", shell.brokerSettings}, {"dropped topic", shell.droppedTopic}, {"large group", shell.largeGroup},
		{"minimum in sync", shell.minimumInSync}, {"catching up", shell.catchingUp}} {
		d.run(job.name, func(d daily) { job.run(newShell(d)) })
	}
}

// tool returns the start of a command that runs one of Kafka's tools.
func (s shell) tool(class string) string {
	jars, err := external.KafkaJars()
	if err != nil {
		s.t.Skipf("Kafka's tools are not available: %v", err)
	}
	return fmt.Sprintf("java -XX:TieredStopAtLevel=1 -cp '%s/*' org.apache.kafka.tools.%s --bootstrap-server %s ", jars,
		class, s.c.Nodes[0].Kafka)
}

func (s shell) defaults() {
	const large = `head -c 2000000 /dev/zero >large; kcat -b $BROKERS -P -X message.max.bytes=9000000 -t %s large`
	brokers := s.tool("ConfigCommand") + "--entity-type brokers --entity-default "
	s.topic("old", 1)
	s.topic("own", 1, "--config", "max.message.bytes=1000")
	s.do(brokers + "--alter --add-config log.retention.ms=-1,message.max.bytes=3000000")
	s.expect(0, brokers+"--describe", `log.retention.ms=-1 .*DYNAMIC_DEFAULT_BROKER_CONFIG`, "")
	s.do(fmt.Sprintf(large, "old"))
	s.do(fmt.Sprintf(large, "first-use"))
	s.expect(1, fmt.Sprintf(large, "own"), "", "too large")
	s.expect(0, "vtopctl topic describe own", `config max.message.bytes=1000\ncluster defaults retention.ms=-1\n`, "")
	s.expect(0, "vtopctl topic describe own --settings",
		`(?s)max.message.bytes +1000 +topic.*min.insync.replicas +2 +built-in.*\nretention.ms +-1 +cluster`, "")
	s.expect(0, "vtopctl defaults alter --config log.roll.ms=1h --delete-config message.max.bytes",
		`max.message.bytes +1048588 +built-in.*\nsegment.ms +3600000 +cluster +log.roll.ms`, "")
	s.expect(1, fmt.Sprintf(large, "old"), "", "too large")
	s.eventually(`set log.retention.ms=-1`, "topic consume vtop.audit")
	s.eventually(`segment.ms\W+3600000`, "topic consume vtop.audit")
	s.expect(0, "vtopctl defaults alter --config max.message.bytes=8,min.insync.replicas=1 --dry-run", "",
		`add a unit.*\n.*no effect`)
	for args, want := range map[string]string{"retention.ms=0": "use -1", "min.insync.replicas=3": "majority",
		"retention.ms=1d,log.retention.ms=2d": "twice", "log.retention.hours=5": "set retention.ms"} {
		s.expect(2, "vtopctl defaults alter --config "+args, "", want)
	}
}

func (s shell) deletingDefaults() {
	s.topic("kept", 1, "--config", "retention.ms=-1")
	s.topic("lost", 1)
	s.do(`for t in kept lost; do seq 5 | vtopctl topic produce $t; vtopctl seal $t/0; done`)
	const alter, loss = "vtopctl defaults alter --config retention.ms=1 ", `deletes 5 records .* of `
	s.expect(0, alter+`--dry-run -o json | jq -r '.[].topic' | grep -e kept -e lost -e audit`, `\Alost\n\z`, "")
	s.expect(2, alter, "", "add --yes")
	s.prints(`stored lost %s`, "12345")
	s.expect(0, alter+"--yes", "", loss+"lost")
	s.eventually(`"log_start": *5`, "topic describe lost -o json")
	s.prints(`stored kept %s`, "12345")
	s.expect(0, "vtopctl topic alter kept --delete-config retention.ms --dry-run", loss+"kept", "")
	s.do("vtopctl defaults alter --config retention.ms=2d,retention.bytes=1TB --yes")
	s.expect(0, "vtopctl topic describe vtop.audit --settings", `\nretention.bytes +-1 +built-in`, "")
}

func (s shell) brokerSettings() {
	admin, n := kadm.NewClient(s.client()), s.c.Nodes[1]
	described, err := admin.DescribeBrokerConfigs(s.context(), s.brokerOf(n))
	s.ok(err)
	got := map[string]string{}
	help, _ := exec.Command(harness.Binary(s.t, "vtopd"), "--help").CombinedOutput()
	for _, c := range described[0].Configs {
		got[c.Key] = c.MaybeValue()
		altered, err := admin.ValidateAlterBrokerConfigs(s.context(), []kadm.AlterConfig{{Name: c.Key, Value: c.Value}})
		s.ok(err)
		if flag := regexp.MustCompile(`--[a-z-]+`).FindString(altered[0].ErrMessage); !strings.Contains(string(help), flag) {
			s.t.Errorf("vtopd lacks the flag in: %s", altered[0].ErrMessage)
		}
	}
	for name, want := range map[string]string{"offsets.retention.minutes": "2160", "transaction.max.timeout.ms": "1200000",
		"group.max.session.timeout.ms": "1800000", "log.retention.hours": "48", "log.dirs": n.Dir,
		"listeners": "PLAINTEXT://" + n.Kafka, "min.insync.replicas": "2", "offsets.topic.replication.factor": "3"} {
		if got[name] != want {
			s.t.Errorf("%s=%s, want %s", name, got[name], want)
		}
	}
	s.expect(1, s.tool("ConfigCommand")+"--broker 1 --alter --add-config log.retention.ms=5", "", "--entity-default")
}

func (s shell) brokerOf(n *harness.Node) int32 {
	brokers, err := kadm.NewClient(s.client()).ListBrokers(s.context())
	s.ok(err)
	at := slices.IndexFunc(brokers, func(b kgo.BrokerMetadata) bool { return fmt.Sprint(b.Host, ":", b.Port) == n.Kafka })
	return brokers[at].NodeID
}

func (s shell) droppedTopic() {
	s.do(`for t in stays dropped; do seq 3 | vtopctl topic produce $t --create; vtopctl topic consume $t --group g -n 2; done`)
	member := s.client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("stays"), kgo.DisableAutoCommit())
	s.ok(member.PollFetches(s.context()).Err())
	for _, n := range s.c.Nodes { // two of them are not the coordinator
		s.expect(3, "VTOPCTL_ENDPOINT="+n.Admin+" vtopctl group offsets delete g stays", "", "subscribed")
	}
	s.expect(0, "vtopctl group offsets delete g dropped", `dropped/0 +2\n`, "")
	s.expect(1, "vtopctl group offsets delete g dropped/0", "", "no such offset")
	offsets, err := kadm.NewClient(member).FetchOffsets(s.context(), "g")
	if err != nil || len(offsets) != 1 || offsets["stays"][0].At != 2 {
		s.t.Errorf("the group has %v, %v", offsets, err)
	}
}

// 200 members of the consumer protocol name the same 500 topics of 60 characters.
func (s shell) largeGroup() {
	client, req := s.client(), kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.RebalanceTimeoutMillis, req.Topics = "large", 60_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for i := range 500 {
		req.SubscribedTopicNames = append(req.SubscribedTopicNames, fmt.Sprintf("%060d", i))
	}
	s.topic(req.SubscribedTopicNames[0], 4)
	for n := range 200 {
		req.MemberID = fmt.Sprint("m", n)
		resp, err := req.RequestWith(s.context(), client)
		if s.ok(err); resp.ErrorCode != 0 {
			s.t.Fatalf("member %d: %s", n, *resp.ErrorMessage)
		}
	}
	groups, err := kadm.NewClient(client).DescribeConsumerGroups(s.context(), "large")
	if members := groups["large"].Members; err != nil || len(members) != 200 || len(members[0].SubscribedTopics) != 500 {
		s.t.Errorf("%d members are described: %v", len(members), err)
	}
}
