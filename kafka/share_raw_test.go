package kafka

import (
	"fmt"
	"math"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/internal/service/queues"
)

// queueCluster has the topic "jobs", whose ranges n1 leads, and the share group "q", which begins at their start.
type queueCluster struct {
	*fakeCluster
	t      *testing.T
	ranges []vtop.Range
}

func newQueueCluster(t *testing.T, ranges int32, edit func(*Config)) *queueCluster {
	c := &queueCluster{fakeCluster: newFakeCluster(t, 2, edit), t: t}
	c.mustApply(&fsm.SetFeatureLevel{Level: fsm.LevelMax})
	c.ranges = c.topic("jobs", ranges)
	for _, r := range c.ranges {
		c.grant(r, "n1", true)
	}
	c.configure("share.auto.offset.reset", "earliest")
	joined := dial(t, c.coordinator("q")).ask(t, shareHeartbeat("first")).(*kmsg.ShareGroupHeartbeatResponse)
	if joined.ErrorCode != 0 || len(joined.Assignment.TopicPartitions[0].Partitions) != int(ranges) {
		t.Fatalf("the first member got %+v", joined)
	}
	return c
}

func shareHeartbeat(member string) *kmsg.ShareGroupHeartbeatRequest {
	return &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "q", MemberID: member,
		SubscribedTopicNames: []string{"jobs"}}
}

func (c *queueCluster) configure(name, value string) {
	c.mustApply(&fsm.AlterGroupConfig{Group: "q", Set: map[string]string{name: value}})
}

// write appends a batch with records of a size. edit may change it.
func (c *queueCluster) write(index int, records, size int, edit func(batch.Batch) batch.Batch) {
	var spec batch.Spec
	for range records {
		spec.Records = append(spec.Records, batch.Record{Value: make([]byte, size)})
	}
	b := batch.Build(spec)
	c.set(func(*fakeCluster) {
		l := c.log(c.ranges[index])
		if b.Stamp(l.end, 1); edit != nil {
			b = edit(b)
		}
		l.batches, l.end, l.high = append(l.batches, b), b.LastOffset()+1, b.LastOffset()+1
		c.wakeLocked(c.ranges[index])
	})
}

func (c *queueCluster) progress() string {
	p, _ := c.nodes[0].State().Shares().Get("q", c.ranges[0])
	return fmt.Sprint(p.Progress)
}

// worker is a share consumer with its own connection.
type worker struct {
	*rawConn
	c     *queueCluster
	id    string
	epoch int32
}

func (c *queueCluster) worker(id string) *worker {
	return &worker{rawConn: dial(c.t, c.nodes[0]), c: c, id: id}
}

func (w *worker) fetchRequest() *kmsg.ShareFetchRequest {
	req := &kmsg.ShareFetchRequest{Version: 2, GroupID: new("q"), MemberID: &w.id, ShareSessionEpoch: w.epoch,
		MaxBytes: 50 << 20, MaxRecords: 500, Topics: []kmsg.ShareFetchRequestTopic{{TopicID: w.c.ranges[0].Topic}}}
	for _, r := range w.c.ranges {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: r.Index})
	}
	w.epoch++
	return req
}

// await is fetch for a member that waits for records.
func (w *worker) await() string {
	return w.fetch(func(req *kmsg.ShareFetchRequest) { req.MinBytes, req.MaxWaitMillis = 1, 20_000 })
}

// fetch describes the locks as "range:first-last#delivery", and the errors by their names. It fails the test if a
// locked offset has no record in the response.
func (w *worker) fetch(edits ...func(*kmsg.ShareFetchRequest)) string {
	w.c.t.Helper()
	req := w.fetchRequest()
	for _, edit := range edits {
		edit(req)
	}
	resp := w.ask(w.c.t, req).(*kmsg.ShareFetchResponse)
	words := []string{codeText(resp.ErrorCode)}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			has := map[int64]bool{}
			for b := range batch.All(p.Records) {
				_ = b.Records(1<<30, func(r batch.Record) error { has[int64(r.Offset)] = !b.IsControl(); return nil })
			}
			for _, l := range p.AcquiredRecords {
				for o := l.FirstOffset; o <= l.LastOffset; o++ {
					if !has[o] {
						w.c.t.Fatalf("offset %d is locked, but the response has no such record", o)
					}
				}
				words = append(words, fmt.Sprintf("%d:%d-%d#%d", p.Partition, l.FirstOffset, l.LastOffset, l.DeliveryCount))
			}
			words = append(words, codeText(p.ErrorCode))
		}
	}
	return strings.Join(strings.Fields(strings.Join(words, " ")), " ")
}

func codeText(code int16) string {
	if code == 0 {
		return ""
	}
	return kerr.TypedErrorForCode(code).Message
}

func (w *worker) ackRequest(first, last int64, verdict int8) *kmsg.ShareAcknowledgeRequest {
	w.epoch++
	return &kmsg.ShareAcknowledgeRequest{Version: 2, GroupID: new("q"), MemberID: &w.id, ShareSessionEpoch: w.epoch - 1,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: w.c.ranges[0].Topic,
			Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
				AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
					{FirstOffset: first, LastOffset: last, AcknowledgeTypes: []int8{verdict}}}}}}}}
}

// ack acknowledges offsets of range 0, and returns the name of the error.
func (w *worker) ack(first, last int64, verdict int8) string {
	return ackError(w.ask(w.c.t, w.ackRequest(first, last, verdict)))
}

func ackError(resp kmsg.Response) string {
	r := resp.(*kmsg.ShareAcknowledgeResponse)
	if r.ErrorCode != 0 {
		return codeText(r.ErrorCode)
	}
	return codeText(r.Topics[0].Partitions[0].ErrorCode)
}

func (c *queueCluster) want(got, want string) {
	c.t.Helper()
	if got != want {
		c.t.Fatalf("got %q, want %q", got, want)
	}
}

func TestShareFetch_LocksOnlyWhatTheResponseHas(t *testing.T) {
	c := newQueueCluster(t, 2, func(cfg *Config) { cfg.FetchBytes = 2500 })
	for range 3 {
		c.write(0, 1, 1000, nil)
		c.write(1, 1, 3000, nil)
	}
	w := c.worker("a")
	c.want(w.fetch(), "0:0-1#1")
	c.want(w.fetch(), "1:0-0#1") // the ranges take turns, and the first batch may exceed the limit
	c.want(w.fetch(func(req *kmsg.ShareFetchRequest) { req.MaxBytes = 1 }), "0:2-2#1")
}

func TestShareFetch_FinishesOnlyOffsetsThatABatchShowsToBeEmpty(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.write(0, 2, 1, func(b batch.Batch) batch.Batch { b.SetLastOffset(math.MaxInt32 - 2); return b })
	c.write(0, 1, 1, func(b batch.Batch) batch.Batch { return batch.Empty(b.BaseOffset(), b.BaseOffset()+5000, 1) })
	c.write(0, 1, 1, func(b batch.Batch) batch.Batch {
		marker := batch.Marker{ProducerID: 1, Commit: true}.Batch(1)
		marker.Stamp(b.BaseOffset(), 1)
		return marker
	})
	const last = math.MaxInt32 + 5001
	c.write(0, 1, 1, nil)
	w := c.worker("a")

	c.set(func(*fakeCluster) { c.log(c.ranges[0]).high = 0 }) // as on a new leader, or during a compaction's switch
	c.want(w.fetch(), "")
	c.set(func(*fakeCluster) { c.log(c.ranges[0]).high, c.readErr = last+1, vtop.ErrStorage }) // as from the tier
	for range 6 {
		c.want(w.fetch(), "KAFKA_STORAGE_ERROR")
	}
	c.want(c.progress(), "{0 []}")

	c.set(func(*fakeCluster) { c.readErr = nil })
	c.want(w.fetch(), fmt.Sprintf("0:0-1#1 0:%d-%[1]d#1", last))
	c.want(w.ack(0, 1, share.Accept), "")
	c.want(c.progress(), fmt.Sprintf("{%d []}", last))
}

func TestShareAcknowledge_AGapReleasesItsRecord(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.write(0, 3, 1, nil)
	w := c.worker("a")
	c.want(w.fetch(), "0:0-2#1")
	c.want(w.ack(0, 2, share.Gap), "")
	c.want(w.fetch(), "0:0-2#2")
}

func TestShareSession_CountsADeliveryOnlyIfTheClientEndsIt(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.write(0, 1, 1, nil)
	for i := range 10 {
		w := c.worker(fmt.Sprint("evicted", i))
		c.want(w.await(), "0:0-0#1")
		server := c.nodes[0].server
		server.mu.Lock()
		for conn := range server.conns {
			conn.closeForMemory()
		}
		server.mu.Unlock()
	}
	for i := range 5 {
		w := c.worker(fmt.Sprint("crashes", i))
		c.want(w.await(), fmt.Sprint("0:0-0#", i+1))
		w.Close()
	}
	eventually(t, "the record is given up", func() bool { return c.progress() == "{1 []}" })
	if n := c.nodes[0].shares.GivenUp(); n != 1 {
		t.Errorf("%d records are counted as given up, want 1", n)
	}
}

func TestShareSession_AnUnsentResponseCountsNoDelivery(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.write(0, 1, 30<<20, nil) // more than the sockets hold
	stuck := c.worker("stuck")
	stuck.send(t, stuck.fetchRequest())
	mustSucceed(t, errOf(stuck.Read(make([]byte, 1))))
	stuck.Conn.(*net.TCPConn).Close()
	c.want(c.worker("next").await(), "0:0-0#1")
}

func TestShareFetch_AnExpiredLockWakesAnotherMember(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.configure("share.record.lock.duration.ms", "1000")
	c.write(0, 2, 1, nil)
	slow := c.worker("slow")
	c.want(slow.fetch(), "0:0-1#1")
	c.configure("share.record.lock.duration.ms", "600000")
	c.want(c.worker("next").await(), "0:0-1#2")
	c.want(slow.ack(0, 1, share.Accept), "INVALID_RECORD_STATE")
}

func TestShareAcknowledge_IsAnsweredAfterItIsStored(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.write(0, 2, 1, nil)
	w := c.worker("a")
	c.want(w.fetch(), "0:0-1#1")
	attempts := make(chan struct{}, 1000)
	c.set(func(*fakeCluster) {
		c.proposals = func(fsm.Command) error { attempts <- struct{}{}; return vtop.ErrTimeout }
	})
	req := w.ackRequest(0, 1, share.Release)
	w.send(t, req)
	<-attempts
	<-attempts
	c.want(c.worker("b").fetch(), "") // the records stay locked
	_ = w.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
	if _, err := w.Read(make([]byte, 1)); !isTimeout(err) {
		t.Fatalf("the acknowledgement was answered while its outcome was unknown: %v", err)
	}
	_ = w.SetReadDeadline(time.Now().Add(time.Minute))
	c.set(func(*fakeCluster) { c.proposals = nil })
	_, resp := w.receive(t, req)
	c.want(ackError(resp), "")
	c.want(c.progress(), "{0 [{0 2 false 1 0}]}")
}

func TestShareFetch_AfterAFailover(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.write(0, 4, 1, nil)
	old := c.worker("a")
	c.want(old.fetch(), "0:0-3#1")
	c.want(old.ack(1, 1, share.Accept), "")
	c.want(old.ack(2, 2, share.Release), "")

	c.set(func(*fakeCluster) { c.unconfirmed = vtop.ErrNotLeader }) // it has been replaced, and does not know
	c.want(old.fetch(), "NOT_LEADER_FOR_PARTITION")
	c.set(func(*fakeCluster) { c.unconfirmed = nil })

	c.grant(c.ranges[0], "n2", true)
	c.want(old.ack(0, 0, share.Accept), "NOT_LEADER_FOR_PARTITION")
	next := &worker{rawConn: dial(t, c.nodes[1]), c: c, id: "a"}
	c.want(next.fetch(), "0:0-0#1 0:2-2#2 0:3-3#1")
}

func TestShareFetch_StoresTheFirstStartBeforeItAnswers(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.configure("share.auto.offset.reset", "latest")
	c.write(0, 3, 1, nil)
	c.set(func(*fakeCluster) { c.proposals = func(fsm.Command) error { return vtop.ErrTimeout } })
	w := c.worker("a")
	c.want(w.fetch(), "NOT_LEADER_FOR_PARTITION")
	c.set(func(*fakeCluster) { c.proposals = nil })
	c.want(w.fetch(), "")
	c.write(0, 2, 1, nil)
	c.grant(c.ranges[0], "n2", true)
	c.want((&worker{rawConn: dial(t, c.nodes[1]), c: c, id: "a"}).fetch(), "0:3-4#1")
}

func TestShareFetch_KeepsToTheWindowOfLocks(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.configure("share.partition.max.record.locks", "100")
	c.write(0, 300, 1, nil)
	a, b := c.worker("a"), c.worker("b")
	c.want(a.fetch(func(req *kmsg.ShareFetchRequest) { req.MaxRecords, req.ShareAcquireMode = 10, 1 }), "0:0-9#1")
	c.want(b.fetch(func(req *kmsg.ShareFetchRequest) { req.MaxRecords = 10 }), "0:10-99#1")
	c.want(a.fetch(), "")
	c.want(b.ack(10, 99, share.Accept), "")
	c.want(b.fetch(), "0:100-189#1")
}

// The member cannot acknowledge while its fetch waits.
func TestShareFetch_DoesNotWaitWhileItsMemberFillsTheWindow(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.configure("share.partition.max.record.locks", "100")
	c.write(0, 150, 1, nil)
	w := c.worker("a")
	c.want(w.fetch(), "0:0-99#1")
	c.want(w.fetch(func(req *kmsg.ShareFetchRequest) { req.MinBytes, req.MaxWaitMillis = 1, math.MaxInt32 }), "")
}

func TestShareSession_Limits(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	w := c.worker("")
	c.want(w.fetch(), "INVALID_REQUEST")
	w.id, w.epoch = "wide", 0
	c.want(w.fetch(func(req *kmsg.ShareFetchRequest) {
		for i := range int32(queues.MaxSessionRanges) {
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: i + 1})
		}
	}), "SHARE_SESSION_LIMIT_REACHED")
	for i := range queues.MaxSessions {
		w.id, w.epoch = fmt.Sprint(i), 0
		c.want(w.fetch(), "")
	}
	c.want(c.worker("one more").fetch(), "SHARE_SESSION_LIMIT_REACHED")
	w.Close()
	eventually(t, "the sessions end with their connection", func() bool { return c.nodes[0].shares.Sessions() == 0 })
}

func TestShareFetch_NeedsReadOnTheGroupAndTheTopic(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.write(0, 2, 1, nil)
	w := c.worker("a")
	c.want(w.fetch(func(req *kmsg.ShareFetchRequest) { req.MaxRecords, req.ShareAcquireMode = 1, 1 }), "0:0-0#1")
	c.enforce(allow(t, "Read", "Topic", "other"))
	c.want(w.ack(0, 0, share.Accept), "GROUP_AUTHORIZATION_FAILED")
	w.epoch--
	c.enforce(allow(t, "Read", "Group", "q"))
	c.want(w.ack(0, 0, share.Accept), "TOPIC_AUTHORIZATION_FAILED")
	c.want(w.fetch(), "TOPIC_AUTHORIZATION_FAILED")
	c.want(c.progress(), "{0 []}")
	c.enforce(allow(t, "Read", "Group", "q"), allow(t, "Read", "Topic", "jobs"))
	c.want(w.fetch(), "0:1-1#1")
}

func TestShareGroups_AreRefusedBelowTheirLevel(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	resp := dial(t, c.nodes[0]).ask(t, shareHeartbeat("a")).(*kmsg.ShareGroupHeartbeatResponse)
	if resp.ErrorCode != kerr.UnsupportedVersion.Code || !strings.Contains(*resp.ErrorMessage, "upgrade finalize") {
		t.Errorf("got %+v", resp)
	}
}

func TestShareFetch_WaitsForTheMoveOfItsGroup(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	id := randomUUID()
	c.mustApply(&fsm.StartImport{Import: fsm.Import{Name: "old", Cluster: "kafka", Brokers: []string{"k:9092"},
		Topics: ".*"}})
	c.mustApply(&fsm.ImportTopic{ID: id, Source: fsm.TopicSource{Import: "old", Cluster: "kafka", Name: "copy"},
		Ranges: [][]vtop.NodeName{{"n1"}}})
	c.ranges = []vtop.Range{{Topic: id}}
	c.grant(c.ranges[0], "n1", true)
	c.write(0, 5, 1, nil)
	w := c.worker("a")
	c.want(w.fetch(), "")
	c.mustApply(&fsm.MoveGroups{Import: "old", Through: c.nodes[0].State().Index(), Groups: []fsm.SourceOffsets{
		{Group: "q", Offsets: []fsm.GroupOffset{{Range: c.ranges[0], Offset: 2, Share: true}}}}})
	c.want(w.fetch(), "0:2-4#1")
}

func TestShareFetch_RangesTakeTurnsBetweenAcknowledgements(t *testing.T) {
	c := newQueueCluster(t, 2, nil)
	for range 2 {
		c.write(0, 500, 1, nil)
		c.write(1, 500, 1, nil)
	}
	w := c.worker("a")
	c.want(w.fetch(), "0:0-499#1")
	c.want(w.ack(0, 499, share.Accept), "")
	c.want(w.fetch(), "1:0-499#1")
}

// franz-go gives up a request after 5.5 s, and with it the session and its acknowledgements.
func TestShareFetch_AQuotaDoesNotHoldUpAcknowledgements(t *testing.T) {
	c := newQueueCluster(t, 1, func(cfg *Config) { cfg.FetchQuota = 1000 })
	c.write(0, 1, 1<<20, nil)
	c.write(0, 1, 1, nil)
	w := c.worker("a")
	if resp := w.ask(t, w.fetchRequest()).(*kmsg.ShareFetchResponse); resp.ThrottleMillis != 1000 {
		t.Errorf("the throttle time is %d ms, want 1000", resp.ThrottleMillis)
	}
	c.want(w.ack(0, 0, share.Accept), "")
	c.want(w.fetch(), "") // the debt remains
}

func TestShareSession_AConnectionWithLocksIsNotIdle(t *testing.T) {
	c := newQueueCluster(t, 1, func(cfg *Config) { cfg.IdleTimeout = 500 * time.Millisecond })
	c.write(0, 1, 1, nil)
	w := c.worker("a")
	c.want(w.fetch(), "0:0-0#1")
	for range 2 {
		dial(t, c.nodes[0]).closed(t)
	}
	c.want(w.ack(0, 0, share.Accept), "")
	w.closed(t)
}

func TestDescribeShareGroupOffsets_ListsTheStartOffsets(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.write(0, 5, 1, nil)
	w := c.worker("a")
	c.want(w.fetch(), "0:0-4#1")
	c.want(w.ack(0, 0, share.Accept)+w.ack(2, 2, share.Accept), "")
	r, _ := c.nodes[0].State().Range(c.ranges[0])
	c.mustApply(&fsm.ReportFloors{Items: []fsm.FloorReport{{Range: r.ID, Epoch: r.Lease.Epoch, Config: r.ConfigVersion,
		Floor: 5, QuorumPosition: 5, LogEnd: 5}}})
	describe := func(topics ...kmsg.DescribeShareGroupOffsetsRequestGroupTopic) (text string) {
		resp := dial(t, c.coordinator("q")).ask(t, &kmsg.DescribeShareGroupOffsetsRequest{Version: 1,
			Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "q", Topics: topics}}})
		for _, topic := range resp.(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics {
			for _, p := range topic.Partitions {
				text += fmt.Sprintf("%s/%d at %d, lag %d;", topic.Topic, p.Partition, p.StartOffset, p.Lag)
			}
		}
		return text
	}
	c.want(describe(), "jobs/0 at 1, lag 3;")
	c.want(describe(kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: "jobs", Partitions: []int32{0, 1}}),
		"jobs/0 at 1, lag 3;jobs/1 at -1, lag -1;")
	c.enforce(allow(t, "Describe", "Group", "q"))
	c.want(describe(), "")
}
