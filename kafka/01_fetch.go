package kafka

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/quiet"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/kafka/internal/fetchset"
	"github.com/vtop-log/vtop/topicconfig"
)

// Fetch: v4-18
//
//   - Returns complete, unmodified batches below the high watermark, in request order. The request's limits and
//     Config.FetchBytes apply, except that the first batch is always returned, however large.
//   - If the node's limit is below the request's, the ranges take turns from one fetch to the next (fetch_turns.go).
//   - Batches in which compaction has left no record for the client are skipped (readPastGaps).
//   - With fewer than MinBytes available, the request waits up to MaxWait for new records (Node.Watch). An error or a
//     diverging epoch is returned immediately. So is a response that has left available records behind.
//   - For a second after this node has taken over a lease, requests wait only briefly (moves.go).
//   - After another node has fallen silent, one range of a connection may get a leader hint or an error (detours.go).
//   - A batch without a record for the client does not count for MinBytes. kafka-go does not move past it, and would
//     otherwise fetch it again without a pause.
//   - A range that is listed more than once has records only the first time.
//   - A response that the client does not read holds no memory that other fetches need (fetch_send.go).
//   - From v9 the client's leader epoch is checked. From v12 its last fetched epoch is checked too, and a mismatch is
//     returned as the diverging epoch (KIP-320). An import also gets that for records that were given up.
//   - v13 uses topic ids. From v16, a client that asks the wrong node or uses an old epoch receives the current
//     leader (KIP-951). The fields added in v15 and v18 are for replicas and are ignored.
//   - A range without news for the client is not read again (fetch_set.go). From v7, a client may open a fetch session
//     (KIP-227), which leaves such ranges out of requests and responses. A session ends with its connection. Its
//     responses list first the ranges that have waited longest for their turn. They also have those that the request
//     lists, and always at least one.
//   - As for Produce, the node catches up with the metadata before it rejects a range that it does not lead or know.
//   - If this node is being promoted for a range and has nothing else to return, the request waits up to
//     Config.LeaderWait.
//   - An offset above the log end gets OFFSET_OUT_OF_RANGE only if this node still led the range after the request
//     arrived (Node.Confirm), because a newer leader may have acknowledged that offset. Otherwise the client gets
//     NOT_LEADER_OR_FOLLOWER and refreshes its metadata.
//   - The same holds for a last fetched epoch above the leader's, but the other error is UNKNOWN_LEADER_EPOCH.
//   - From v11, a client that names its rack reads from a replica in that rack (fetch_rack.go).
//   - Every pass over the ranges authorizes them again. A request that waits gets no record that arrives after the
//     client has lost its permission, and fails within recheckACLs.
//   - Records that only the object store has are returned once they have arrived. Other ranges don't wait for them. If
//     the store fails, the range gets KAFKA_STORAGE_ERROR.
//   - With read_committed, the batches end at the last stable offset. The response lists the aborted transactions that
//     overlap them, sorted by their first offsets, and the client drops those records.

// fetch is the state of one Fetch request in progress.
type fetch struct {
	conn   *conn
	frame  *frame
	req    *kmsg.FetchRequest
	quota  int          // maximum record bytes under the client's quota and the free memory
	ranges []vtop.Range // the requested ranges that exist, for Watch
	near   rackFetch
	tier   tierFetch
	turn   turn
	detour fetchDetour
	// set is nil if every range is read. Otherwise entries has the ranges of the response, and asleep counts those that
	// are not read. In an incremental fetch, req lists only the entries.
	set         *fetchset.Set
	entries     []*fetchset.Entry
	asleep      int
	incremental bool

	entry  int   // the position in the request of the range that the pass reads
	small  bool  // the pass has no memory reserved: see attemptSmall
	memory claim // for the response
	// Results of the last pass over the ranges.
	bytes     int
	gapBytes  int                 // the part of bytes that is in batches without a record for the client
	reads     []rangeRead         // the ranges that had records or an error
	read      map[vtop.Range]bool // the ranges that had records to read
	behind    bool                // a range has more records than the response
	final     bool                // an error, a diverging epoch or a referral must be returned now
	promoting bool                // a range will soon have a leader, on this node or another
	leadBy    bool                // wait no longer than Config.LeaderWait, then return the error
	outdated  bool                // a refusal may be wrong because this node has not caught up with the metadata
	leaders   []broker            // the brokers named in leader hints
	doubtful  []vtop.Range        // the client's offset is above the end here, and the lease is not confirmed yet
	caughtUp  bool                // Server.catchUp was called
	missing   bool                // a range is unknown, and frame.refresh may find it
	// confirmed holds the results of Node.Confirm for the doubtful ranges.
	confirmed map[vtop.Range]error
}

// fetchState is what a connection remembers from one Fetch or ShareFetch to the next. The writer owns it.
type fetchState struct {
	readable     allowedTopics
	size         int          // size of the recent Fetch responses, used to size the next buffer
	ranges       []vtop.Range // memory for the ranges of the next fetch
	reads        []rangeRead
	set          *fetchset.Set // nil before the first fetch
	terms        fetchTerms
	turns        []uint64  // keys of the positions whose turn is next, oldest first
	tierPauseEnd time.Time // see tierFetch
	limit        int       // maximum record bytes per response; shrinks for a slow reader
	reading      standing  // how fast the client has read its last Fetch response
	reminded     bool      // the last Fetch response was a reminder
}

// answerFetch runs a Fetch request and writes its response.
func (c *conn) answerFetch(f *frame) error {
	elements, err := f.api.check(f.version, f.flexible, f.body)
	if err != nil {
		return err
	}
	elements += c.fetches.sessionRanges() // a response can have all of them
	if err := c.coverFetch(f, elements, rangeCost); err != nil {
		return err
	}
	req, err := f.decode()
	if err != nil {
		return err
	}
	w := &fetch{conn: c, frame: f, req: req.(*kmsg.FetchRequest), quota: c.throttle.fetchLimit(f),
		ranges: c.fetches.ranges[:0], reads: c.fetches.reads[:0],
		memory: claim{budget: c.server.responses, client: c.ip}}
	defer w.memory.release()
	w.near.rack = w.req.Rack
	defer w.keepRanges()
	if refusal := w.enter(); refusal != nil {
		return w.answerEmpty(refusal.Code, 0)
	}
	if owed := c.throttle.fetchDebt(f); owed > 0 {
		return w.answerEmpty(0, owed)
	}
	w.takeTurn()
	out, err := w.wait()
	if err != nil {
		return err
	}
	if w.saveTurn(); w.set != nil && !w.detour.reminded {
		w.set.Sent()
	}
	if c.fetches.reminded = w.detour.reminded; w.detour.carried {
		c.detour.Take(w.detour.step)
	}
	c.throttle.chargeFetch(f, out)
	w.tier.charge(c)
	c.countFetched(w.reads)
	c.fetches.size = max(len(out.b), w.tier.room, c.fetches.size/4*3)
	began := time.Now()
	err = w.send(out)
	c.fetches.pace(time.Since(began), c.server.cfg.FetchBytes)
	return err
}

// coverFetch reserves the memory of a decoded request with so many elements, unless it has that.
func (c *conn) coverFetch(f *frame, elements int, cost int64) error {
	if err := f.work.acquire(c.ctx, int64(elements-freeRanges)*cost-f.work.bytes, c.fetches.reading); err != nil {
		return err
	}
	f.work.expose(c.evict) // the client chooses how long the request waits
	return nil
}

// keepRanges saves the slices for reuse by the connection's next fetch, unless they are large.
func (w *fetch) keepRanges() {
	if max(cap(w.ranges), cap(w.reads)) <= maxKeptRanges {
		w.conn.fetches.ranges, w.conn.fetches.reads = w.ranges, w.reads
	}
}

const maxKeptRanges = 1024

// pace shrinks the responses of a client that needs more than a second to read one, and updates its standing.
func (s *fetchState) pace(took time.Duration, most int) {
	switch {
	case took > time.Second:
		s.limit, s.reading = max(s.limit/2, firstChunk), knownSlow
	case took < time.Second/8:
		s.limit, s.reading = min(s.limit*2, most), knownFast
	}
}

// wait reads the ranges repeatedly until it has enough for a response, and returns the encoded response. It holds no
// memory between passes.
func (w *fetch) wait() (out *buffer, err error) {
	c, s := w.conn, w.conn.server
	leadBy := w.frame.at.Add(s.cfg.LeaderWait)
	var watch watcher
	if w.set != nil {
		watch.wake = w.set.Wake()
	}
	defer watch.stop()
	for {
		watch.detour = s.detours.Next()
		covered := w.settle()
		var until time.Time
		if until, watch.hurry = w.deadline(); w.allAsleep() && time.Now().Before(until) && !s.isDraining() {
			if err := watch.wait(c, w.nextCheck(until), false); err != nil {
				return nil, err
			}
			continue
		}
		if out, err = w.attempt(); err != nil {
			return nil, err
		}
		if reminder := w.reminder(); reminder != nil {
			w.free(out)
			return reminder, nil
		}
		until, watch.hurry = w.deadline()
		if w.leadBy || w.promoting && leadBy.After(until) {
			until = leadBy
		}
		unsure := w.outdated || w.missing || len(w.doubtful) > 0 || w.near.needsPermits()
		// Even at shutdown, an unconfirmed OFFSET_OUT_OF_RANGE must not reach the client.
		if !unsure && (w.enough() || !time.Now().Before(until)) || s.isDraining() && len(w.doubtful) == 0 {
			return out, nil
		}
		w.free(out)
		if unsure {
			w.verify()
			continue
		}
		if !covered && !watch.begin(s.node, w.ranges) {
			continue // a range may have changed before the watch started
		}
		until = w.tier.beforeWait(c, w.near.beforeWait(c, w.nextCheck(until)))
		if err := w.tier.watcher(&watch, len(w.ranges)+w.asleep).wait(c, until, w.bytes > 0); err != nil {
			return nil, err
		}
	}
}

// recheckACLs is the longest time between two passes while ACLs are enforced.
const recheckACLs = time.Second

// nextCheck returns until, or the earlier time at which the ACLs must be checked again.
func (w *fetch) nextCheck(until time.Time) time.Time {
	if w.conn.server.node.State().Access().Mode() == acl.Enforce && time.Until(until) > recheckACLs {
		return time.Now().Add(recheckACLs)
	}
	return until
}

// enough reports whether the result of the last pass can be returned before the deadline.
func (w *fetch) enough() bool {
	want, have := min(int(w.req.MinBytes), w.limit()), w.bytes-w.gapBytes
	return w.final || w.behind && w.bytes > 0 || have >= want && (have > 0 || !w.promoting) ||
		len(w.ranges)+w.asleep == 0
}

// limit returns the maximum record bytes of this response.
func (w *fetch) limit() int { return max(min(int(w.req.MaxBytes), w.conn.fetches.limit, w.quota), 0) }

// attempt reserves memory and encodes a response from the current state. While memory is short, a client gets a large
// response only if it has read the last one quickly.
func (w *fetch) attempt() (*buffer, error) {
	c, s := w.conn, w.conn.server
	contended := s.responses.contended()
	if contended || c.fetches.size == 0 {
		if out := w.attemptSmall(); out != nil {
			return out, nil
		}
	}
	if contended && c.fetches.reading != knownFast {
		w.quota = min(w.quota, pieceBytes)
	}
	reserved := max(w.limit(), min(w.largestBatch(), int(s.responses.size/4)))
	if err := w.memory.acquire(c.ctx, int64(reserved), c.fetches.reading); err != nil {
		return nil, err
	}
	out := s.pool.get(min(cmp.Or(c.fetches.size, w.asked()), reserved)) // one that grows is copied several times
	w.passInTurn(out)
	w.memory.resize(int64(min(cap(out.b), max(reserved, len(out.b)))))
	return out, nil
}

// asked returns the record bytes that the request allows for all its ranges together.
func (w *fetch) asked() (bytes int) {
	for i := range w.req.Topics {
		for _, p := range w.req.Topics[i].Partitions {
			bytes += max(int(p.PartitionMaxBytes), 0)
		}
	}
	return bytes
}

// smallFetch is the most record bytes that a fetch may read without waiting for the budget.
const smallFetch = 32 << 10

// attemptSmall lets a consumer that has almost caught up pass all waiting fetches, and spares a new connection a large
// buffer. It returns nil if more than smallFetch bytes are available.
func (w *fetch) attemptSmall() *buffer {
	out := w.conn.server.pool.get(1 << minClass)
	w.small = true
	w.pass(out)
	if w.small = false; w.behind {
		w.free(out)
		return nil
	}
	w.memory.resize(int64(cap(out.b)))
	return out
}

// largestBatch returns the highest max.message.bytes of the topics that a pass reads. The first batch of a response can
// be that large, whatever the limits of the request.
func (w *fetch) largestBatch() (size int) {
	state, entry := w.conn.server.node.State(), 0
	for i := range w.req.Topics {
		t := &w.req.Topics[i]
		if entry += len(t.Partitions); !w.readsAny(entry-len(t.Partitions), entry) {
			continue
		}
		if topic, _ := (topicRef{t.Topic, t.TopicID, w.frame.version >= 13}).in(state); topic != nil {
			size = max(size, topicconfig.ParseProduce(topic.Settings()).MaxBatch)
		}
	}
	return size
}

// pass reads every range that is awake, and encodes the results into out.
func (w *fetch) pass(out *buffer) {
	state, unready := w.conn.server.metadata()
	v := w.conn.viewAt(state)
	e := fetchEncoder{encoder: encoder{b: out.b[:0], version: w.frame.version}, committed: w.req.IsolationLevel == 1}
	w.bytes, w.final, w.promoting, w.leadBy, w.outdated, w.missing = 0, false, false, false, false, false
	w.ranges, w.leaders, w.doubtful, w.reads = w.ranges[:0], w.leaders[:0], w.doubtful[:0], w.reads[:0]
	w.near.followed, w.behind, w.gapBytes = w.near.followed[:0], false, 0
	w.entry, w.turn, w.tier = 0, turn{first: w.turn.first, spare: w.turn.spare}, tierFetch{}
	w.detour = fetchDetour{step: w.conn.detour.Due(kmsg.Fetch, w.frame.version)}
	clear(w.read)
	if w.asleep > 0 {
		w.frame.note(false)
	}
	e.session = w.sessionID()
	e.begin(w.frame.corr, 0, len(w.req.Topics))
	for i := range w.req.Topics {
		w.passTopic(&e, v, &w.req.Topics[i], unready)
	}
	e.end(w.leaders)
	out.b = e.b
}

// passTopic is the part of a pass for one topic of the request.
func (w *fetch) passTopic(e *fetchEncoder, v *view, t *kmsg.FetchRequestTopic, refused error) {
	ref := topicRef{t.Topic, t.TopicID, w.frame.version >= 13}
	var topic *fsm.Topic
	if w.readsAny(w.entry, w.entry+len(t.Partitions)) {
		if topic, _ = ref.in(v.state); refused == nil {
			refused = w.conn.fetches.readable.authorize(w.frame, v.state, ref, topic)
		}
	}
	e.topic(ref, len(t.Partitions))
	for j := range t.Partitions {
		p := &t.Partitions[j]
		if marks, asleep := w.sleeping(w.entry); asleep {
			e.quiet(p.Partition, marks)
			w.entry++
			continue
		}
		w.saw(quiet.Unknown, false)
		switch e.open(p.Partition); {
		case refused != nil:
			w.fail(e, v, vtop.Range{}, refused)
		case !hasRange(topic, p.Partition):
			w.absent(e, v, ref, p.Partition)
		default:
			w.part(e, v, vtop.Range{Topic: topic.ID, Index: p.Partition}, t, p)
		}
		w.entry++
	}
	e.endTopic()
}

// absent encodes the error for a range that is not in the metadata.
func (w *fetch) absent(e *fetchEncoder, v *view, ref topicRef, index int32) {
	_, known := ref.in(v.state)
	err := ref.noRange(known, index)
	if !v.state.Deleted(ref.id) {
		if !w.frame.refreshed {
			w.missing = true
			e.close(w.conn.server.code(classRead, err), -1, -1, fetchTail{})
			return
		}
		err = w.frame.unlessOutdated(err)
	}
	w.fail(e, v, vtop.Range{}, err)
}

// part reads one range directly into the response.
func (w *fetch) part(e *fetchEncoder, v *view, r vtop.Range, t *kmsg.FetchRequestTopic,
	p *kmsg.FetchRequestTopicPartition) {
	w.ranges = append(w.ranges, r)
	hint, refused := w.detourOf(v, r, p)
	if refused {
		w.refuseForDetour(e, hint)
		return
	}
	room, atLeastOne := w.room(r)
	spec := vtop.FetchSpec{
		Offset:           vtop.Offset(p.FetchOffset),
		MaxBytes:         max(min(int(p.PartitionMaxBytes), room), 0),
		AtLeastOne:       atLeastOne,
		ClientEpoch:      w.clientEpoch(r, p.CurrentLeaderEpoch), // -1 before v9
		LastFetchedEpoch: vtop.Epoch(p.LastFetchedEpoch),         // -1 before v12
		Committed:        e.committed,
	}
	tiered := w.tier.admit(w.conn, v, r, &spec)
	var referred *fsm.Node
	read := func(spec vtop.FetchSpec, dst []byte) (result vtop.FetchResult, err error) {
		result, referred, err = w.near.read(v, r, spec, dst)
		return result, err
	}
	result, err := readPastGaps(w.frame.version, spec, e.b, read)
	if w.frame.client == imports.ClientID {
		if at := imports.GivenUp(v.node.State(), r, spec); at != nil {
			result, err = vtop.FetchResult{Dst: e.b, HighWatermark: -1, LogStart: -1, Diverging: at}, nil
		}
	}
	if errors.Is(err, vtop.ErrOffsetOutOfRange) && spec.Offset > result.LogStart {
		err = w.aboveTheEnd(r, err)
	} else if readNewerEpoch(v.node, r, spec.ClientEpoch, err) && w.confirmed[r] == nil {
		err = w.aboveTheEnd(r, vtop.ErrOffsetOutOfRange)
	}
	if err != nil {
		ref := topicRef{t.Topic, t.TopicID, w.frame.version >= 13}
		w.fail(e, v, r, ref.checkDeleted(w.conn.server.node.State(), err))
		return
	}
	n := len(result.Dst) - len(e.b)
	e.b = result.Dst
	if w.bytes += n; tiered {
		w.tier.bytes += n
	}
	if b := batch.Batch(e.b[e.records:]); n > 0 && !b[:b.Size()].HasRecordFrom(spec.Offset) {
		w.gapBytes += n // readPastGaps begins with such a batch only if no record follows
	}
	if next, behind := w.noteAvailable(r, spec.Offset, e.b[e.records:], visibleEnd(spec, result)); behind {
		w.noteBehind(position{t, p.Partition, next}, n, !atLeastOne && room < int(p.PartitionMaxBytes))
	}
	w.final = w.final || result.Diverging != nil || referred != nil
	if referred != nil {
		e.refer(int32(referred.Broker))
		hint = cmp.Or(hint, w.referralHint(v, r, referred))
	}
	w.frame.note(false)
	if spec.Offset > result.HighWatermark && result.Diverging == nil {
		result.HighWatermark = -1 // this leader is new, and the client may have seen a higher value (I7)
	}
	if referred == nil {
		w.saw(quiet.Of(result), n > 0)
	}
	e.abort(result.Aborted)
	e.close(0, result.HighWatermark, result.LogStart, fetchTail{diverging: result.Diverging, leader: hint})
	e.lastStable(result.LastStable())
	if n > 0 {
		w.reads = append(w.reads, rangeRead{r: r, from: spec.Offset, at: e.records, bytes: n})
	}
}

// visibleEnd returns the offset below which a consumer gets records, or -1 if it is not known.
func visibleEnd(spec vtop.FetchSpec, result vtop.FetchResult) vtop.Offset {
	if spec.Committed {
		return result.LastStable()
	}
	return result.HighWatermark
}

// noteAvailable compares the batches that were read from an offset with visibleEnd. It returns the offset after them,
// and whether more records are available there.
func (w *fetch) noteAvailable(r vtop.Range, from vtop.Offset, batches []byte, high vtop.Offset) (vtop.Offset, bool) {
	if from >= high && len(batches) == 0 || w.read[r] {
		return from, false
	}
	if w.read == nil {
		w.read = map[vtop.Range]bool{}
	}
	w.read[r] = true
	for size := 0; len(batches) > 0; batches = batches[size:] {
		size, from = firstBatches(batches)
	}
	return from, from < high
}

// aboveTheEnd returns the error for an offset or an epoch above the end of this node's log.
func (w *fetch) aboveTheEnd(r vtop.Range, err error) error {
	unconfirmed, asked := w.confirmed[r]
	switch {
	case !asked:
		w.doubtful = append(w.doubtful, r)
	case unconfirmed != nil:
		return unconfirmed
	}
	return err
}

// verify resolves what the last pass left uncertain. It gets permits for follower reads, catches up with the metadata,
// and confirms that this node still leads the doubtful ranges. The next pass uses the results.
func (w *fetch) verify() {
	if w.near.needsPermits() {
		w.near.renew(w.conn)
	}
	if w.outdated {
		w.caughtUp = true
		_ = w.conn.server.catchUp(w.conn.ctx) // if the Raft leader does not respond, use the local metadata
	}
	if w.missing {
		w.frame.refresh()
	}
	if len(w.doubtful) == 0 {
		return
	}
	if w.confirmed == nil {
		w.confirmed = make(map[vtop.Range]error, len(w.doubtful))
	}
	for i, err := range w.conn.server.node.Confirm(w.conn.ctx, w.doubtful) {
		w.confirmed[w.doubtful[i]] = err
	}
}

// fail ends a partition with an error and discards any records already encoded for it.
func (w *fetch) fail(e *fetchEncoder, v *view, r vtop.Range, err error) {
	e.b = e.b[:e.records]
	w.reads = append(w.reads, rangeRead{r: r, failed: true})
	code := w.conn.server.code(classRead, err)
	notLeader := errors.Is(err, vtop.ErrNotLeader) && w.confirmed[r] == nil // else Confirm checked the metadata
	switch {
	case notLeader && !w.caughtUp && w.conn.needsCatchUp(r):
		w.outdated = true
	case notLeader && time.Since(w.frame.at) < w.conn.server.cfg.LeaderWait && w.conn.server.leaderComing(r):
		w.promoting, w.leadBy = true, true
	case errors.Is(err, vtop.ErrNotReady):
		w.promoting = true
	default:
		w.final = true
		w.conn.server.metrics.failed(kmsg.Fetch, code)
		w.frame.note(true)
	}
	e.close(code, -1, -1, fetchTail{leader: w.hint(v, r, code)})
}

// hint returns the leader to send with an error code, and adds its address to the response (KIP-951).
func (w *fetch) hint(v *view, r vtop.Range, code int16) *leaderHint {
	if w.frame.version < 16 || !carriesLeaderHint(code) {
		return nil
	}
	hint, ok := v.hint(r, code)
	if !ok {
		return nil
	}
	if !slices.ContainsFunc(w.leaders, func(b broker) bool { return b.id == hint.leader }) {
		if b, ok := v.broker(hint.leader); ok {
			w.leaders = append(w.leaders, b)
		}
	}
	return &hint
}

// answerEmpty responds to a client whose session is refused, or that is over its quota. The response has no ranges,
// which clients accept because it has an error or a throttle time.
func (w *fetch) answerEmpty(code int16, owed time.Duration) error {
	out := w.empty(code)
	defer w.conn.server.pool.put(out)
	patchThrottle(w.frame, out.b, owed)
	return w.conn.flush(out)
}

// empty encodes a response without ranges.
func (w *fetch) empty(code int16) *buffer {
	out := w.conn.server.pool.get(1 << minClass)
	e := fetchEncoder{encoder: encoder{b: out.b, version: w.frame.version}}
	if code == 0 {
		e.session = w.sessionID()
	}
	e.begin(w.frame.corr, code, 0)
	e.end(nil)
	out.b = e.b
	return out
}

// watcher waits for changes to a set of ranges.
type watcher struct {
	wake chan struct{}
	end  func()
	// hurry and detour, if set, also end a wait.
	hurry, detour <-chan struct{}
}

// begin starts the watch if necessary, and reports whether it was already running.
func (w *watcher) begin(node Node, ranges []vtop.Range) bool {
	if w.end != nil {
		return true
	}
	if w.wake == nil {
		w.wake = make(chan struct{}, 1)
	}
	w.end = node.Watch(ranges, w.wake)
	return false
}

func (w *watcher) stop() {
	if w.end != nil {
		w.end()
	}
}

// gatherPause lets records accumulate while there are fewer than MinBytes, so that each does not cost another pass.
const gatherPause = 2 * time.Millisecond

// wait returns when a range changes, the deadline passes, the server shuts down or the connection closes.
func (w *watcher) wait(c *conn, until time.Time, gather bool) error {
	c.pacer.timer.Reset(time.Until(until))
	defer c.pacer.timer.Stop()
	select {
	case <-w.wake:
	case <-w.hurry:
	case <-w.detour:
	case <-c.pacer.timer.C:
		return nil
	case <-c.server.draining:
		return nil
	case <-c.ctx.Done():
		return context.Cause(c.ctx)
	}
	if !gather {
		return nil
	}
	c.pacer.timer.Reset(min(gatherPause, time.Until(until)))
	select {
	case <-c.pacer.timer.C:
	case <-c.ctx.Done():
		return context.Cause(c.ctx)
	}
	return nil
}
