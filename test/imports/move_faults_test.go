//go:build cluster

package imports

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// mustHaveOffset checks the offset that kafkaSide.commit has set, in each range.
func (c *target) mustHaveOffset(group, topic string, want int64) {
	c.T.Helper()
	var got kadm.OffsetResponses
	c.Eventually(time.Minute, "the offsets of "+group, func() (err error) {
		got, err = c.admin.FetchOffsets(c.T.Context(), group)
		return err
	})
	for i := range c.ends(topic) {
		if o, _ := got.Lookup(topic, int32(i)); o.At != want || o.Metadata != "by a tool" || o.LeaderEpoch != -1 {
			c.T.Errorf("group %s has %+v for %s, want the offset %d", group, o, topic, want)
		}
	}
}

// The login gets one permission after the other. Later, a producer and a group use Kafka again.
func TestMove_HiddenGroupsAndClientsThatStayBehind(t *testing.T) {
	apache, c := external.StartApacheWithACLs(t, password, "admin", "copier"), startTarget(t, 1)
	src := connect(t, apache.Seeds(), kgo.SASL(plain.Auth{User: "admin", Pass: password}.AsMechanism()))
	src.create("orders", 1)
	src.create("orders-secret", 1)
	src.write("orders", "a", "b", "c")
	src.commit("orders", 1, "billing", "hidden")
	src.commit("orders-secret", 0, "unrelated")
	src.allow("copier", kadm.NewACLs().Topics("orders").Operations(kadm.OpRead, kadm.OpDescribeConfigs))
	src.allow("copier", kadm.NewACLs().Groups("billing").Operations(kadm.OpDescribe))
	c.saveLogin("old", `user = "copier"`, `sasl-mechanism = "plain"`, fmt.Sprintf("password = %q", password))
	source := " --login old --topics orders.* --from " + src.address()
	c.ctlSoon("import start old --wait"+source, 0)
	c.ctl("import finish old", 3, "the list of groups", "Describe on the cluster")
	c.ctl("import copy-quotas old", 3, "DescribeConfigs")

	src.allow("copier", kadm.NewACLs().Clusters().Operations(kadm.OpDescribe, kadm.OpDescribeConfigs))
	addUserAndQuotas(t, src)
	open := src.client(kgo.TransactionalID("open"), kgo.TransactionTimeout(5*time.Minute))
	must(t, cmp.Or(open.BeginTransaction(), open.ProduceSync(t.Context(), record("orders", 0, "k", "d")).FirstErr()))
	hides := []string{"group hidden and group unrelated: the source's ACLs hide", "orders-secret: the topic is selected"}
	c.ctlSoon("import plan"+source, 1, append(hides, "orders/0 at 3: a transaction", "passwords of alice",
		"1 quota can be copied, and 1 cannot")...)
	c.ctl("import finish old", 3, append(hides, "a transaction is open")...)
	c.ctl("import move-group old billing hidden", 3, "group hidden: the source's ACLs hide")
	c.ctlSoon("import status", 0, hides[0], "older or missing for group hidden")
	c.ctl("import copy-quotas old --dry-run", 0, "1 new", "request_percentage")
	c.ctl("import copy-quotas old", 0, "1 new")
	c.ctl("quota list", 0, "alice")
	c.ctl("import copy-acls old --dry-run", 0, "5 new")
	c.ctl("import copy-acls old", 0, "5 new", "acl enforce")
	c.ctl("acl list", 0, "User:copier", "billing")

	must(t, open.EndTransaction(t.Context(), kgo.TryCommit))
	src.allow("copier", kadm.NewACLs().Groups("hidden").Operations(kadm.OpDescribe))
	c.ctl("import start old --exclude orders-secret", 0)
	c.ctl("import finish old --ignore-group unrelated --retry-for 1m", 0, "group unrelated: ignored", "--topic=orders")
	c.mustHaveOffset("hidden", "orders", 1)
	c.ctl("import status", 0, "finished")

	src.write("orders", "late", "later")
	src.commit("orders", 2, "billing")
	behind := []string{"2 offsets that the copy lacks: orders/0 from 5", "group billing: it has read orders at the source"}
	c.ctlSoon("status --all", 0, behind...)
	c.mustHaveOffset("billing", "orders", 1)
	_, err := apache.Kill(1)
	must(t, err)
	c.Nodes[0].Kill()
	c.Nodes[0].Start()
	c.ctlSoon("import status", 1, append(behind, "cannot see all clients")...)
	c.ctl("import cancel old --dry-run", 0, "nothing was changed")
	c.ctl("import cancel old", 0)
	c.ctl("import status", 0, "no import is running")
}

func addUserAndQuotas(t *testing.T, src *kafkaSide) {
	_, err := src.admin.AlterUserSCRAMs(t.Context(), nil,
		[]kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})
	must(t, err)
	_, err = src.admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("alice")}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1 << 20}, {Key: "request_percentage", Value: 9}},
	}})
	must(t, err)
}

// The Raft leader makes a cut-over for each topic, and is killed before or after the entry, but before it answers.
func TestMove_KillsInsideFinish(t *testing.T) {
	from, c := startTarget(t, 1), startTarget(t, 3)
	topics := []string{"before", "after", "before-forced", "after-forced"}
	for _, topic := range topics {
		from.create(topic, 200) // so that the command waits a while for their leaders
		from.write(topic, "a", "b")
		from.commit(topic, 0, topic)
	}
	c.ctl("import start old --wait --topics .* --from "+from.address(), 0)
	for _, topic := range topics {
		leader, flags, end := c.RaftLeader(), "old --topics "+topic, int64(3)
		forced := strings.HasSuffix(topic, "forced")
		if forced {
			flags += " --force --yes"
		}
		after, limit := strings.HasPrefix(topic, "after"), harness.NewLimit(time.Minute)
		out := finishWhile(t, leader, flags, func() {
			time.Sleep(4 * time.Second)
			for after && !strings.Contains(leader.Log(), "topic="+topic+" forced=") && !limit.Over() {
				time.Sleep(time.Millisecond)
			}
			leader.Kill()
		})
		if strings.Contains(out, "an earlier request") != after {
			t.Errorf("%s: the kill has missed its moment", topic)
		}
		c.write(topic, "c")
		lease, err := c.Running()[0].LeaseDetail(topic, 0)
		if must(t, err); forced != (len(lease.Gaps) == 1) {
			t.Fatalf("%s has the gaps %v", topic, lease.Gaps)
		} else if forced {
			end = lease.Gaps[0].To + 1
		}
		if got := c.ends(topic)[0]; got != end {
			t.Errorf("%s ends at %d, want %d", topic, got, end)
		}
		var group adminapi.GroupDetail // OffsetFetch would return the end of the gap for an empty range
		c.Running()[0].CtlJSON(&group, "group", "describe", topic)
		moved := func(o adminapi.GroupOffset) bool { return o.Offset == 0 && o.Metadata == "by a tool" }
		if rest := slices.DeleteFunc(slices.Clone(group.CommittedDetail), moved); len(group.CommittedDetail) != 200 ||
			len(rest) > 0 {
			t.Errorf("group %s has %d offsets, of which these are wrong: %+v", topic, len(group.CommittedDetail), rest)
		}
		c.ctl("topic consume -o raw "+topic, 0, "a b c")
		leader.Start()
		c.WaitReady()
		must(t, c.CompareReplicas(c.WaitCaughtUp(topic, time.Minute)[:1])) // the others may have no file
	}
	c.ctl("import finish old", 0, "an earlier request")
}

// A moved group keeps its records when the source deletes them, and gets a later topic.
func TestMove_AGroupOutlastsChangesOfTheSource(t *testing.T) {
	from, c := startTarget(t, 1), startTarget(t, 1)
	for _, topic := range []string{"orders", "later"} {
		from.create(topic, 1)
		from.write(topic, "a", "b", "c")
		from.commit(topic, 1, "billing", "idle")
	}
	start := "import start old --wait --from " + from.address() + " --topics orders"
	c.ctl(start, 0)
	c.ctl("import move-group old billing", 0, "topics that this cluster lacks: later")
	must(t, from.trim("orders", 0, 3))
	c.ctl(start+",later", 0)
	c.awaitOffsets(c.starts, "orders", 1)
	c.ctlSoon("group describe billing", 0, "later")
	c.mustHaveOffset("billing", "later", 1)

	c.ctl("import cancel old", 0, "no new records of them: billing")
	from.write("orders", "d", "e")
	must(t, from.trim("orders", 0, 4))
	c.ctl(start, 1, "offsets 3 to 3 before their copy, and group billing", "--skip-missed")
	c.ctl(start+" --skip-missed", 0)
	c.ctl("topic consume orders --group billing -o raw", 0, "b c e")
	c.awaitOffsets(c.starts, "orders", 4)

	c.ctl("import finish --topics later", 2, "--force")
	c.ctl("import finish --topics later --force --yes", 0, "no import continues", "open to producers: later")
	c.mustHaveOffset("idle", "later", 1)
	c.commit("later", 3, "billing")
	c.write("later", "new")
	next := c.ends("later")[0] - 1
	must(t, c.trim("later", 0, next)) // as retention does
	c.mustHaveOffset("billing", "later", next)
}

// A consumer with a position and an epoch of the source keeps its position after the cut-over.
func TestClosed_TheCutOverOpensACopy(t *testing.T) {
	from, c := startTarget(t, 1), startTarget(t, 1)
	from.create("orders", 1)
	from.write("orders", "a", "b", "c")
	from.commit("orders", 1, "billing")
	c.ctl("import start old --wait --topics orders.* --from "+from.address(), 0)
	fetch := &kmsg.OffsetFetchRequest{Version: 1, Group: "billing",
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "orders", Partitions: []int32{0}}}}
	c.Eventually(time.Minute, "the refusal", func() error {
		err := c.admin.CommitAllOffsets(t.Context(), "billing", kadm.OffsetsList{{Topic: "orders", At: 3}}.Offsets())
		if !errors.Is(err, kerr.PolicyViolation) {
			return fmt.Errorf("a commit gets %v", err)
		}
		return nil
	})
	resp, err := harness.DialRaw(t, c.Nodes[0].Kafka).Ask(fetch, time.Minute)
	must(t, err)
	if p := resp.(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0]; p.ErrorCode != kerr.CoordinatorLoadInProgress.Code {
		t.Errorf("an early consumer gets %+v", p)
	}
	c.ctl("status --all", 0, "group billing on n1: its consumers wait")
	c.ctl("import finish old --topics order", 3, "no copy matches order")
	c.ctl("import finish old --retry-for 1m", 0, "billing 1 0 2")
	c.write("orders", "d")
	c.create("orders-2", 1)
	c.mustHaveOffset("billing", "orders", 1)
	at := map[string]map[int32]kgo.Offset{"orders": {0: kgo.NewOffset().At(3).WithEpoch(1)}}
	got := c.client(kgo.ConsumePartitions(at)).PollFetches(t.Context())
	if got.Err() != nil || string(got.Records()[0].Value) != "d" {
		t.Errorf("a consumer from the source gets %+v", got)
	}
}
