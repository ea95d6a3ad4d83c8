//go:build cluster

package kafkadiff

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	lockTime = "share.record.lock.duration.ms"
	// longLock is in milliseconds. No script takes that long.
	longLock = "1800000"
)

// beginShares sets the group's settings, and lets it take its first records.
type beginShares struct {
	Reset      string
	Committed  bool
	Deliveries int
	NoRenewal  bool
}

func (a beginShares) run(s *side) answer {
	s.shares, s.returning, s.suspects = a, deliveries{}, deliveries{}
	s.setGroup(setting{"share.auto.offset.reset", a.Reset}, setting{lockTime, longLock},
		setting{"share.isolation.level", map[bool]string{true: "read_committed", false: "read_uncommitted"}[a.Committed]},
		setting{"share.delivery.count.limit", fmt.Sprint(a.Deliveries)}, setting{"share.session.timeout.ms", longLock},
		setting{"share.renew.acknowledge.enable", fmt.Sprint(!a.NoRenewal)})
	join := s.shareHeartbeat("first", 0)
	s.await("wait for the assignment", func() error {
		resp, err := query[*kmsg.ShareGroupHeartbeatResponse](s, 1, join)
		if err != nil || resp.ErrorCode != 0 {
			return cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
		}
		if join.MemberEpoch = resp.MemberEpoch; resp.Assignment == nil || len(resp.Assignment.TopicPartitions) == 0 ||
			len(resp.Assignment.TopicPartitions[0].Partitions) < len(s.ranges) {
			return errors.New("the member does not have all ranges")
		}
		return nil
	})
	s.keepSession()
	for i := range s.ranges {
		if a.Reset == "latest" {
			s.worker(0).awaitStart(int32(i))
		}
	}
	return s.worker(0).takeAll()
}

// keepSession opens a session that takes no records. When a group's last session ends, Kafka unloads the group, and
// may load it again before the released records are stored.
func (s *side) keepSession() {
	w := s.newWorker(admin)
	s.await("open a session", func() error {
		req := w.fetchRequest(0)
		req.MaxRecords, req.MinBytes, req.Topics = 0, 0, nil
		return kerr.ErrorForCode(w.ask(req).(*kmsg.ShareFetchResponse).ErrorCode)
	})
}

func (s *side) shareHeartbeat(member string, epoch int32) *kmsg.ShareGroupHeartbeatRequest {
	return &kmsg.ShareGroupHeartbeatRequest{GroupID: s.name(theGroup), MemberID: member, MemberEpoch: epoch,
		SubscribedTopicNames: []string{s.name(theTopic)}}
}

func (s *side) setGroup(settings ...setting) {
	req := alterRequest(s.name(theGroup))
	req.Resources[0].ResourceType = kmsg.ConfigResourceTypeGroupConfig
	for _, one := range settings {
		req.Resources[0].Configs = append(req.Resources[0].Configs, one.operation(kmsg.IncrementalAlterConfigOpSet))
	}
	resp, err := query[*kmsg.IncrementalAlterConfigsResponse](s, 1, req)
	if s.fail(err); err == nil {
		s.fail(errors.Join(kerr.ErrorForCode(resp.Resources[0].ErrorCode), s.server.settle()))
	}
}

// awaitStart waits until the group has begun above offset 0. An acknowledgement of that offset then succeeds.
func (w *worker) awaitStart(index int32) {
	w.side.await("wait for the first start", func() error {
		got := map[place]string{}
		_, code := w.fetch(index, 0, got)
		if len(got) > 0 {
			w.side.fail(fmt.Errorf("the group has got earlier records: %v", got))
		}
		return kerr.ErrorForCode(cmp.Or(code, cmp.Or(w.acknowledge(w.request([]place{{index, 0}}, []int8{accept})))))
	})
}

// resumeShares starts new workers, and lets one take all records.
type resumeShares struct{}

func (resumeShares) run(s *side) answer {
	s.workers = [workersPerScript]*worker{}
	s.keepSession()
	return s.worker(0).takeAll()
}

// take fetches Limit records of a range with the strict limit, or without one all that are available in all ranges.
type take struct {
	Worker, Limit int
	Range         int32
}

func (a take) run(s *side) answer {
	w := s.worker(a.Worker)
	if a.Limit == 0 || s.hasDue(a.Range, (s.shares.Deliveries+1)/2) { // only Kafka keeps suspects in the order of offsets
		return w.takeAll()
	}
	return w.collect(func(got map[place]string) int16 { return w.take(a.Range, a.Limit, got) })
}

// acknowledge gives Count of a worker's records the Verdicts in turn, after it has left out Skip.
type acknowledge struct {
	Worker, Skip, Count int
	Verdicts            []int8
	InFetch             bool
	Flaw                string
}

var ackFlaws = []string{"foreign", "also foreign", "overlapping", "one offset twice", "reversed", "again",
	"far above the end", "up to the highest offset", "a verdict too many", "no verdict", "unknown verdict",
	"renewal without notice", "old session epoch", "session epoch 0", "unknown member", "long member id", "unknown topic",
	"absent range"}

func (a acknowledge) run(s *side) answer {
	w := s.worker(a.Worker)
	owner := w
	if a.Flaw == "foreign" {
		owner = s.worker((a.Worker + 1) % workersPerScript)
	}
	places := owner.held.places()
	if len(places) <= a.Skip || w.epoch == 0 {
		return answer{}
	}
	index := places[a.Skip].index
	places = slices.DeleteFunc(places[a.Skip:], func(at place) bool { return at.index != index })
	places = places[:min(len(places), a.Count)]
	req := w.request(places, a.Verdicts)
	req.inFetch = a.InFetch
	flawed := a.spoil(w, &req)
	code, rangeCode := w.acknowledge(req)
	for i, at := range places {
		if verdict := a.Verdicts[i%len(a.Verdicts)]; code == 0 && rangeCode == 0 && !flawed && verdict != renew {
			if verdict == release {
				w.noteFailed(at)
			} else {
				w.finished = &at
			}
			delete(w.held, at)
		}
	}
	return answer{"ErrorCode": codeName(code), "Range.ErrorCode": codeName(rangeCode)}
}

// spoil reports whether it has changed the request.
func (a acknowledge) spoil(w *worker, req *ackRequest) bool {
	first, last := req.batches[0], &req.batches[len(req.batches)-1]
	switch a.Flaw {
	case "":
		return false
	case "also foreign":
		other := w.side.worker((a.Worker + 1) % workersPerScript).heldIn(req.index)
		if len(other) == 0 || other[len(other)-1].offset < last.last {
			return false
		}
		req.batches = append(req.batches, ackBatch{other[len(other)-1].offset, other[len(other)-1].offset, []int8{accept}})
	case "overlapping":
		req.batches = append(req.batches, ackBatch{first.first - 1, last.last, []int8{accept}})
	case "one offset twice":
		if req.renews {
			return false
		}
		req.batches = append(req.batches, ackBatch{last.last, last.last, []int8{accept}})
	case "reversed":
		last.first = last.last + 1
	case "again":
		if w.finished == nil {
			return false
		}
		req.index, req.batches = w.finished.index, []ackBatch{{w.finished.offset, w.finished.offset, []int8{accept}}}
	case "far above the end":
		req.batches = append(req.batches, ackBatch{last.last + 1000, last.last + 1001, []int8{accept}})
	case "up to the highest offset":
		last.last, last.verdicts = math.MaxInt64, []int8{accept}
	case "a verdict too many":
		last.verdicts = slices.Repeat([]int8{accept}, int(last.last-last.first)+2)
	case "no verdict":
		last.verdicts = []int8{}
	case "unknown verdict":
		last.verdicts = []int8{5}
	case "renewal without notice":
		last.verdicts, req.renews = []int8{renew}, false
	case "old session epoch":
		req.epoch += 2
	case "session epoch 0":
		req.epoch = 0
	case "unknown member":
		req.member = "stranger"
	case "long member id":
		req.member = fmt.Sprintf("%037d", 0)
	case "unknown topic":
		req.topic, req.inFetch = [16]byte{1, 2, 3}, false
	case "absent range":
		req.index, req.inFetch = 7, false
	}
	return true
}

// abandon makes a worker give up its records without a verdict. The first worker then takes all that are available.
type abandon struct {
	Worker int
	How    string
}

func (a abandon) run(s *side) answer {
	w, out := s.worker(a.Worker), answer{}
	if w.epoch == 0 || a.How == "time out" && s.shares.NoRenewal {
		return out
	}
	all := w.fetchRequest(0) // Kafka releases only the records of the ranges that the session has
	all.MaxRecords, all.MinBytes, all.ForgottenTopicsData = 0, 0, nil
	for i := range s.ranges[1:] {
		all.Topics[0].Partitions = append(all.Topics[0].Partitions,
			kmsg.ShareFetchRequestTopicPartition{Partition: int32(i + 1)})
	}
	w.ask(all)
	w.epoch++
	switch a.How {
	case "close":
		out["Close.ErrorCode"] = codeName(w.ask(&kmsg.ShareAcknowledgeRequest{GroupID: new(s.name(theGroup)), MemberID: &w.id,
			ShareSessionEpoch: -1}).(*kmsg.ShareAcknowledgeResponse).ErrorCode)
	case "close in a fetch":
		out["Close.ErrorCode"] = codeName(w.ask(&kmsg.ShareFetchRequest{GroupID: new(s.name(theGroup)), MemberID: &w.id,
			ShareSessionEpoch: -1}).(*kmsg.ShareFetchResponse).ErrorCode)
	case "time out": // a renewal gets the new time
		s.step.version = 2
		s.setGroup(setting{lockTime, "1000"})
		s.fail(w.acknowledgeAll(renew))
		s.setGroup(setting{lockTime, longLock})
	}
	maps.Copy(s.returning, w.held)
	w.noteFailed(w.held.places()...)
	if a.How == "time out" {
		clear(w.held)
	} else {
		s.fail(w.conn.Conn.Close())
		s.workers[a.Worker] = nil
	}
	out.with(s.worker(0).takeAll())
	return out
}

// releaseAll precedes a restart, at which Kafka may or may not count the deliveries of locked records.
type releaseAll struct{}

func (releaseAll) run(s *side) answer {
	for _, w := range s.workers {
		if w != nil {
			s.fail(w.acknowledgeAll(release))
			w.noteFailed(w.held.places()...)
			clear(w.held)
		}
	}
	return answer{}
}

// strayMember sends one request about the group that should be refused.
type strayMember struct{ Does string }

var strayMembers = []string{"joins without topics", "joins without an id", "has a wrong epoch", "has epoch -2",
	"is unknown", "leaves unknown", "joins a consumer group", "joins as a consumer", "joins as a classic consumer",
	"commits an offset", "deletes the group", "is the guest"}

func (a strayMember) run(s *side) answer {
	beat, group := s.shareHeartbeat("stray", 0), s.name(theGroup)
	switch a.Does {
	case "joins without topics":
		beat.SubscribedTopicNames = []string{}
	case "joins without an id":
		beat.MemberID = ""
	case "has a wrong epoch":
		beat.MemberID, beat.MemberEpoch = "first", 1000
	case "has epoch -2":
		beat.MemberEpoch = -2
	case "is unknown":
		beat.MemberID, beat.MemberEpoch = "unknown", 1
	case "leaves unknown":
		beat.MemberID, beat.MemberEpoch = "unknown", -1
	case "is the guest":
		s.step.asGuest = true
	case "joins a consumer group":
		beat.GroupID = s.name("consumers")
		s.step.version = 8
		s.send(s.outsideCommit(beat.GroupID))
		s.step.version = 1
	case "joins as a consumer":
		return codeOf(s.ask(&kmsg.ConsumerGroupHeartbeatRequest{Group: group, MemberID: "stray", RebalanceTimeoutMillis: 1000,
			SubscribedTopicNames: beat.SubscribedTopicNames, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}))
	case "joins as a classic consumer":
		s.step.version = 5
		return codeOf(s.ask(&kmsg.JoinGroupRequest{Group: group, SessionTimeoutMillis: 10_000, ProtocolType: "consumer",
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range",
				Metadata: new(kmsg.ConsumerMemberMetadata).AppendTo(nil)}}}))
	case "commits an offset":
		s.step.version = 9
		return s.ask(s.outsideCommit(group))
	case "deletes the group":
		return s.ask(&kmsg.DeleteGroupsRequest{Groups: []string{group}})
	}
	return codeOf(s.ask(beat))
}

func (s *side) outsideCommit(group string) *kmsg.OffsetCommitRequest {
	return &kmsg.OffsetCommitRequest{Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: s.name(theTopic), Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}}}}
}

func codeOf(a answer) answer { return answer{"ErrorCode": a.get("ErrorCode")} }
