//go:build cluster

package kafkadiff

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
)

const (
	writersPerScript = 2
	// longTimeout is the transaction timeout in milliseconds. No script takes that long.
	longTimeout  = 900_000
	offsetsTopic = "__consumer_offsets"
)

// writer names a transactional producer, from 1. As says how its request deviates from what it was given.
type writer struct {
	Writer int
	As     string
}

func anyWriter(r *rand.Rand) writer {
	return writer{1 + r.IntN(writersPerScript),
		sometimes(r, 50, "old epoch", "old epoch", "old epoch", "next epoch", "other producer", "unknown id", "empty id")}
}

// identity is what the requests of a transactional producer carry.
type identity struct {
	id       string
	producer int64
	epoch    int16
}

func (s *side) transactionalID(number int) string { return s.name(fmt.Sprint("txn", number)) }

func (s *side) identity(w writer) identity {
	who := s.writers[w.Writer-1]
	if who.id == "" { // it has not started
		who = identity{id: s.transactionalID(w.Writer), producer: s.producers[0]}
	}
	switch w.As {
	case "old epoch":
		who.epoch = max(who.epoch-1, 0)
	case "next epoch":
		who.epoch++
	case "other producer":
		who.producer = s.producers[0]
	case "unknown id":
		who.id = s.name("unknown")
	case "empty id":
		who.id = ""
	}
	return who
}

// adopt lets a writer continue with the producer id and epoch of a response.
func (s *side) adopt(w writer, producer int64, epoch int16) {
	if producer < 0 {
		return
	}
	if s.writers[w.Writer-1] = (identity{s.transactionalID(w.Writer), producer, epoch}); !slices.Contains(s.producers,
		producer) {
		s.producers = append(s.producers, producer)
	}
}

func (w writer) usesEmptyID() bool { return w.As == "empty id" }

// awaitTransactions waits until the transactional ids of the script have a coordinator.
func (s *side) awaitTransactions() {
	s.await("wait for a block of producer ids", func() error { // Kafka loads it for the first request after a start
		resp, err := query[*kmsg.InitProducerIDResponse](s, 4, kmsg.NewPtrInitProducerIDRequest())
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	for _, id := range []string{s.transactionalID(1), s.transactionalID(2), s.name("unknown")} {
		s.await("wait for the transaction coordinator", func() error {
			_, err := query[kmsg.Response](s, 3, &kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKey: id})
			if err == nil {
				_, err = s.describe(id)
			}
			return err
		})
	}
}

// describe returns the state of an id, which is empty for an unknown one. It fails while Kafka ends a transaction.
func (s *side) describe(id string) (t kmsg.DescribeTransactionsResponseTransactionState, _ error) {
	resp, err := query[*kmsg.DescribeTransactionsResponse](s, 0,
		&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}})
	if err != nil || resp.TransactionStates[0].ErrorCode == kerr.TransactionalIDNotFound.Code {
		return t, err
	}
	if t = resp.TransactionStates[0]; strings.HasPrefix(t.State, "Prepare") {
		return t, errors.New("the state is " + t.State)
	}
	return t, kerr.ErrorForCode(t.ErrorCode)
}

// mayEnd calls request. If that has ended the writer's transaction, it waits for the markers, which both servers write
// after their response.
func (s *side) mayEnd(w writer, request func()) (ended bool) {
	id := s.transactionalID(w.Writer)
	before, err := s.describe(id)
	s.fail(err)
	ends := map[int32]int64{}
	for _, t := range before.Topics {
		for _, index := range t.Partitions {
			if t.Topic != offsetsTopic {
				ends[index] = s.end(index)
			}
		}
	}
	request()
	s.await("wait for the end of the transaction", func() error {
		after, err := s.describe(id)
		ended = before.State == "Ongoing" && after.State != "Ongoing"
		return err
	})
	for index, end := range ends {
		if ended {
			s.awaitMarker(index, end)
		}
	}
	s.hasAdded[w.Writer-1] = s.hasAdded[w.Writer-1] && !ended
	return ended
}

func (s *side) awaitMarker(index int32, offset int64) {
	s.state(index).read = nil
	s.await("wait for the marker", func() error {
		if s.end(index) <= offset {
			return fmt.Errorf("range %d still ends at %d", index, offset)
		}
		return nil
	})
	nextMillisecond()
}

// initProducer starts a transactional producer. With Again, it is the same client and names its id and epoch.
type initProducer struct {
	writer
	Again   bool
	Timeout string
}

var timeouts = map[string]int32{"": longTimeout, "zero": 0, "negative": -1, "two hours": 7_200_000}

func anyInitProducer(r *rand.Rand, _ int) action {
	i := initProducer{anyWriter(r), chance(r, 60), sometimes(r, 15, "zero", "negative", "two hours")}
	if i.As == "unknown id" { // it would create the id
		i.As = ""
	}
	return i
}

// run repeats a request that has aborted a transaction, as Kafka demands of its clients. Both servers then have raised
// the epoch equally often.
func (i initProducer) run(s *side) answer {
	who, req := s.identity(i.writer), kmsg.NewPtrInitProducerIDRequest()
	if req.TransactionalID, req.TransactionTimeoutMillis = &who.id, timeouts[i.Timeout]; i.Again {
		req.ProducerID, req.ProducerEpoch = who.producer, who.epoch
	}
	var resp kmsg.Response
	current := s.transactionState(i.writer)["CurrentEpoch"]
	first := answer{"Stale": fmt.Sprint(i.Again && s.step.version >= 3 && current != fmt.Sprint(who.epoch))}
	if s.mayEnd(i.writer, func() { resp = s.send(req) }) {
		first["First.ErrorCode"] = s.answer(resp)["ErrorCode"]
		resp = s.send(req)
	}
	if got, ok := resp.(*kmsg.InitProducerIDResponse); ok && got.ErrorCode == 0 {
		s.adopt(i.writer, got.ProducerID, got.ProducerEpoch)
	}
	return s.answer(resp).with(first).with(s.transactionState(i.writer))
}

// timeOut starts a producer whose timeout is a millisecond, opens a transaction, and waits until it is aborted.
type timeOut struct{ writer }

func (o timeOut) run(s *side) answer {
	id, req := s.transactionalID(o.Writer), kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &id, 1
	var resp *kmsg.InitProducerIDResponse
	var err error
	for range 2 { // the first may only abort a transaction
		s.mayEnd(o.writer, func() { resp, err = query[*kmsg.InitProducerIDResponse](s, 4, req) })
	}
	if s.fail(err); err != nil {
		return nil
	}
	s.fail(kerr.ErrorForCode(resp.ErrorCode))
	s.adopt(o.writer, resp.ProducerID, resp.ProducerEpoch)
	s.lastEnded[o.Writer-1] = s.identity(o.writer)
	end := s.end(0)
	_, err = query[kmsg.Response](s, 3, addRanges{writer: o.writer}.request(s))
	s.fail(err)
	s.awaitMarker(0, end)
	s.await("wait for the abort", func() error { _, err := s.describe(id); return err })
	return consume{}.run(s)
}

// addRanges adds a range to the transaction, and with Also range 0 of the topic too.
type addRanges struct {
	writer
	target
	Also bool
}

func anyAddRanges(r *rand.Rand, ranges int) action {
	t := anyTarget(r, ranges)
	t.Absent = chance(r, 25)
	return addRanges{anyWriter(r), t, t != target{} && chance(r, 50)}
}

func (a addRanges) request(s *side) *kmsg.AddPartitionsToTxnRequest {
	who := s.identity(a.writer)
	name, _ := s.topic(a.target)
	topics := []kmsg.AddPartitionsToTxnRequestTopic{{Topic: name, Partitions: []int32{a.Range}}}
	if a.Also && a.Absent {
		topics = append(topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: s.name(theTopic), Partitions: []int32{0}})
	} else if a.Also {
		topics[0].Partitions = append(topics[0].Partitions, 0)
	}
	return &kmsg.AddPartitionsToTxnRequest{TransactionalID: who.id, ProducerID: who.producer, ProducerEpoch: who.epoch,
		Topics: topics}
}

func (a addRanges) run(s *side) answer {
	s.step.version = min(s.step.version, 3) // the later ones are for brokers
	return s.add(a.writer, a.request(s))
}

func (s *side) add(w writer, req kmsg.Request) answer {
	a := s.ask(req)
	s.hasAdded[w.Writer-1] = s.hasAdded[w.Writer-1] || a.succeeded()
	return a
}

// addGroup adds the group to the transaction.
type addGroup struct{ writer }

func anyAddGroup(r *rand.Rand, _ int) action { return addGroup{anyWriter(r)} }

func (a addGroup) run(s *side) answer {
	who := s.identity(a.writer)
	return s.add(a.writer, &kmsg.AddOffsetsToTxnRequest{TransactionalID: who.id, ProducerID: who.producer,
		ProducerEpoch: who.epoch, Group: s.name(theGroup)})
}

// write sends one batch of a transaction.
type write struct {
	writer
	target
	Records []record
	Codec   string
	Acks    int16
	Mistake string
}

func anyWrite(r *rand.Rand, ranges int) action {
	w := validWrite(r, anyWriter(r), anyTarget(r, ranges))
	if w.As == "" {
		w.Mistake = sometimes(r, 70, "repeat", "repeat", "gap", "control batch", "not transactional", "no transactional id")
	}
	return w
}

func validWrite(r *rand.Rand, w writer, t target) write {
	out := write{writer: w, target: t, Codec: sometimes(r, 30, "gzip", "lz4"), Acks: oneOf[int16](r, -1, -1, -1, 1)}
	for range 1 + r.IntN(3) {
		out.Records = append(out.Records, record{Key: oneOf(r, "a", "b", "c"), Size: oneOf(r, 5, 60),
			Time: r.Int64N(20) * 500})
	}
	return out
}

const transactionalAttribute, controlAttribute = 0x10, 0x20

func (w write) run(s *side) answer {
	who, state := s.identity(w.writer), s.state(w.Range)
	from := &state.writers[w.Writer-1]
	d := newDraft(w.Records, w.Codec)
	d.ProducerID, d.ProducerEpoch, d.FirstSequence = who.producer, who.epoch, 0
	if who.epoch == from.epoch {
		d.FirstSequence = from.next
	}
	d.Attributes |= transactionalAttribute
	name, id := s.topic(w.target)
	req := produceRequest(name, id, w.Range, w.Acks, nil)
	req.TransactionID = &who.id
	switch w.Mistake {
	case "gap":
		d.FirstSequence += 2
	case "control batch":
		d.Attributes |= controlAttribute
	case "not transactional":
		d.Attributes, req.TransactionID = d.Attributes&^transactionalAttribute, nil
	case "no transactional id":
		req.TransactionID = nil
	}
	records := d.encode("")
	if w.Mistake == "repeat" && len(from.sent) > 0 {
		records = from.sent[len(from.sent)-1]
	}
	req.Topics[0].Partitions[0].Records = records
	before := s.end(w.Range)
	a := s.deliver(req, from)
	appended := s.end(w.Range) - before
	strayed := &state.strayed[w.Writer-1]
	a["AfterStray"], a["FirstOfEpoch"] = fmt.Sprint(*strayed), fmt.Sprint(len(from.sent) == 0 || from.epoch != who.epoch)
	a["HasAdded"] = fmt.Sprint(s.hasAdded[w.Writer-1])
	*strayed = appended == 0 && (*strayed || (w.Mistake == "repeat" || w.As != "") && !a.succeeded())
	if a["Appended"] = fmt.Sprint(appended); appended > 0 {
		sent := batch.Batch(records)
		state.read, *from = nil, sender{sent.ProducerEpoch(), sent.LastSequence() + 1, [][]byte{records}}
	}
	return a.with(s.transactionState(w.writer))
}

// transactionState returns what a request has done to the writer's transaction.
func (s *side) transactionState(w writer) answer {
	t, err := s.describe(s.transactionalID(w.Writer))
	s.fail(err)
	var added []string
	for _, topic := range t.Topics {
		for _, index := range topic.Partitions {
			if topic.Topic == offsetsTopic {
				added = append(added, theGroup)
			} else {
				added = append(added, fmt.Sprint(index))
			}
		}
	}
	slices.Sort(added)
	return answer{"Transaction": fmt.Sprint(t.State, " ", added), "CurrentEpoch": fmt.Sprint(t.ProducerEpoch)}
}

// sendOffset commits an offset as part of the transaction. With Member, it claims to be a member of the group.
type sendOffset struct {
	writer
	commit
}

func anySendOffset(r *rand.Rand, ranges int) action {
	c := anyCommit(r, ranges).(commit)
	if c.Metadata > 3 && chance(r, 60) { // a refusal often ends the script
		c.Metadata = 3
	}
	return sendOffset{anyWriter(r), c}
}

func (o sendOffset) run(s *side) answer {
	p := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	p.Partition, p.Offset, p.LeaderEpoch = o.Range, o.Offset, s.epoch(o.Range, o.Epoch)
	if o.Metadata >= 0 {
		p.Metadata = kmsg.StringPtr(strings.Repeat("m", o.Metadata))
	}
	who, req := s.identity(o.writer), kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = who.id, who.producer, who.epoch, s.name(theGroup)
	name, id := s.topic(o.target)
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{
		{Topic: name, TopicID: id, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{p}}}
	if o.Member {
		req.MemberID, req.Generation = "member", 3
	}
	return s.ask(req).with(s.transactionState(o.writer))
}

// end commits or aborts the transaction, and then reads the topic and the offsets.
type end struct {
	writer
	Commit bool
}

func anyEnd(r *rand.Rand, _ int) action { return end{anyWriter(r), chance(r, 50)} }

// run uses a new connection, because vtop refuses an ending over one that is older than the others of the transaction.
func (e end) run(s *side) answer {
	who := s.identity(e.writer)
	before := s.transactionState(e.writer)["Transaction"]
	implicit := strings.HasPrefix(before, "Ongoing") && !s.hasAdded[e.Writer-1]
	var resp kmsg.Response
	ended := s.mayEnd(e.writer, func() {
		resp, _ = s.server.askAlone(s.user(), &kmsg.EndTxnRequest{Version: s.step.version, TransactionalID: who.id,
			ProducerID: who.producer, ProducerEpoch: who.epoch, Commit: e.Commit})
	})
	if got, ok := resp.(*kmsg.EndTxnResponse); ok && got.ErrorCode == 0 && got.Version >= 5 {
		s.adopt(e.writer, got.ProducerID, got.ProducerEpoch)
	}
	a := s.answer(resp).with(s.transactionState(e.writer))
	if a["Repeat"] = fmt.Sprint(s.lastEnded[e.Writer-1] == who); a.succeeded() {
		s.lastEnded[e.Writer-1] = who
	}
	if a["Implicit"] = fmt.Sprint(implicit); ended {
		return consume{}.run(s).with(a)
	}
	return a
}

// describeTransaction describes a transactional id.
type describeTransaction struct{ writer }

func anyDescribeTransaction(r *rand.Rand, _ int) action { return describeTransaction{anyWriter(r)} }

func (d describeTransaction) run(s *side) answer {
	resp := s.send(&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{s.identity(d.writer).id}})
	if got, ok := resp.(*kmsg.DescribeTransactionsResponse); ok {
		for _, state := range got.TransactionStates {
			for _, t := range state.Topics {
				if slices.Sort(t.Partitions); t.Topic == offsetsTopic {
					clear(t.Partitions) // the servers have different numbers of them
				}
			}
		}
	}
	return s.answer(resp)
}

// listTransactions lists the ids of the script that pass its filters.
type listTransactions struct {
	State, Pattern string
	Writer         int // only its producer id
	Longer         time.Duration
}

func anyListTransactions(r *rand.Rand, _ int) action {
	return listTransactions{sometimes(r, 40, "Ongoing", "Ongoing", "Empty", "CompleteCommit", "CompleteAbort", "ongoing"),
		sometimes(r, 40, ".*txn1", ".*txn[12]", "txn1", "("), sometimes(r, 30, 1, 2), sometimes(r, 20, time.Hour)}
}

func (l listTransactions) run(s *side) answer {
	req := kmsg.NewPtrListTransactionsRequest()
	if req.TransactionalIDPattern = orNull(l.Pattern); l.State != "" {
		req.StateFilters = []string{l.State}
	}
	if l.Writer > 0 {
		req.ProducerIDFilters = []int64{s.identity(writer{Writer: l.Writer}).producer}
	}
	if l.Longer > 0 {
		req.DurationFilterMillis = l.Longer.Milliseconds()
	}
	resp := s.send(req)
	if got, ok := resp.(*kmsg.ListTransactionsResponse); ok {
		got.TransactionStates = slices.DeleteFunc(got.TransactionStates,
			func(t kmsg.ListTransactionsResponseTransactionState) bool {
				return !strings.HasPrefix(t.TransactionalID, s.prefix)
			})
	}
	return s.answer(resp)
}

// describeProducers lists the producers of a range.
type describeProducers struct{ target }

func anyDescribeProducers(r *rand.Rand, ranges int) action {
	return describeProducers{anyTarget(r, ranges)}
}

func (d describeProducers) run(s *side) answer {
	name, _ := s.topic(d.target)
	return s.ask(&kmsg.DescribeProducersRequest{
		Topics: []kmsg.DescribeProducersRequestTopic{{Topic: name, Partitions: []int32{d.Range}}}})
}

// compactCommitted is a last step. It aborts the open transactions, lets the servers compact, and compares only what a
// read_committed consumer gets, because each server removes markers at a time of its choice.
type compactCommitted struct{}

func (compactCommitted) run(s *side) answer {
	for number := range writersPerScript {
		id, req := s.transactionalID(number+1), kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMillis = &id, longTimeout
		s.mayEnd(writer{Writer: number + 1}, func() {
			_, err := query[kmsg.Response](s, 4, req)
			s.fail(err)
		})
	}
	a := answer{}
	for path, value := range (compaction{}).run(s) {
		if strings.HasSuffix(path, "].Committed") {
			a[path] = value
		}
	}
	return a
}
