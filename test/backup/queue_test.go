//go:build cluster

package backup

import (
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/test/internal/queue"
)

func wantWork(c *harness.Cluster, topic, want string, unfinished ...string) {
	c.T.Helper()
	last := want[strings.LastIndexByte(want, ' ')+1:]
	if got := queue.Work(c.T, c.Bootstrap(), topic, last, unfinished...); got != want {
		c.T.Fatalf("the share group has got %q, want %q", got, want)
	}
}

// startQueue leaves a share group that has finished "a" and "c", but neither "b" nor "d". If it loses its progress, it
// begins at the end.
func startQueue(c *harness.Cluster, topic string) {
	queue.Configure(c.T, client(c), "share.auto.offset.reset=earliest", "share.delivery.count.limit=1000")
	createTopic(c, topic, 1)
	for _, value := range []string{"a", "b", "c"} {
		produce(c, topic, value)
	}
	wantWork(c, topic, "a b c", "b")
	queue.Configure(c.T, client(c), "share.auto.offset.reset=latest")
	produce(c, topic, "d")
}

const acceptsLetters = "errors.deadletterqueue.group.enable=true"

// leaveLetterDue lets a group with the topic's name reject a record, while its topic for dead letters is deleted.
func leaveLetterDue(c *harness.Cluster, topic string) {
	createTopic(c, topic, 1)
	produce(c, topic, "bad")
	createTopic(c, "dlq."+topic, 1, acceptsLetters)
	ctl(c, 0, "group", "alter", topic, "--config", "share.auto.offset.reset=earliest", "--config",
		"errors.deadletterqueue.topic.name=dlq."+topic, "--config", "errors.deadletterqueue.copy.record.enable=true")
	deleteTopic(c, "dlq."+topic)
	member := client(c, kgo.ShareGroup(topic), kgo.ConsumeTopics(topic))
	defer member.Close()
	member.PollFetches(c.T.Context()).Records()[0].Ack(kgo.AckReject)
	must(0, member.FlushAcks(c.T.Context()))
}

// wantDueLetter creates that topic again. The letter follows without any member.
func wantDueLetter(c *harness.Cluster, topic string) {
	contains(c.T, ctl(c, 0, "group", "describe", topic), "its dead letter is due")
	createTopic(c, "dlq."+topic, 1, acceptsLetters)
	c.Eventually(limit, "the letter is written", func() error {
		return unless(strings.Contains(ctl(c, 0, "group", "describe", topic), "total lag 0"), "the record is unfinished")
	})
	wantRecords(c, "dlq."+topic, "0:bad")
}

func TestQueue_ADueLetterIsReportedAndSurvivesARestore(t *testing.T) {
	dir := t.TempDir()
	old := startOn(t, dir)
	leaveLetterDue(old, "jobs")
	old.Eventually(limit, "the status names the cause", func() error {
		status, _, _ := old.Nodes[0].Ctl("status", "-o", "json")
		return unless(strings.Contains(status, "dead_letters_stuck") && strings.Contains(status, "does not exist"), status)
	})
	takePoints(old, 1)
	destroy(old)

	c := harness.Start(t, harness.Options{Nodes: 3})
	ctl(c, 0, "restore", "--from", dir)
	wantDueLetter(c, "jobs")
}

func TestQueue_CommandsSayWhatHappensToDueLetters(t *testing.T) {
	c := startOn(t, t.TempDir())
	leaveLetterDue(c, "jobs")
	produce(c, "jobs", "unread")
	contains(t, ctl(c, 3, "group", "delete", "jobs"), "1 given-up record of jobs/0", "--force")
	contains(t, ctl(c, 3, "group", "offsets", "delete", "jobs", "jobs"), "1 given-up record of jobs/0")
	contains(t, ctl(c, 0, "group", "offsets", "reset", "jobs", "jobs", "--to", "latest", "--dry-run"),
		"would skip 1 offset of jobs", "1 given-up record would get no dead letter")
	contains(t, ctl(c, 3, "group", "offsets", "reset", "jobs", "jobs", "--to", "latest"), "no dead letter", "--force")

	deleteTopic(c, "jobs")
	createTopic(c, "dlq.jobs", 1, acceptsLetters)
	ctl(c, 0, "topic", "undelete", "jobs")
	c.Eventually(limit, "the letter survives an undelete", func() error {
		return unless(len(readAll(c, "dlq.jobs")) > 0, "it is not written")
	})
	contains(t, ctl(c, 0, "topic", "delete", "dlq.jobs"), `the dead letters of "jobs"`)
	status, _, _ := c.Nodes[0].Ctl("status")
	contains(t, status, `Group "jobs" cannot write dead letters`)
}

func TestQueue_CommandsShowWhatHasNotBegun(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1})
	const setting = "share.delivery.count.limit"
	contains(t, ctl(c, 2, "group", "alter", queue.Group, "--config", setting+"=3", "--delete-config", setting), "both")
	ctl(c, 0, "group", "alter", queue.Group, "--config", setting+"=3")
	contains(t, ctl(c, 1, "group", "describe", queue.Group), "not found", setting+"=3")

	startQueue(c, "jobs")
	createTopic(c, "more", 2)
	c.Eventually(limit, "the member has left", func() error {
		return unless(strings.Contains(ctl(c, 0, "group", "list", "-o", "json"), `"members": 0,`), "it has one")
	})
	contains(t, ctl(c, 0, "group", "offsets", "reset", queue.Group, "more/1", "--to", "earliest"), "begins at their end")
	contains(t, ctl(c, 0, "group", "describe", queue.Group), "more/0", "not begun")
}

func TestQueue_ProgressSurvivesARestoreAndAnUndelete(t *testing.T) {
	dir := t.TempDir()
	old := startTiering(t, 1, dir, "--backup-interval", "1h", "--offsets-retention", "1s")
	startQueue(old, "jobs")
	time.Sleep(3 * time.Second) // a group without members and offsets would expire
	deleteTopic(old, "jobs")
	time.Sleep(3 * time.Second) // now it does
	contains(t, ctl(old, 0, "topic", "undelete", "jobs"), "jobs")
	contains(t, ctl(old, 0, "group", "describe", queue.Group, "-o", "json"), `"kind": "share"`, `"offset": 1,`,
		`"lag": 2,`, `"finished": 1`)
	takePoints(old, 1)
	contains(t, ctl(old, 0, "drill", "restore", "-o", "json"), `"group_offsets": 1`)
	wantWork(old, "jobs", "b d")
	destroy(old)

	c := harness.Start(t, harness.Options{Nodes: 3})
	ctl(c, 0, "restore", "--from", dir)
	produce(c, "jobs", "e")
	wantWork(c, "jobs", "b d e")

	must(kadm.NewClient(client(c)).CreatePartitions(t.Context(), 1, "jobs"))
	c.Eventually(limit, "the new range takes a record", func() error {
		return client(c).ProduceSync(t.Context(), &kgo.Record{Topic: "jobs", Partition: 1, Value: []byte("f")}).FirstErr()
	})
	wantWork(c, "jobs", "f")
	produce(c, "jobs", "g")
	c.Eventually(limit, "the member has left", func() error {
		return unless(strings.Contains(ctl(c, 0, "group", "list", "-o", "json"), `"members": 0,`), "it has one")
	})
	contains(t, ctl(c, 3, "group", "delete", queue.Group), "has a lag of 1 in jobs/0")
	contains(t, ctl(c, 3, "group", "offsets", "delete", queue.Group, "jobs/0"), "--force")
	ctl(c, 0, "group", "offsets", "delete", queue.Group, "jobs/1")
	ctl(c, 0, "group", "offsets", "reset", queue.Group, "jobs/0", "--to", "2")
	wantWork(c, "jobs", "c d e g")
}

func TestQueue_APartialPointHasTheProgressOfItsRecords(t *testing.T) {
	dir := t.TempDir()
	old := startOn(t, dir)
	createTopic(old, "early", 1)
	produce(old, "early", "x")
	startQueue(old, "jobs")
	takePoints(old, 1)
	produce(old, "jobs", "lost")
	wantWork(old, "jobs", "b d lost")
	produce(old, "early", "lost")
	queue.Configure(t, client(old), "share.auto.offset.reset=earliest")
	wantWork(old, "early", "x lost") // the last point does not have this progress
	queue.Configure(t, client(old), "share.auto.offset.reset=latest")
	loseReplicas(old, "jobs", "early")
	eventuallyCtl(old, old.Nodes[0], "topic", "create", "young")
	contains(t, ctl(old, 1, "backup", "now"), "-partial")
	partial := openStore(t, dir, 0).lastPoint().Key().Name()
	destroy(old)

	c := harness.Start(t, harness.Options{Nodes: 1})
	ctl(c, 0, "restore", "--from", dir, "--point", partial, "--topic", "jobs,early", "--groups")
	contains(t, ctl(c, 0, "restore", "--from", dir, "--point", partial, "--topic", "jobs", "--as", "x", "--dry-run"),
		"share groups will skip")
	if resp := must(queue.Settings(t.Context(), client(c))); resp["share.delivery.count.limit"] != "1000" {
		t.Errorf("the settings of the group are %v", resp)
	}
	for topic, want := range map[string]string{"jobs": "b d new", "early": "new"} {
		produce(c, topic, "new")
		wantWork(c, topic, want)
	}
}

func TestQueue_GetsTheRecordsThatFollowARecovery(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3})
	startQueue(c, "jobs")
	c.WaitInSync("jobs", limit)
	lost := []string{c.RangeDir("jobs", 0, c.Nodes[0]), c.RangeDir("jobs", 0, c.Nodes[1])}
	c.Nodes[2].Stop(limit)
	produce(c, "jobs", "lost")
	wantWork(c, "jobs", "b d lost", "b")
	for i, dir := range lost {
		c.Nodes[i].Kill()
		must(0, os.RemoveAll(dir))
	}
	for _, n := range c.Nodes {
		n.Start()
	}
	eventuallyCtl(c, c.Nodes[0], "range", "recover", "jobs/0", "--from", "n3", "--accept-data-loss", "--confirm", "jobs/0")
	produce(c, "jobs", "new")
	wantRecords(c, "jobs", "0:a 1:b 2:c 3:d gap 0:new")
	wantWork(c, "jobs", "b new")
}

func TestQueue_ReadsTheTierThroughAFailureOfTheStore(t *testing.T) {
	c, s3, _ := startWithFaultyS3(t, 1, "--backup-interval", "1s")
	queue.Configure(t, client(c), "share.auto.offset.reset=earliest", "share.delivery.count.limit=2")
	createTopic(c, "jobs", 1, tiered()...)
	produce(c, "jobs", "trimmed")
	produce(c, "jobs", "tiered")
	awaitTier(c, "jobs")
	produce(c, "jobs", "local")
	ctl(c, 0, "topic", "trim", "jobs/0", "--before", "1", "--yes")
	var refusals atomic.Int32
	s3.Inject(faultys3.On("GET .*segments/.", func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if refusals.Add(1) <= 5 { // more often than the delivery limit
			faultys3.Refuse(http.StatusForbidden, "AccessDenied")(w, r, next)
		} else {
			next.ServeHTTP(w, r)
		}
	}))
	if wantWork(c, "jobs", "tiered local"); refusals.Load() <= 5 {
		t.Errorf("the store got only %d requests", refusals.Load())
	}

	produce(c, "jobs", "unread")
	contains(t, ctl(c, 0, "topic", "trim", "jobs/0", "--before", "4", "--dry-run"), queue.Group)
	ctl(c, 0, "topic", "trim", "jobs/0", "--before", "4", "--yes")
	contains(t, ctl(c, 0, "group", "describe", queue.Group, "-o", "json"), `"never_read": 1,`)
}
