package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/resend"
	"github.com/vtop-log/vtop/topicconfig"
)

// Produce: v3-13 (advertised from 0; see api.advertisedMin)
//
//   - Each range must have exactly one record batch of format 2, as in Kafka since v3. The batch is fully validated,
//     including its CRC32C and each record, and checked against the topic's settings (produce_batch.go). It is stored
//     as received, unless compression.type names another codec. The node fills in the offsets and the epoch, and
//     corrects the greatest timestamp in the header. zstd needs v7.
//   - The reader goroutine admits batches (passes them to the node) in request order, frees the request's memory
//     and reads the next request. The writer goroutine waits for the acknowledgements.
//   - acks=-1 always waits for a majority (I1). acks=1 waits for the local fsync. acks=0 has no response: as in
//     Kafka, an error closes the connection, which makes the client look up the new leader.
//   - Before the node rejects a range that it does not lead or know, it applies all metadata that was committed when
//     the request arrived (catchUp, refresh). If the Raft leader does not respond, an unknown topic gets
//     NOT_LEADER_OR_FOLLOWER. If the range has no live leader, the request waits up to Config.LeaderWait.
//   - Admission waits up to Config.LeaderWait while this node is being promoted to leader, and up to the request's
//     timeout while the range's buffers are full or its lease is about to move. After that, only that range fails,
//     with a retriable code.
//   - After REQUEST_TIMED_OUT the outcome is unknown. A retry by an idempotent producer is deduplicated. A batch that
//     has reached the log gets no other error, even if the lease has moved: clients would report it as not stored.
//   - If the range does not know a producer, a sequence number above 0 gets NOT_ENOUGH_REPLICAS until the client's
//     retry shows that no earlier batch is missing (I14, produce_order.go).
//   - A batch with the sequence number of a stored one, but other records, is no duplicate. It gets NOT_ENOUGH_REPLICAS
//     for two seconds, and is then stored (produce_repeat.go).
//   - From v10, a client that asks the wrong node receives the current leader (KIP-951). v13 uses topic ids.
//   - After another node has fallen silent, one batch of a connection may get such a hint, or be refused (detours.go).
//   - With message.timestamp.type=LogAppendTime, the batch gets the time from Node.Now and a new CRC before
//     admission. The response to a duplicate has the current time, while the stored records keep their original time.
//   - A node that has not caught up with the metadata leads no range and cannot know whether a topic exists. It
//     returns NOT_LEADER_OR_FOLLOWER.
//   - A sequence number or producer epoch error is returned only if this node still led the range after the request
//     arrived (Node.Confirm). Otherwise the client gets NOT_LEADER_OR_FOLLOWER.
//   - A transactional batch waits for a majority whatever acks says, and its range must be part of the open
//     transaction of the request's transactional id. From v12 the request adds it (produce_transaction.go). A fenced
//     producer gets INVALID_PRODUCER_EPOCH. Control batches are rejected.

// produceIntake is what a connection keeps between the admissions of Produce requests. The reader owns it.
type produceIntake struct {
	req       kmsg.ProduceRequest
	admitting *frame // the latest Produce
	expanding func() // exposeAdmission, allocated once
	writable  allowedTopics
	// misdirected is when this node last found, after catching up, that it does not lead a range of the producer.
	misdirected time.Time
}

// produceAnswers is what a connection keeps between the responses to them. The writer owns it.
type produceAnswers struct {
	resp     kmsg.ProduceResponse
	refusals refusals
}

// produceCall is the state of one Produce request, from admission to response.
type produceCall struct {
	conn     *conn
	acks     int16
	deadline time.Time
	throttle time.Duration // see quota.go
	// pending counts the parts without a result, plus one for the admission itself. The goroutine that decrements it
	// to 0 must not touch the call again: the writer then owns it and may reuse it.
	pending atomic.Int32
	parts   []*producePart
	used    int // number of parts in use; the rest are spare
}

// producePart is one range of a Produce request. Its done function is allocated once and reused with the part.
type producePart struct {
	call  *produceCall
	topic topicRef
	index int32
	r     vtop.Range // zero if the topic is not known
	// attempt is zero unless the producer is idempotent. oldest is true if the producer may begin with this batch.
	attempt resend.Attempt
	oldest  bool
	// records and bytes are the size of the batch, for the metrics. They are set once the batch is validated.
	records, bytes int
	// appended is the LogAppendTime of the records, or -1 if they keep the producer's timestamps.
	appended int64
	route    route // see takesDetour
	result   vtop.AppendResult
	// state is one of the constants below. result is written before state changes from partWaiting.
	state atomic.Uint32
	done  func(vtop.AppendResult)
}

const (
	partWaiting uint32 = iota
	partDone
	partAbandoned // the response was sent before the result arrived, so the result is ignored
)

// take returns an empty call from the pool.
func (c *conn) take() *produceCall {
	p, ok := c.server.calls.Get().(*produceCall)
	if !ok {
		p = new(produceCall)
	}
	p.conn, p.used = c, 0
	p.pending.Store(1)
	return p
}

// recycle returns a call to the pool, unless a result may still arrive for it.
func (s *Server) recycle(p *produceCall) {
	if p.pending.Load() == 0 && len(p.parts) <= 64 {
		p.conn = nil
		s.calls.Put(p)
	}
}

// add makes a part, reusing a spare one.
func (p *produceCall) add(topic topicRef, index int32) *producePart {
	if p.used == len(p.parts) {
		part := &producePart{call: p}
		part.done = part.finish
		p.parts = append(p.parts, part)
	}
	part := p.parts[p.used]
	p.used++
	p.pending.Add(1)
	part.topic, part.index, part.r, part.appended, part.route = topic, index, vtop.Range{}, -1, route{}
	part.attempt, part.oldest, part.result = resend.Attempt{}, false, vtop.AppendResult{}
	part.state.Store(partWaiting)
	return part
}

// finish stores the result of a part. The node calls it once for each Append.
func (part *producePart) finish(result vtop.AppendResult) {
	if result.Err != nil && result.Base >= 0 && part.idempotent() { // it is in the log, but may be truncated
		part.call.conn.server.resends.Failed(part.attempt, false)
	}
	part.result = result
	if part.state.CompareAndSwap(partWaiting, partDone) {
		part.call.drop()
	}
}

// refused reports whether the batch was not admitted; otherwise the result would have a base offset. Only the reader
// uses such a result until the request is queued.
func (part *producePart) refused() bool {
	return part.state.Load() == partDone && part.result.Err != nil && part.result.Base < 0
}

// reopen discards the result of a part that was not admitted, so that it can be tried again.
func (part *producePart) reopen() {
	part.call.pending.Add(1)
	part.state.Store(partWaiting)
}

func (part *producePart) fail(err error) {
	part.finish(vtop.AppendResult{Base: -1, LogStart: -1, Err: err})
}

func (p *produceCall) drop() {
	c := p.conn // read before the decrement; see pending
	if p.pending.Add(-1) == 0 {
		c.queue.wake.Send()
	}
}

// admitProduce decodes a Produce request, admits its batches and frees the request's memory. enqueue later decrements
// pending for the admission itself.
func (c *conn) admitProduce(f *frame) error {
	elements, err := f.api.check(f.version, f.flexible, f.body)
	if err != nil {
		return err
	}
	if f.ranges = int64(elements); c.queue.ranges.Add(f.ranges) > freeRanges {
		if err := f.work.acquire(c.ctx, f.ranges*rangeCost, knownFast); err != nil {
			return err
		}
	}
	f.work.expose(c.evict) // the request may wait for its quota, and the response for the client
	req := &c.intake.req
	req.Version = f.version
	if err := req.ReadFrom(f.body); err != nil {
		return errors.Join(errMalformed, err)
	}
	p := c.take()
	f.produce, p.acks, c.intake.admitting = p, req.Acks, f
	wait := min(max(time.Duration(req.TimeoutMillis)*time.Millisecond, time.Millisecond), c.server.cfg.MaxTimeout)
	p.deadline = f.at.Add(wait)
	var overQuota error
	p.throttle, overQuota = c.throttle.chargeProduce(c.ctx, f, p.deadline)
	f.memory.secure() // from here on, the admission waits only for this node
	state, unready := c.server.metadata()
	a := admission{conn: c, frame: f, state: state, at: f.at, leadBy: f.at.Add(min(wait, c.server.cfg.LeaderWait)),
		roomBy: p.deadline, acks: req.Acks, byID: f.version >= 13, overQuota: overQuota}
	switch {
	case req.Acks < -1 || req.Acks > 1:
		a.refuse = refusef(kerr.InvalidRequiredAcks, "invalid required acks: acks=%d: must be 0, 1 or -1", req.Acks)
	case req.TransactionID != nil:
		a.refuse = cmp.Or(a.beginTransactional(*req.TransactionID), unready)
	default:
		a.refuse = unready
	}
	for i := range req.Topics {
		a.topic(p, &req.Topics[i])
	}
	a.finishTransactional()
	a.admitWaived()
	a.noteRefusals(p)
	f.release()
	req.Topics = nil // they point into the buffer that was just released
	return nil
}

// exposeAdmission lets other clients recall the memory of a request whose batches take long to decompress.
func (in *produceIntake) exposeAdmission() { in.admitting.memory.expose(in.admitting.conn.evict) }

// admission is the state shared by all parts of one Produce request.
type admission struct {
	conn           *conn
	frame          *frame
	state          *fsm.State
	at             time.Time // when the request arrived
	leadBy, roomBy time.Time
	acks           int16
	byID           bool  // topics are named by id
	refuse         error // if set, every part fails with this error
	overQuota      error // if set, every part of a known range fails with this error
	caughtUp       bool  // catchUp was called
	catchUpErr     error // the Raft leader did not answer
	// txn is set if the request has a transactional id.
	txn *transactionalWrite
	// reused has the parts that were refused for a reused sequence number.
	reused []reusedPart
}

// catchUp brings the applied state up to date. It is called at most once for a request.
func (a *admission) catchUp() {
	a.caughtUp, a.catchUpErr = true, a.conn.server.catchUp(a.conn.ctx)
	a.state = a.conn.server.node.State()
}

func (a *admission) topic(p *produceCall, t *kmsg.ProduceRequestTopic) {
	ref := topicRef{t.Topic, t.TopicID, a.byID}
	topic, err := a.find(ref, t.Partitions)
	for i := range t.Partitions {
		rp := &t.Partitions[i]
		switch part := p.add(ref, rp.Partition); {
		case err != nil:
			part.fail(err)
		case !hasRange(topic, rp.Partition):
			part.fail(a.frame.unlessOutdated(ref.noRange(topic != nil, rp.Partition)))
		default:
			a.part(part, vtop.Range{Topic: topic.ID, Index: rp.Partition}, rp.Records, topic.Settings())
		}
	}
}

// find returns a topic that the client may write to, or nil if the topic does not exist. If one of the requested ranges
// is missing, it catches up first.
func (a *admission) find(ref topicRef, parts []kmsg.ProduceRequestTopicPartition) (*fsm.Topic, error) {
	if a.refuse != nil {
		return nil, a.refuse
	}
	topic, _ := ref.in(a.state)
	if err := a.conn.intake.writable.authorize(a.frame, a.state, ref, topic); err != nil {
		return nil, err
	}
	if topic == fsm.OffsetsTopic {
		return nil, errInternalTopic
	}
	if topic != nil && topic.Name == audit.Topic { // writable has only checked the ACLs
		return nil, a.frame.protectAuditTopic(acl.Write, acl.Topic, topic.Name)
	}
	missing := func(rp kmsg.ProduceRequestTopicPartition) bool { return !hasRange(topic, rp.Partition) }
	if slices.ContainsFunc(parts, missing) && !a.state.Deleted(ref.id) && a.frame.refresh() {
		a.state = a.conn.server.node.State()
		return a.find(ref, parts)
	}
	return topic, nil
}

// part validates one batch and admits it.
func (a *admission) part(part *producePart, r vtop.Range, records []byte, config map[string]string) {
	part.r = r
	a.identify(part, records)
	if a.overQuota != nil {
		part.fail(a.overQuota)
		return
	}
	if a.takesDetour(part) {
		part.fail(errDetour)
		return
	}
	node, rules := a.conn.server.node, topicconfig.ParseProduce(config)
	now := node.Now().UnixMilli()
	b, err := prepareBatch(a.conn.ctx, records, a.frame.version, rules, now, a.conn.intake.expanding)
	if err != nil {
		part.fail(err)
		return
	}
	part.records, part.bytes = int(b.Count()), len(b)
	if rules.AppendTime {
		part.appended = now
	}
	if b.IsTransactional() {
		a.transactionalPart(part, b)
	} else {
		_ = a.admit(part, b) // the part has the result
	}
}

// admit passes a valid batch to the node. After a temporary error it waits and retries. If the batch is refused, admit
// returns the error that is also the part's result.
func (a *admission) admit(part *producePart, b batch.Batch) error {
	for r := part.r; ; part.reopen() {
		if a.write(part, b); !part.refused() {
			return nil
		}
		if a.setAside(part, b) || !a.mayBegin(part) && !a.waitFor(r, part.result.Err) {
			part.result.Err = a.confirmed(r, part.result.Err)
			return part.result.Err
		}
	}
}

// confirmed returns the reason to refuse a batch. A leader that does not know yet that it was replaced lacks batches
// that the next leader has acknowledged, and would refuse the producer's next one because of its sequence number. The
// client would then begin a new sequence and write its records twice. So such a refusal is sent only after the lease
// was confirmed.
func (a *admission) confirmed(r vtop.Range, err error) error {
	if !errors.Is(err, vtop.ErrOutOfOrderSequence) && !errors.Is(err, vtop.ErrStaleProducerEpoch) {
		return err
	}
	if notLeader := a.conn.server.node.Confirm(a.conn.ctx, []vtop.Range{r})[0]; notLeader != nil {
		return notLeader
	}
	return err
}

// waitFor waits until an admission that failed with err can be retried. It returns false if a retry cannot help or
// the time is up.
func (a *admission) waitFor(r vtop.Range, err error) bool {
	switch {
	case errors.Is(err, vtop.ErrOverloaded):
		return a.waitRoom(r, a.roomBy)
	case errors.Is(err, vtop.ErrNotLeader):
		if in := &a.conn.intake; a.caughtUp {
			in.misdirected = time.Now()
		} else if time.Since(in.misdirected) >= errorPace && a.conn.needsCatchUp(r) { // not once per queued request
			a.catchUp() // if the Raft leader does not respond, use the local metadata
			return true
		}
		return a.conn.server.leaderComing(r) && a.waitRoom(r, a.leadBy)
	case errors.Is(err, vtop.ErrNotReady):
		ctx, cancel := context.WithDeadline(a.conn.ctx, a.leadBy)
		defer cancel()
		return a.conn.server.node.WaitLeading(ctx, r) == nil
	}
	return false
}

// waitRoom waits for room in the range's buffers. The socket is not read meanwhile, which applies backpressure to the
// client (I13).
func (a *admission) waitRoom(r vtop.Range, until time.Time) bool {
	c, left := a.conn, time.Until(until)
	if left <= 0 || c.server.isDraining() {
		return false
	}
	wake := make(chan struct{}, 1)
	stop := c.server.node.Watch([]vtop.Range{r}, wake)
	defer stop()
	timer := time.NewTimer(min(left, roomPause))
	defer timer.Stop()
	select {
	case <-wake:
	case <-timer.C:
	case <-c.ctx.Done():
		return false
	}
	return true
}

// roomPause is the longest wait between two admission attempts. Polling is needed because buffers can drain without
// the high watermark moving.
const roomPause = 10 * time.Millisecond

// answer appends the response to out. Parts that have no result yet are reported as timed out.
func (a *produceAnswers) answer(f *frame, out *buffer) error {
	c, p := f.conn, f.produce
	resp := &a.resp
	resp.Version = f.version
	resp.Topics, resp.Brokers, resp.ThrottleMillis = resp.Topics[:0], nil, millisOf(p.throttle)
	failed := error(nil)
	for _, part := range p.parts[:p.used] {
		rp := a.partAnswer(c, part)
		if f.note(rp.ErrorCode != 0); rp.ErrorCode == 0 {
			c.server.noteAcknowledged(part, f.version)
		}
		if f.version >= 10 {
			if carriesLeaderHint(rp.ErrorCode) {
				c.view().hintLeader(resp, &rp, part.r)
			}
			a.detourHint(c.detour, &rp, part)
		}
		if rp.ErrorCode != 0 && failed == nil {
			failed = fmt.Errorf("produce to %s/%d with acks=0 refused with code %d", part.topic, part.index, rp.ErrorCode)
		}
		appendPart(resp, part.topic, rp)
	}
	if p.acks != 0 {
		out.appendResponse(f, resp)
		failed = nil
	}
	if p.used > freeRanges {
		resp.Topics = nil // too large to keep
	}
	return failed
}

// partAnswer builds the response for one part.
func (a *produceAnswers) partAnswer(c *conn, part *producePart) kmsg.ProduceResponseTopicPartition {
	rp := kmsg.NewProduceResponseTopicPartition()
	rp.Partition, rp.BaseOffset, rp.LogStartOffset = part.index, -1, -1
	var err error
	if part.state.CompareAndSwap(partWaiting, partAbandoned) {
		err = fmt.Errorf("%w: the batch was not acknowledged within the request timeout", vtop.ErrTimeout)
	} else if part.result.Err != nil && part.result.Base >= 0 {
		err = refuse(kerr.RequestTimedOut, "the batch may be stored: "+part.result.Err.Error())
	} else {
		err = part.topic.checkDeleted(c.server.node.State(), part.result.Err)
	}
	c.countProduced(part, err)
	if err == nil {
		rp.BaseOffset, rp.LogStartOffset, rp.LogAppendTime = int64(part.result.Base), int64(part.result.LogStart),
			part.appended
		if a.refusals.clear(part.attempt.Producer) || part.oldest {
			c.server.resends.Delivered(part.attempt.Producer)
		}
		return rp
	}
	rp.ErrorCode = a.refusals.code(part.attempt.Producer, part.attempt.Sequence, c.server.code(classProduce, err),
		time.Now())
	rp.ErrorMessage = c.server.text(err)
	c.server.metrics.failed(kmsg.Produce, rp.ErrorCode)
	return rp
}

// appendPart adds the response for one part. It relies on the parts of a topic being adjacent, and reuses the memory
// of earlier responses.
func appendPart(resp *kmsg.ProduceResponse, topic topicRef, rp kmsg.ProduceResponseTopicPartition) {
	n := len(resp.Topics)
	if n == 0 || resp.Topics[n-1].Topic != topic.name || resp.Topics[n-1].TopicID != topic.id {
		if n < cap(resp.Topics) {
			resp.Topics = resp.Topics[:n+1]
		} else {
			resp.Topics = append(resp.Topics, kmsg.ProduceResponseTopic{})
		}
		t := &resp.Topics[n]
		t.Topic, t.TopicID, t.Partitions = validText(topic.name), topic.id, t.Partitions[:0]
		n++
	}
	t := &resp.Topics[n-1]
	t.Partitions = append(t.Partitions, rp)
}
