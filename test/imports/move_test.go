//go:build cluster

package imports

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/internal/base/doctest"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/manual"
)

// streams is the application of Kafka Streams. Its topics match "orders.*".
const streams = "orders-counter"

// openSteps lets a section of the page run with Kafka's real tools, and with the addresses of two clusters.
func openSteps(t *testing.T, heading string, src *kafkaSide, c *target) func(code int, values ...string) string {
	jars, err := external.KafkaJars()
	must(t, err)
	m := manual.Open(t, c.Nodes[0], "move.md", heading)
	m.Prelude = fmt.Sprintf(`cd '%s'
tool() { '%s' "org.apache.kafka.tools.$@"; }
kafka-acls() { tool AclCommand "$@"; }
kafka-consumer-groups() { tool consumer.group.ConsumerGroupCommand "$@"; }
`, t.TempDir(), strings.Join(external.Java(jars+"/*", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn").Args, "' '"))
	return func(code int, values ...string) string {
		t.Helper()
		return m.Next(code, append(values, "kafka1:9092", src.address(), "vtop1:9092", c.address())...)
	}
}

func mustContain(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), part) {
			t.Errorf("the output lacks %q", part)
		}
	}
}

// startOrders returns Apache Kafka with ACLs that allow everything, and with the topics of the applications.
func startOrders(t *testing.T) *kafkaSide {
	src := connect(t, external.StartApache(t, 1, "allow.everyone.if.no.acl.found=true",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer").Seeds())
	src.allow("ANONYMOUS", kadm.NewACLs().Topics("*").Operations(kadm.OpAll))
	src.create("orders", ranges)
	src.create("orders-counts", ranges)
	src.commit("orders", 0, consumers...)
	return src
}

func (k *kafkaSide) allow(user string, what *kadm.ACLBuilder) {
	created, err := k.admin.CreateACLs(k.t.Context(),
		what.Allow("User:"+user).AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral))
	must(k.t, err)
	must(k.t, created[0].Err)
}

// mustCount reads the results of Kafka Streams. Each value has one, and a key's positions have no gap or repeat.
func (c *target) mustCount(t *testing.T, want []string) {
	client := c.client(kgo.ConsumeTopics("orders-counts"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	var got []string
	counts := map[string]int{}
	c.Eventually(time.Minute, "the results of Streams", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		for ctx.Err() == nil {
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				position, value, _ := strings.Cut(string(r.Value), " ")
				if counts[string(r.Key)]++; position != strconv.Itoa(counts[string(r.Key)]) {
					t.Fatalf("%s has position %s, want %d", value, position, counts[string(r.Key)])
				}
				got = append(got, value)
			})
		}
		return sameValues(got, want)
	})
	t.Logf("Streams has counted each of %d records once", len(want))
}

// All applications move by the steps of docs/move.md, under load. One group goes back first, and one is idle.
func TestMove_ByTheManual(t *testing.T) {
	if n := len(regexp.MustCompile(`(?m)^\*\*\d+\. `).FindAllString(doctest.Read(t, "docs/move.md"), -1)); n != 10 {
		t.Errorf("the page has %d steps, but this test has 10", n)
	}
	src, c := startOrders(t), startTarget(t, 3)
	src.commit("orders", 0, "idle-"+sarama)
	producers := src.startApps(t, "produce", "before-", libraries...)
	running, idle := src.startApps(t, "consume", "", consumers...), src.startApps(t, "consume", "idle-", sarama)
	counter := apps{src.startApp(t, java, "count", "orders", streams)}
	slices.Concat(running, idle, counter).await("got")
	idle.stop()
	runs := slices.Concat(running, idle)

	step := openSteps(t, "Steps", src, c)
	mustContain(t, step(0), "idle-sarama orders", "consumer-java-848-1 on", "1 ACL can be copied", "these ids start again")
	step(0)
	mustContain(t, step(0), "ACLs: 1 new", "quotas: 0 new")
	step(0)
	c.ctl("import move-group old java "+streams, 3, "members at the source: consumer-java-1", "Kafka Streams")
	running.stop()
	mustContain(t, step(0, "billing", strings.Join(consumers, " ")), "moved 6 groups")
	running = c.startApps(t, "consume", "", consumers...)
	running.await("got")

	running[:1].stop()
	c.ctl("import move-group old java --back", 3, "the source does not know")
	openSteps(t, "Go back", src, c)(0, "billing", java)
	back := src.startApps(t, "consume", "", java)
	back.await("got")
	back.stop()
	c.ctl("import move-group old java", 0, "java 3 0")
	runs = slices.Concat(runs, running, back, c.startApps(t, "consume", "", java))

	counter.stop() // first, so that it leaves a backlog
	producers.await("ack")
	producers.stop()
	step(0)
	mustContain(t, step(0), "nothing was changed")
	refusesWrites(t, c, "orders")
	mustContain(t, step(0), "idle-sarama 3 0", streams+" 6 0", "open to producers: orders,")
	after := c.startApps(t, "produce", "after-", libraries...)
	runs = append(runs, c.startApps(t, "consume", "idle-", sarama)...)
	apps{c.startApp(t, java, "count", "orders", streams)}.await("got")
	after.await("ack")
	after.stop()
	sent := append(producers, after...).acknowledged(t)
	c.mustCount(t, sent)
	runs.mustGet(t, sent)
	mustContain(t, step(0), "finished; it watches the source")
	c.ctl("import copy-acls old", 0, "0 new, 1 already here, 1 left out")
}

// Every consumer, and Kafka Streams, also starts on vtop while it still runs on Kafka. Three producers come early too.
// The node that makes the cut-over is the Raft leader, and is killed during it.
func TestMove_EarlyClientsAndAKilledLeader(t *testing.T) {
	src, c := startOrders(t), startTarget(t, 3)
	start := func(on *kafkaSide) apps {
		return append(on.startApps(t, "consume", "", consumers...), on.startApp(t, java, "count", "orders", streams))
	}
	producers, old := src.startApps(t, "produce", "before-", libraries...), start(src)
	old.await("got")
	c.ctl("import start old --wait --topics orders.* --from "+src.address(), 0)
	early := start(c.kafkaSide)
	for _, a := range early {
		c.ctlSoon("status --all", 0, "import_client_early: group "+a.name+" on ", "import move-group")
	}
	c.ctl("import finish old", 3, "the source has received records", "group sarama: it has members")
	old.await("got")
	old.stop()
	producers.await("ack")
	producers.stop()
	c.ctl("import finish old --dry-run --retry-for 2m", 0)
	if got := early.events("got"); len(got) > 0 {
		t.Fatalf("consumers have got %d records before their move", len(got))
	}
	for _, a := range early {
		if a.name == java+"-848" { // it gives up after a minute, so the others wait for longer than their timeouts
			apps{a}.awaitExit()
			early = append(early, c.startApps(t, "consume", "", a.name)...)
		}
	}
	after := c.startApps(t, "produce", "after-", java, librdkafka, franz)
	after.await("sent")

	leader := c.RaftLeader()
	finishWhile(t, leader, "old", func() {
		time.Sleep(3 * time.Second)
		leader.Kill()
	})
	after.await("ack")
	after.stop()
	sent := append(producers, after...).acknowledged(t)
	c.mustCount(t, sent)
	slices.DeleteFunc(append(old, early...), func(a *app) bool { return a.name == streams }).mustGet(t, sent)
}

// finishWhile makes a cut-over through one node. It must succeed in spite of the fault.
func finishWhile(t *testing.T, n *harness.Node, arguments string, fault func()) string {
	var out bytes.Buffer
	cmd := n.CtlCommand(strings.Fields("import finish --retry-for 2m " + arguments)...)
	cmd.Stdout, cmd.Stderr = &out, &out
	must(t, cmd.Start())
	fault()
	err := cmd.Wait()
	t.Log(out.String())
	must(t, err)
	return out.String()
}

// The copy is behind when its source is lost, so the groups have read and committed offsets that it lacks.
func TestMove_AStandbyTakesOver(t *testing.T) {
	primary, c := startTarget(t, 1), startTarget(t, 3)
	primary.create("orders", ranges)
	primary.commit("orders", 0, append(slices.Clone(consumers), "idle-"+sarama)...)
	c.ctl("import start primary --wait --topics .* --from "+primary.address(), 0)
	producers := primary.startApps(t, "produce", "before-", franz, sarama)
	old := primary.startApps(t, "consume", "", consumers...)
	old.await("got")
	c.ctl("import start primary --max-rate 64KiB/s", 0)
	primary.fill("ballast", 12, 20_000, kgo.NoCompression())
	c.Eventually(2*time.Minute, "groups that are ahead", func() error {
		return c.try("import finish primary --force --dry-run", 0, "Group sarama has read", "Group java has read")
	})
	time.Sleep(6 * time.Second) // for the next round of staging
	primary.Nodes[0].Kill()
	for _, a := range slices.Concat(producers, old) {
		must(t, a.process.Stop(syscall.SIGKILL))
	}

	c.ctl("import finish primary", 3, "the source cannot be reached")
	c.ctl("import finish primary --force", 2, "what may be missing", "nothing was changed")
	mustContain(t, openSteps(t, "Keep a standby", primary.kafkaSide, c)(0), "KNOWN-LAG", "Group sarama has read",
		"the offsets of groups are those of")
	copied := strings.Fields(c.MustCtl("topic", "consume", "orders", "-o", "raw"))
	after := c.startApps(t, "produce", "after-", libraries...)
	after.await("ack")
	after.stop()
	sent := after.acknowledged(t)
	idle := c.startApps(t, "consume", "idle-", sarama)
	for i, a := range c.startApps(t, "consume", "", consumers...) {
		c.Eventually(time.Minute, a.name, func() error {
			got := apps{a}.events("got")
			if missing, _ := differences(append(apps{old[i]}.events("got"), got...), copied); len(missing) > 0 {
				return fmt.Errorf("it has skipped %s", phrase.SomeOf(missing))
			}
			if slices.Contains(got, "before-sarama-0") {
				t.Fatalf("%s has begun again at the start", a.name)
			}
			return sameValues(slices.DeleteFunc(got, func(v string) bool { return strings.HasPrefix(v, "before-") }), sent)
		})
	}
	idle.mustGet(t, append(copied, sent...))
	primary.Nodes[0].Start()
	c.ctlSoon("import status", 1, "topic orders: the source has", "that the copy lacks: orders/")
}
