//go:build cluster

package kafkadiff

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
)

const workersPerScript = 3

// The verdicts of an acknowledgement.
const gap, accept, release, reject, renew int8 = 0, 1, 2, 3, 4

// place is the range and the offset of a record.
type place struct {
	index  int32
	offset int64
}

// deliveries has the delivery counts of records.
type deliveries map[place]int16

func (d deliveries) places() []place {
	return slices.SortedFunc(maps.Keys(d), func(a, b place) int {
		return cmp.Or(cmp.Compare(a.index, b.index), cmp.Compare(a.offset, b.offset))
	})
}

// worker is a share consumer, with its own connection. The servers may split the same records into other responses, and
// Kafka locks offsets without a record. So a worker reports what a client gives to its application.
type worker struct {
	side  *side
	id    string
	conn  *harness.Raw
	epoch int32
	held  deliveries
	// finished is the last record that it has accepted or rejected.
	finished *place
}

func (s *side) worker(number int) *worker {
	if s.workers[number] == nil {
		user := admin
		if number == workersPerScript-1 {
			user = guest
		}
		s.workers[number] = s.newWorker(user)
	}
	return s.workers[number]
}

func (s *side) newWorker(user string) *worker {
	s.workerCount++
	conn, err := s.server.dial(user)
	s.fail(err)
	return &worker{side: s, id: fmt.Sprint("worker-", s.workerCount), conn: conn, held: deliveries{}}
}

// ask returns an empty response after a failure.
func (w *worker) ask(req kmsg.Request) kmsg.Response {
	if req.GetVersion() == 0 {
		req.SetVersion(max(w.side.step.version, 1))
	}
	if w.side.err != nil {
		return req.ResponseKind()
	}
	resp, err := w.conn.Ask(req, patience)
	if w.side.fail(err); err != nil {
		return req.ResponseKind()
	}
	return resp
}

// fetchRequest names one range, and forgets the other one.
func (w *worker) fetchRequest(index int32) *kmsg.ShareFetchRequest {
	s := w.side
	req := &kmsg.ShareFetchRequest{GroupID: new(s.name(theGroup)), MemberID: &w.id, ShareSessionEpoch: w.epoch,
		MaxWaitMillis: 50, MinBytes: 1, MaxBytes: noLimit, MaxRecords: 500, BatchSize: 500,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: s.topicID,
			Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: index}}}}}
	if w.epoch > 0 {
		req.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{{TopicID: s.topicID,
			Partitions: []int32{1 - index}}}
	}
	return req
}

// fetch asks for records of a range: with a limit above 0, for at most that many. It adds them to got, and returns the
// number of locked offsets and the error.
func (w *worker) fetch(index int32, limit int, got map[place]string) (locked int, code int16) {
	req := w.fetchRequest(index)
	if limit > 0 {
		req.Version, req.ShareAcquireMode, req.MaxRecords, req.BatchSize = 2, 1, int32(limit), int32(limit)
	}
	resp := w.ask(req).(*kmsg.ShareFetchResponse)
	if resp.ErrorCode != 0 {
		return 0, resp.ErrorCode
	}
	w.epoch++
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			locked, code = locked+w.receive(p, got), cmp.Or(code, p.ErrorCode)
		}
	}
	return locked, code
}

// receive notes the locked records, and acknowledges the other locked offsets as gaps. It ends last deliveries.
func (w *worker) receive(p kmsg.ShareFetchResponseTopicPartition, got map[place]string) (locked int) {
	records, err := decode(completeBatches(p.Records), 0)
	w.side.fail(err)
	var gaps []ackBatch
	var last []place
	for _, span := range p.AcquiredRecords {
		for offset := span.FirstOffset; offset <= span.LastOffset; offset++ {
			at := place{p.Partition, offset}
			i := slices.IndexFunc(records, func(r *kgo.Record) bool { return r.Offset == offset && !isMarker(r) })
			if locked++; i < 0 {
				gaps = append(gaps, ackBatch{offset, offset, []int8{gap}})
				continue
			}
			delete(w.side.returning, at)
			delete(w.side.suspects, at)
			if int(span.DeliveryCount) < w.side.shares.Deliveries {
				w.held[at] = span.DeliveryCount
			} else {
				last = append(last, at)
			}
			got[at] += fmt.Sprintf("%d/%d key=%s value=%s delivery=%d\n", at.index, offset, digest(records[i].Key),
				digest(records[i].Value), span.DeliveryCount)
		}
	}
	if len(gaps) > 0 && w.side.server.name == "vtop" {
		w.side.fail(fmt.Errorf("vtop has locked offsets without a record: %v", gaps))
	} else if len(gaps) > 0 {
		w.side.fail(kerr.ErrorForCode(cmp.Or(w.acknowledge(ackRequest{topic: w.side.topicID, index: p.Partition,
			batches: gaps, epoch: w.epoch, member: w.id}))))
	}
	for _, at := range last { // vtop gives a member nothing else before that
		verdict := []int8{release, accept, reject}[at.offset%3]
		w.side.fail(kerr.ErrorForCode(cmp.Or(w.acknowledge(w.request([]place{at}, []int8{verdict})))))
	}
	return locked
}

// take fetches a range until it has limit records, or with 0 until none is left.
func (w *worker) take(index int32, limit int, got map[place]string) (code int16) {
	for empty := 0; empty < 2 && code == 0 && (limit == 0 || len(got) < limit); {
		var locked int
		locked, code = w.fetch(index, max(limit-len(got), 0), got)
		if locked == 0 && code == 0 && w.side.server.name == "vtop" && len(w.held) > 0 &&
			w.side.hasDue(index, w.side.shares.Deliveries-1) {
			locked, code = w.side.takeLast(index, got)
		}
		if locked == 0 {
			empty++
		}
	}
	return code
}

// noteFailed says that the deliveries of some held records have failed.
func (w *worker) noteFailed(places ...place) {
	for _, at := range places {
		if 2*int(w.held[at]) >= w.side.shares.Deliveries {
			w.side.suspects[at] = w.held[at]
		}
	}
}

// hasDue reports whether a suspect of a range waits for a delivery after at least so many failures.
func (s *side) hasDue(index int32, failures int) bool {
	return slices.ContainsFunc(s.suspects.places(),
		func(at place) bool { return at.index == index && int(s.suspects[at]) >= failures })
}

// takeLast is fetch by a new worker, because vtop gives no last delivery to one that holds other records.
func (s *side) takeLast(index int32, got map[place]string) (locked int, code int16) {
	w := s.newWorker(admin)
	if s.err != nil {
		return 0, 0
	}
	locked, code = w.fetch(index, 0, got)
	if s.fail(w.conn.Conn.Close()); len(w.held) > 0 {
		s.fail(fmt.Errorf("vtop has delivered %v, although a last delivery was due", w.held))
	}
	return locked, code
}

// takesRecords reports whether an action runs on vtop first. An empty response of Kafka may only mean that it is still
// loading or releasing something. So its side asks until it has as many records as vtop's, and then twice more.
func takesRecords(a action) bool {
	switch a.(type) {
	case beginShares, resumeShares, take, abandon:
		return true
	}
	return false
}

// collect calls fetch until no record is missing, or for half a minute.
func (w *worker) collect(fetch func(got map[place]string) int16) answer {
	s, got := w.side, map[place]string{}
	for limit := harness.NewLimit(30 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		code := fetch(got)
		if code != 0 || s.err != nil || limit.Over() || len(got) >= s.expected && len(s.returning) == 0 {
			return taken(got, code)
		}
	}
}

// takeAll empties all ranges.
func (w *worker) takeAll() answer {
	return w.collect(func(got map[place]string) (code int16) {
		for i := range w.side.ranges {
			code = cmp.Or(code, w.take(int32(i), 0, got))
		}
		return code
	})
}

func taken(got map[place]string, code int16) answer {
	places := deliveries{}
	for at := range got {
		places[at] = 0
	}
	var lines strings.Builder
	for _, at := range places.places() {
		lines.WriteString(got[at])
	}
	return answer{"Records": lines.String(), "ErrorCode": codeName(code)}
}

type ackBatch struct {
	first, last int64
	verdicts    []int8
}

// ackRequest has the acknowledgements for one range.
type ackRequest struct {
	member          string
	epoch           int32
	topic           [16]byte
	index           int32
	batches         []ackBatch
	renews, inFetch bool
}

// acknowledge returns the error of the request, and that of the range.
func (w *worker) acknowledge(a ackRequest) (code, rangeCode int16) {
	group := new(w.side.name(theGroup))
	if a.inFetch { // a limit of 0 records fetches nothing
		p := kmsg.ShareFetchRequestTopicPartition{Partition: a.index}
		for _, b := range a.batches {
			p.AcknowledgementBatches = append(p.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
				FirstOffset: b.first, LastOffset: b.last, AcknowledgeTypes: b.verdicts})
		}
		resp := w.ask(&kmsg.ShareFetchRequest{GroupID: group, MemberID: &a.member, ShareSessionEpoch: a.epoch,
			IsRenewAck: a.renews, Topics: []kmsg.ShareFetchRequestTopic{{TopicID: a.topic,
				Partitions: []kmsg.ShareFetchRequestTopicPartition{p}}}}).(*kmsg.ShareFetchResponse)
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				rangeCode = cmp.Or(rangeCode, p.AcknowledgeErrorCode)
			}
		}
		code = resp.ErrorCode
	} else {
		p := kmsg.ShareAcknowledgeRequestTopicPartition{Partition: a.index}
		for _, b := range a.batches {
			p.AcknowledgementBatches = append(p.AcknowledgementBatches,
				kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{FirstOffset: b.first, LastOffset: b.last,
					AcknowledgeTypes: b.verdicts})
		}
		resp := w.ask(&kmsg.ShareAcknowledgeRequest{GroupID: group, MemberID: &a.member, ShareSessionEpoch: a.epoch,
			IsRenewAck: a.renews, Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: a.topic,
				Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{p}}}}).(*kmsg.ShareAcknowledgeResponse)
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				rangeCode = cmp.Or(rangeCode, p.ErrorCode)
			}
		}
		code = resp.ErrorCode
	}
	if code == 0 || code == kerr.UnknownServerError.Code {
		w.epoch++
	}
	return code, rangeCode
}

// request returns a valid request with a verdict for each place. They must be sorted, and of one range.
func (w *worker) request(places []place, verdicts []int8) ackRequest {
	a := ackRequest{member: w.id, epoch: w.epoch, topic: w.side.topicID, index: places[0].index}
	for i, at := range places {
		verdict, last := verdicts[i%len(verdicts)], len(a.batches)-1
		if a.renews = a.renews || verdict == renew; last < 0 || a.batches[last].last+1 != at.offset {
			a.batches = append(a.batches, ackBatch{at.offset, at.offset, []int8{verdict}})
		} else if b := &a.batches[last]; len(verdicts) == 1 {
			b.last++
		} else {
			b.last, b.verdicts = b.last+1, append(b.verdicts, verdict)
		}
	}
	return a
}

// acknowledgeAll gives one verdict to all that the worker holds.
func (w *worker) acknowledgeAll(verdict int8) (err error) {
	for i := range w.side.ranges {
		if places := w.heldIn(int32(i)); len(places) > 0 {
			err = errors.Join(err, kerr.ErrorForCode(cmp.Or(w.acknowledge(w.request(places, []int8{verdict})))))
		}
	}
	return err
}

func (w *worker) heldIn(index int32) []place {
	return slices.DeleteFunc(w.held.places(), func(at place) bool { return at.index != index })
}
