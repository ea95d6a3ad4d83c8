package kafka

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/internal/service/queues"
)

// letterBox creates the topic for the dead letters of "q", with copies.
func (c *queueCluster) letterBox() vtop.Range {
	box := c.topic("dlq.jobs", 1)[0]
	c.setTopic(box, queues.EnableLetters, "true")
	c.configure(share.SettingLetterTopic, "dlq.jobs")
	c.configure(share.SettingLetterCopy, "true")
	return box
}

func (c *queueCluster) setTopic(r vtop.Range, name, value string) {
	mustSucceed(c.t, c.nodes[0].AlterTopicConfig(c.t.Context(), r.Topic, map[string]string{name: value}, nil))
}

// letters describes each letter as "offset#deliveries", followed by the size of its value, or why it has none.
func (c *queueCluster) letters(box vtop.Range) string {
	var words []string
	c.set(func(*fakeCluster) {
		for _, b := range c.log(box).batches {
			_ = b.Records(1<<30, func(r batch.Record) error {
				l, _ := queues.ParseLetter(r.Headers)
				words = append(words, strings.TrimSpace(fmt.Sprintf("%d#%d:%d %s", l.Offset, l.Deliveries, len(r.Value), l.NoCopy)))
				return nil
			})
		}
	})
	return strings.Join(words, ", ")
}

func (c *queueCluster) awaitProgress(want string) {
	c.t.Helper()
	eventually(c.t, "the progress is "+want, func() bool { return c.progress() == want })
}

func TestDeadLetters_FollowRejectionsAndTheLimit(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	box := c.letterBox()
	c.configure("share.delivery.count.limit", "2")
	c.setTopic(box, "max.message.bytes", "1000")
	c.write(0, 3, 600, nil)
	c.write(0, 1, 2000, nil)
	w := c.worker("a")
	c.want(w.fetch(), "0:0-3#1")
	c.want(w.ack(0, 0, share.Release), "")
	c.want(w.ack(1, 3, share.Reject), "")
	c.want(w.fetch(), "0:0-0#2")
	c.awaitProgress("{0 [{0 1 false 1 0} {1 4 true 0 0}]}")
	w.Close()
	w = c.worker("b")
	c.want(w.poll(), "0:0-0#2") // its first crash does not give it up
	w.Close()
	c.awaitProgress("{4 []}")
	c.want(c.letters(box), "1#1:600, 2#1:600, 3#1:0 the record has 2000 bytes, and a letter at most 1000, 0#2:600")
	if s := c.nodes[0].shares; s.Letters() != 4 || s.GivenUp() != 0 {
		t.Errorf("counted %d letters and %d records without one, want 4 and 0", s.Letters(), s.GivenUp())
	}
}

func TestDeadLetters_WaitForTheirTopicAndSurviveAFailover(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	box := c.letterBox()
	c.setTopic(box, queues.EnableLetters, "false")
	c.write(0, 3, 1, nil)
	w := c.worker("a")
	c.want(w.fetch(), "0:0-2#1")
	c.want(w.ack(0, 2, share.Reject), "")
	eventually(t, "the leader reports the topic", func() bool {
		all := c.nodes[0].shares.LetterFailures()
		return len(all) == 1 && strings.Contains(all[0].Err.Error(), queues.EnableLetters+"=true")
	})
	c.want(w.fetch(), "")

	c.set(func(*fakeCluster) { // compaction removes the last two
		l := c.log(c.ranges[0])
		l.batches[0] = batch.Build(batch.Spec{Epoch: 1, Records: []batch.Record{{Value: []byte("x")}}})
		l.batches[0].SetLastOffset(2)
		c.refuse = func(vtop.Range, batch.Batch) error { return vtop.ErrNotReady }
	})
	c.grant(c.ranges[0], "n2", true) // no member follows
	c.setTopic(box, queues.EnableLetters, "true")
	eventually(t, "the new leader tries", func() bool { return len(c.nodes[1].shares.LetterFailures()) == 1 })
	c.want(c.progress(), "{0 [{0 3 false 1 1}]}")
	c.set(func(*fakeCluster) { c.refuse = nil })
	c.awaitProgress("{3 []}")
	c.want(c.letters(box), "0#1:1, 1#1:0 compaction has removed the record, 2#1:0 compaction has removed the record")
}

func TestDeadLetters_AreGivenUpWhenTheGroupNoLongerNamesATopic(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.configure(share.SettingLetterTopic, "dlq.absent")
	c.write(0, 2, 1, nil)
	w := c.worker("a")
	c.want(w.fetch(), "0:0-1#1")
	c.want(w.ack(0, 1, share.Reject), "")
	c.configure(share.SettingLetterTopic, "")
	c.awaitProgress("{2 []}")
	c.want(fmt.Sprint(c.nodes[0].shares.GivenUp()), "2")
}

func TestDeadLetters_AreGivenUpByANewLeaderWithoutMembers(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.configure(share.SettingLetterTopic, "dlq.absent")
	c.write(0, 1, 1, nil)
	w := c.worker("a")
	c.want(w.fetch(), "0:0-0#1")
	c.want(w.ack(0, 0, share.Reject), "")
	c.grant(c.ranges[0], "n2", false)
	c.configure(share.SettingLetterTopic, "")
	c.grant(c.ranges[0], "n2", true)
	c.awaitProgress("{1 []}")
}

func TestDeadLetters_HaveTheNameThatAnUndeleteBringsBack(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	box := c.letterBox()
	c.setTopic(box, queues.EnableLetters, "false")
	c.write(0, 1, 1, nil)
	w := c.worker("a")
	c.want(w.fetch(), "0:0-0#1")
	c.want(w.ack(0, 0, share.Reject), "")
	c.mustApply(&fsm.DeleteTopic{ID: c.ranges[0].Topic, Keep: true})
	c.grant(c.ranges[0], "n1", true) // for its last backup
	c.setTopic(box, queues.EnableLetters, "true")
	eventually(t, "the letter is written", func() bool { return c.letters(box) != "" })
	l := c.firstLetter(box)
	c.want(l.Topic+" "+l.TopicID, "jobs "+c.ranges[0].Topic.String())
}

func (c *queueCluster) firstLetter(box vtop.Range) (l queues.Letter) {
	c.set(func(*fakeCluster) {
		_ = c.log(box).batches[0].Records(1<<30, func(r batch.Record) error {
			l, _ = queues.ParseLetter(r.Headers)
			return nil
		})
	})
	return l
}

func TestDeadLetters_NamingATopicChecksItAndNeedsWrite(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.topic("dlq.closed", 1)
	compacted := c.topic("dlq.compacted", 1)[0]
	c.setTopic(compacted, queues.EnableLetters, "true")
	c.setTopic(compacted, "cleanup.policy", "compact")
	c.letterBox()
	name := func(topic string) string {
		return codeText(dial(t, c.nodes[0]).ask(t, &kmsg.IncrementalAlterConfigsRequest{Version: 1,
			Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
				ResourceName: "q", Configs: []configOp{{Name: share.SettingLetterTopic, Value: &topic}}}},
		}).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
	}
	for _, topic := range []string{"jobs", "dlq.absent", "dlq.closed", "dlq.compacted"} {
		c.want(name(topic), "INVALID_CONFIG")
	}
	c.enforce(allow(t, "AlterConfigs", "Group", "q"))
	c.want(name("dlq.jobs"), "TOPIC_AUTHORIZATION_FAILED")
	c.want(name(" dlq.jobs "), "TOPIC_AUTHORIZATION_FAILED")
	c.want(name(""), "")
	c.enforce(allow(t, "AlterConfigs", "Group", "q"), allow(t, "Write", "Topic", "dlq.jobs"))
	c.want(name("dlq.jobs"), "")
}

func TestShareOffsets_AreResetOnlyWithoutMembers(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.write(0, 5, 1, nil)
	w, admin := c.worker("a"), dial(t, c.coordinator("q"))
	c.want(w.fetch(), "0:0-4#1")
	c.want(w.ack(2, 2, share.Accept), "")
	alter := func(offset int64) string {
		resp := admin.ask(t, &kmsg.AlterShareGroupOffsetsRequest{GroupID: "q",
			Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "jobs",
				Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}}}},
		}).(*kmsg.AlterShareGroupOffsetsResponse)
		if resp.ErrorCode != 0 {
			return codeText(resp.ErrorCode)
		}
		return codeText(resp.Topics[0].Partitions[0].ErrorCode)
	}
	c.want(alter(0), "NON_EMPTY_GROUP")
	leave := shareHeartbeat("first")
	leave.MemberEpoch = -1
	admin.ask(t, leave)
	c.want(alter(6), "OFFSET_OUT_OF_RANGE")
	c.want(alter(-2), "INVALID_REQUEST")
	c.want(alter(0), "")
	c.want(w.ack(0, 0, share.Accept), "INVALID_RECORD_STATE") // the reset has ended its locks
	c.want(w.fetch(), "0:0-4#1")

	c.want(alter(int64(fsm.NoShareStart)), "")
	if c.nodes[0].State().Shares().Has("q") {
		t.Error("the group still has progress")
	}
}
