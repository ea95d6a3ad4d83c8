//go:build cluster

package cluster

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
)

// topic consume as a member of a queue, and what happens to an id that both types of group use.
func TestShell_Queue(t *testing.T) {
	d := daily{t: t, c: harness.Start(t, harness.Options{Nodes: 3, Flags: steady})}
	for _, job := range []struct {
		name string
		run  func(shell)
	}{{"accept", shell.queueAccepts}, {"release and reject", shell.queueVerdicts}, {"pipes", shell.queuePipes},
		{"flags", shell.queueFlags}, {"wrong type", shell.queueWrongType}, {"full", shell.queueFull},
		{"old jobs", shell.queueOldJobs}, {"slow jobs", shell.queueSlowJobs}, {"no renewals", shell.queueWithoutRenewals},
		{"broken output", shell.queueBrokenOutput}, {"poison", shell.queuePoison}, {"failover", shell.queueFailover}} {
		d.run(job.name, func(d daily) { job.run(shell{d, d.t.TempDir()}) })
	}
}

// queue creates a topic with the numbers from 1, and a group of the same name that begins at the first. It returns the
// command of a member.
func (s shell) queue(name string, ranges int, last, settings string) string {
	s.topic(name, ranges)
	s.do(`seq ` + last + ` | sed 's/.*/&=&/' | vtopctl topic produce -K = ` + name + `
		vtopctl group alter ` + name + ` --config share.auto.offset.reset=earliest ` + settings)
	return "vtopctl topic consume " + name + " --group " + name + " --queue -o raw "
}

func (s shell) queueAccepts() {
	member := s.queue("jobs", 3, "20000", "")
	s.expect(0, member+`-n 7 >got; wc -l <got`, `\A7\n\z`, `\A\z`)
	s.expect(0, member+`| cat >>got; sort -n got | cmp - <(seq 20000)`, `\A\z`, `\A\z`)
	s.expect(0, member, `\A\z`, `\A\z`)
	s.expect(0, member+`--follow >late & echo late | vtopctl topic produce jobs >/dev/null
		until [[ -s late ]]; do sleep 0.1; done; kill -TERM $!; wait $!; cat late; `+member, `\Alate\n\z`, "")
	s.expect(0, `vtopctl topic consume jobs --group fresh --queue -o raw`, `\A\z`, `begins at the end.*--to earliest`)
}

func (s shell) queueVerdicts() {
	s.topic("dlq.tries", 1, "--config", "errors.deadletterqueue.group.enable=true")
	member := s.queue("tries", 1, "6", "--config share.delivery.count.limit=3 "+
		"--config errors.deadletterqueue.topic.name=dlq.tries --config errors.deadletterqueue.copy.record.enable=true")
	s.expect(0, member+`--ack reject -n 1`, `\A1\n\z`, `\A\z`)
	s.prints(`timeout 60 vtopctl topic consume dlq.tries -o raw --follow -n 1`, "1\n")
	s.expect(0, member+`--ack release`, `\A2\n3\n4\n5\n6\n\z`, `released 5 records`)
	s.prints(member+`| sort`, "2\n3\n4\n5\n6\n")
}

func (s shell) queuePipes() {
	member := s.queue("piped", 1, "40",
		"--config share.record.lock.duration.ms=2000 --config share.delivery.count.limit=20")
	s.expect(0, member+`| head -3`, `\A1\n2\n3\n\z`, "")
	s.expect(0, member+`--follow | { read -r job; echo $job; sleep 0.5; }`, `\A4\n\z`, `released 1 record`)
	s.expect(0, `timeout --preserve-status -s INT 1 `+member+`--follow | sleep 3`, `\A\z`, `released 1 record`)
	s.expect(1, member+`>/dev/full`, "", `(?s)released 1 record.*no space`)
	s.do(`vtopctl group alter piped --config share.renew.acknowledge.enable=false`)
	s.expect(1, member+`-n 1 | { sleep 3; cat; }`, `\A5\n\z`, `(?s)share.record.lock.duration.ms.*not acknowledged`)
	s.expect(0, member+`-o table | head -1`, `\Apiped/0 .* 5\n\z`, "")
	s.expect(0, member+`| sort -n | cmp - <(seq 6 40)`, "", "")
}

// A new job passes those that have failed, so it does not show that the backlog is done.
func (s shell) queueOldJobs() {
	member := s.queue("aged", 1, "120", "--config share.partition.max.record.locks=100")
	s.expect(0, member+`--ack release | wc -l`, `\A100\n\z`, `does not deliver now \(20\)`)
	member = s.queue("passed", 1, "30", "")
	s.do(`for i in 1 2 3; do ` + member + `--ack release; done >/dev/null 2>&1`)
	s.prints(member+`| { read -r job; echo 31 | vtopctl topic produce passed >/dev/null; cat; } | wc -l`, "30\n")

	// A member that holds a record gets no last delivery. New jobs in one range are no unfinished backlog.
	member = s.queue("last", 1, "3", "--config share.delivery.count.limit=2")
	s.do(member + `--ack release >/dev/null 2>&1`)
	s.expect(0, member+`--ack release | { read -r job; echo 4 | vtopctl topic produce last >/dev/null; cat; }`, "",
		`does not deliver now`)
	member = s.queue("busy", 3, "30", "")
	s.expect(0, `while :; do echo k=v; sleep 0.02; done | vtopctl topic produce -K = busy >/dev/null 2>&1 &
		`+member+`>/dev/null; kill $!`, "", `\A\z`)
}

func (s shell) queueFlags() {
	const member = "vtopctl topic consume jobs --group g --queue "
	for _, flags := range []string{"--from 1", "--until 1", "--offset 1", "--last 1", "--from-beginning", "--no-commit",
		"--key k", "--key-hex 00", "-H h", "--grep x", "--regex x", "--filter .a", "--isolation-level read_committed",
		"--range 0", "--ack release --follow"} {
		s.expect(2, member+flags, `\A\z`, `queue|release`)
	}
	s.expect(2, `vtopctl topic consume jobs --queue`, `\A\z`, `--queue needs --group`)
	s.expect(2, `vtopctl topic consume jobs --group g --ack reject`, `\A\z`, `--ack needs --queue`)
}

func (s shell) queueWrongType() {
	member := s.queue("mixed", 1, "3", "")
	const classic = "vtopctl topic consume mixed --group mixed -o raw "
	s.expect(1, classic+`-n 1`, `\A\z`, `settings of a queue.*--queue.*--delete-config`)
	s.do(`vtopctl group alter mixed --delete-config share.auto.offset.reset`)
	s.prints(classic+`-n 1`, "1\n")
	s.expect(0, `vtopctl group alter mixed --config share.delivery.count.limit=9 2>&1`, `is a consumer group`, "")
	s.expect(1, member, `\A\z`, `is a consumer group`)
	worker := s.client(kgo.ShareGroup("mixed"), kgo.ConsumeTopics("mixed"), kgo.ClientID("worker\x1b[2J"))
	s.problem(`group_type_conflict.*share consumers.*"worker\\x1b.*vtopctl group delete mixed`)
	worker.Close()

	// Without offsets the id is free, and a reset must leave it to the queue.
	s.do(`vtopctl group offsets delete mixed mixed; vtopctl group offsets reset mixed mixed --to 1`)
	s.prints(member, "2\n3\n")
	s.expect(1, `grep group_type_conflict <(vtopctl status --all)`, `\A\z`, "")
	s.expect(1, classic, `\A\z`, `share group.*--queue`)
	s.expect(1, classic+`--no-commit -n 1`, `\A\z`, `share group`)
	for id, protocol := range map[string]kgo.Opt{"old": kgo.Balancers(kgo.RangeBalancer()),
		"new": kgo.ServerSideBalancer()} {
		consumer := s.client(kgo.ConsumerGroup("mixed"), kgo.ConsumeTopics("mixed"), kgo.ClientID(id), protocol)
		s.problem(`group_type_conflict.*is a share group.*"` + id + `"`)
		consumer.Close()
	}
}

// The subscriptions of the members fill their group.
func (s shell) queueFull() {
	client := s.client(kgo.RequestRetries(0), kgo.ClientID("crowd"))
	for i, code := 0, int16(0); code == 0; i++ {
		req := &kmsg.ShareGroupHeartbeatRequest{GroupID: "full", MemberID: fmt.Sprint(i)}
		for topic := range 500 {
			req.SubscribedTopicNames = append(req.SubscribedTopicNames, fmt.Sprintf("%d-%0200d", i, topic))
		}
		resp, err := req.RequestWith(s.context(), client)
		s.ok(err)
		if code = resp.ErrorCode; code != 0 && code != kerr.CoordinatorLoadInProgress.Code {
			s.t.Fatalf("member %d got %v", i, kerr.ErrorForCode(code))
		}
	}
	s.problem(`share_consumers_wait: group full .*"crowd".*group is full`)
}

// An acknowledgement may fail with its leader, but every record is printed.
func (s shell) queueFailover() {
	member := s.queue("moving", 3, "30", "")
	holder, _ := s.c.Holder("moving", 0)
	cmd := s.script(member + `--follow >got & until [[ $(sort -u got | wc -l) == 60 ]]; do sleep 0.1; done; kill $!`)
	s.do(`touch got`)
	s.ok(cmd.Start())
	s.do(`until [[ $(wc -l <got) == 30 ]]; do sleep 0.1; done`)
	holder.Kill()
	s.do(`seq 31 60 | sed 's/.*/&=&/' | vtopctl topic produce -K = moving`)
	s.ok(cmd.Wait())
}

// problem waits until the status matches a pattern, wherever it breaks its lines.
func (s shell) problem(pattern string) {
	s.t.Helper()
	harness.Eventually(s.t, 30*time.Second, "the refused members in the status", func() error {
		out, _ := s.script(`vtopctl status --all`).Output() // the text decides
		if !regexp.MustCompile(pattern).MatchString(strings.Join(strings.Fields(string(out)), " ")) {
			return fmt.Errorf("want %s in:\n%s", pattern, out)
		}
		return nil
	})
}
