package kafka

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/internal/service/queues"
)

// ShareFetch: v1-2
//
//   - Applies its acknowledgements as ShareAcknowledge does. Then it locks records of the session's ranges, and returns
//     the complete batches that contain them (share_pass.go).
//   - Without records it waits up to MaxWait. Any record or error ends the wait: MinBytes only says whether to wait.
//   - Only offsets that have a record are locked. So a client sees no markers, no gaps, and with read_committed no
//     aborted batches. BatchSize has no effect.
//   - MaxRecords may be exceeded to the end of a batch, unless v2 asks for the strict limit (KIP-1206).
//   - A delivery counts once the response was written completely. If other clients need its memory before, the
//     connection is closed.
//   - The response has the ranges of the request, and those with records or an error.
//   - After another node has fallen silent, one request of a connection may get only an error (detours.go).
//   - A range in which the group cannot begin, because of the memory for groups, has no records and no error.

// shareFetch is the state of one ShareFetch request in progress.
type shareFetch struct {
	shareCall
	req  *kmsg.ShareFetchRequest
	resp *kmsg.ShareFetchResponse
	// memory covers records, and its copy in the encoded response.
	memory  claim
	records *buffer
	tier    tierFetch
	// parts has the results of the last pass, and failed the ranges that get an error without another attempt.
	parts  map[vtop.Range]sharePart
	failed map[vtop.Range]error
	// confirmed has the ranges that this node has led at some time since the request arrived.
	confirmed map[vtop.Range]bool
}

// sharePart is the result for one range. Its batches are a part of shareFetch.records.
type sharePart struct {
	locks     []share.Lock
	at, bytes int
	err       error
	hint      *leaderHint // see takesDetour
}

// answerShareFetch runs a ShareFetch request and writes its response.
func (c *conn) answerShareFetch(f *frame) error {
	if err := c.pacer.awaitBackOff(c.ctx, f, &c.queue); err != nil {
		return err
	}
	elements, err := f.api.check(f.version, f.flexible, f.body)
	if err != nil {
		return err
	}
	if err := c.coverFetch(f, elements, elementCost); err != nil {
		return err
	}
	req, err := f.decode()
	if err != nil {
		return err
	}
	cleanRequest(req, c.server.node.State())
	w := &shareFetch{req: req.(*kmsg.ShareFetchRequest), resp: req.ResponseKind().(*kmsg.ShareFetchResponse),
		memory: claim{budget: c.server.work, client: c.ip}, parts: map[vtop.Range]sharePart{},
		failed: map[vtop.Range]error{}, confirmed: map[vtop.Range]bool{}}
	w.call = c.newCall(f)
	defer w.free()
	step := w.step()
	if err := w.enter(step); err != nil {
		w.resp.ErrorCode, w.resp.ErrorMessage = w.shareAnswer(inSession, w.group, w.refuseRanges(err, len(step.Add) > 0))
		if w.resp.ErrorCode == 0 {
			for _, r := range step.Add {
				w.parts[r] = sharePart{err: err}
			}
			w.fillResponse()
		}
		return w.send()
	}
	defer w.request.Recall()
	overloaded := w.acknowledge(w.req.IsRenewAck)
	if w.req.ShareSessionEpoch == queues.Closes {
		w.request.Close()
	} else if !w.req.IsRenewAck && !overloaded && c.throttle.fetchDebt(f) == 0 {
		if err := c.coverFetch(f, elements, elementCost); err != nil { // again, if the acks have waited at the gate
			return err
		}
		if err := w.wait(); err != nil {
			return err
		}
	}
	w.fillResponse()
	if err := w.send(); err != nil {
		return err
	}
	w.request.Sent()
	return nil
}

// step collects the acknowledgements of the request, and returns its changes of the session.
func (w *shareFetch) step() queues.Step {
	req, step := w.req, queues.Step{Epoch: w.req.ShareSessionEpoch, Fetches: true}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			r := vtop.Range{Topic: t.TopicID, Index: p.Partition}
			step.Add = append(step.Add, r)
			for _, a := range p.AcknowledgementBatches {
				w.addAck(r, a.FirstOffset, a.LastOffset, a.AcknowledgeTypes)
			}
		}
	}
	for _, t := range req.ForgottenTopicsData {
		for _, index := range t.Partitions {
			step.Forget = append(step.Forget, vtop.Range{Topic: t.TopicID, Index: index})
		}
	}
	return step
}

// enter checks the request, and updates its session.
func (w *shareFetch) enter(step queues.Step) error {
	req := w.req
	err := w.admit(req.GroupID, req.MemberID)
	switch {
	case err != nil:
		return err
	case req.IsRenewAck && req.MaxBytes|req.MinBytes|req.MaxRecords|req.MaxWaitMillis != 0:
		return refuse(kerr.InvalidRequest, "a request that renews locks cannot fetch: set its limits and its wait to 0")
	case step.Epoch == queues.Opens && len(w.acks) > 0:
		return refuse(kerr.InvalidRequest, "the request that opens a session cannot have acknowledgements")
	}
	step.Group, step.Member = w.group, *req.MemberID
	w.request, err = w.server.shares.Enter(&w.frame.conn.shares, step)
	return err
}

// fillResponse lists the ranges by topic and index.
func (w *shareFetch) fillResponse() {
	w.resp.AcquisitionLockTimeoutMillis = w.lockMillis()
	for _, t := range w.req.Topics {
		for _, p := range t.Partitions {
			r := vtop.Range{Topic: t.TopicID, Index: p.Partition}
			if _, has := w.parts[r]; !has {
				w.parts[r] = sharePart{}
			}
		}
	}
	var reads []rangeRead
	for _, r := range slices.SortedFunc(maps.Keys(w.parts), vtop.Range.Compare) {
		if n := len(w.resp.Topics); n == 0 || w.resp.Topics[n-1].TopicID != r.Topic {
			w.resp.Topics = append(w.resp.Topics, kmsg.ShareFetchResponseTopic{TopicID: r.Topic})
		}
		t, part := &w.resp.Topics[len(w.resp.Topics)-1], w.parts[r]
		if t.Partitions = append(t.Partitions, w.partition(r, part)); part.bytes > 0 {
			reads = append(reads, rangeRead{r: r, bytes: part.bytes})
		}
	}
	for _, b := range w.leaders {
		w.resp.NodeEndpoints = append(w.resp.NodeEndpoints,
			kmsg.ShareFetchResponseNodeEndpoint{NodeID: b.id, Host: b.host, Port: b.port, Rack: b.rack})
	}
	w.frame.conn.countFetched(reads)
	w.tier.charge(w.frame.conn)
}

func (w *shareFetch) partition(r vtop.Range, part sharePart) kmsg.ShareFetchResponseTopicPartition {
	p := kmsg.ShareFetchResponseTopicPartition{Partition: r.Index, Records: []byte{}}
	if at, ok := w.ackAt[r]; ok {
		p.AcknowledgeErrorCode, p.AcknowledgeErrorMessage = w.ackAnswer(w.acks[at].Err)
	}
	p.ErrorCode, p.ErrorMessage = w.shareAnswer(inFetchedRange, w.group, part.err)
	hint := w.hint(r, p.ErrorCode, p.AcknowledgeErrorCode)
	if part.hint != nil {
		hint = *part.hint
	}
	if p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = hint.leader, hint.epoch; part.bytes > 0 {
		p.Records = w.records.b[part.at:][:part.bytes]
		w.frame.note(false)
	}
	for _, l := range part.locks {
		p.AcquiredRecords = append(p.AcquiredRecords, kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{
			FirstOffset: int64(l.First), LastOffset: int64(l.End - 1), DeliveryCount: l.Deliveries})
	}
	return p
}

// send writes the response.
func (w *shareFetch) send() error {
	c, size := w.frame.conn, smallResponses
	if w.records != nil {
		size += len(w.records.b)
	}
	out := c.server.pool.get(size)
	defer c.server.pool.put(out)
	cleanResponse(w.resp, nil)
	out.appendResponse(w.frame, w.resp)
	c.throttle.chargeFetch(w.frame, out)
	c.server.pool.put(w.records)
	if w.records = nil; cap(out.b) > firstChunk {
		w.memory.resize(min(int64(cap(out.b)), c.server.work.spared))
		w.memory.expose(c.evict)
	} else {
		w.memory.release()
	}
	began := time.Now()
	err := c.flush(out)
	c.fetches.pace(time.Since(began), c.server.cfg.FetchBytes)
	return err
}

// free gives up the records of the last pass.
func (w *shareFetch) free() {
	w.server.pool.put(w.records)
	w.records = nil
	w.memory.release()
}
