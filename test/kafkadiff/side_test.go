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
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/test/harness"
)

// Timestamps in scripts count from timeT, which is a few hours before the test began.
var (
	began = time.Now().UnixMilli()
	timeT = began - (6 * time.Hour).Milliseconds()
)

// side is one script on one server. Scripts name epochs, offsets, ids and sizes in relative terms, such as "the
// previous epoch", because the numbers may differ between the servers. A side translates in both directions.
type side struct {
	server *server
	prefix string // of all names, so that scripts don't meet
	step   step   // the current one
	err    error  // the first failure of a request that the tester itself needs

	topicID   [16]byte
	ranges    []*rangeState
	producers []int64 // the ids
	// committed has the ranges for which the group has an offset, and is nil until the script tries to commit one.
	committed map[int32]bool
	// compactions counts the finished ones. The first decides whether tombstones expire, because Kafka fixes the
	// deadline of a tombstone when it first sees it.
	compactions      int
	tombstonesExpire bool

	members    [membersPerScript]*member // nil while one is stopped
	topicNames map[[16]byte]string       // by id; nil until the first member starts

	shares      beginShares
	workers     [workersPerScript]*worker // nil until a step needs one
	workerCount int
	// returning has the records that a worker has abandoned, until one gets them again.
	returning deliveries
	// suspects has the records that have failed in half of their deliveries, until a worker gets them.
	suspects deliveries
	// expected is the number of records that vtop has delivered in this step. It is 0 on the side of vtop.
	expected int

	transactions bool // the script has them
	writers      [writersPerScript]identity
	// hasAdded says that a writer has asked to add something to its open transaction, as the first generation does.
	hasAdded [writersPerScript]bool
	// lastEnded has the producer of the last transaction that its client or a timeout has ended.
	lastEnded [writersPerScript]identity
}

// rangeState is what a side knows about one range.
type rangeState struct {
	epochs  []int32        // the leader epoch after the creation, and after each restart
	edges   map[int64]bool // the offsets at which a server may have begun a segment
	senders [producersPerScript]sender
	writers [writersPerScript]sender
	// strayed says that a writer's batch of another epoch or transaction was refused, and none was stored since.
	strayed [writersPerScript]bool
	// compacted is the offset below which the log was compacted.
	compacted int64
	// emptyAtRestart is set once the range has had a restart with all of its records deleted.
	emptyAtRestart bool
	read           *contents // nil if the log may have changed
}

// contents is a log as a consumer reads it.
type contents struct {
	start, end int64
	batches    []batch.Batch
}

// The names of a script, without its prefix.
const (
	theTopic   = "topic"
	otherTopic = "absent"
	theGroup   = "group"
)

func (s *side) name(name string) string { return s.prefix + name }

// target names a range. The topic may be absent, and the index may be too high.
type target struct {
	Range  int32
	Absent bool
}

func anyTarget(r *rand.Rand, ranges int) target {
	if chance(r, 3) {
		return target{Range: int32(ranges)}
	}
	return target{Range: r.Int32N(int32(ranges)), Absent: chance(r, 3)}
}

func (s *side) topic(t target) (string, [16]byte) {
	if t.Absent {
		return s.name(otherTopic), [16]byte{1, 2, 3}
	}
	return s.name(theTopic), s.topicID
}

// existing returns the index, or 0 if the topic has no such range.
func (s *side) existing(index int32) int32 {
	if index < 0 || int(index) >= len(s.ranges) {
		return 0
	}
	return index
}

func (s *side) state(index int32) *rangeState { return s.ranges[s.existing(index)] }

// send sends the request of the current step, in the step's version and as its user. The response is nil if the server
// has closed the connection.
func (s *side) send(req kmsg.Request) kmsg.Response {
	req.SetVersion(s.step.version)
	resp, _ := s.server.ask(s.user(), req)
	return resp
}

func (s *side) user() string {
	if s.step.asGuest {
		return guest
	}
	return admin
}

// ask is send for an action that needs nothing from the response.
func (s *side) ask(req kmsg.Request) answer { return s.answer(s.send(req)) }

// change is ask for a request that changes the metadata.
func (s *side) change(req kmsg.Request) answer {
	resp := s.send(req)
	s.fail(s.server.settle())
	return s.answer(resp)
}

func (s *side) fail(err error) {
	if s.err == nil && err != nil {
		s.err = err
	}
}

// query sends a request for the tester's own needs.
func query[Resp kmsg.Response](s *side, version int16, req kmsg.Request) (Resp, error) {
	req.SetVersion(version)
	resp, err := s.server.ask(admin, req)
	typed, _ := resp.(Resp)
	return typed, err
}

// await repeats check until it succeeds. It pauses longer each time, because hundreds of scripts may be waiting.
func (s *side) await(what string, check func() error) {
	limit := harness.NewLimit(patience)
	for pause := 20 * time.Millisecond; s.err == nil; pause = min(pause*2, time.Second) {
		err := check()
		if err == nil {
			return
		}
		if limit.Over() {
			s.fail(fmt.Errorf("%s: timed out: %w", what, err))
		}
		time.Sleep(pause)
	}
}

// awaitLeader waits until the topic and the group are served, and notes the epoch of each range.
func (s *side) awaitLeader() {
	for i, state := range s.ranges {
		s.await("wait for a leader", func() error {
			end, err := s.listOffset(int32(i), -1)
			if err == nil {
				state.epochs, state.edges[end.Offset], state.read = append(state.epochs, end.LeaderEpoch), true, nil
			}
			return err
		})
	}
	s.await("wait for the coordinator", func() error {
		// Kafka creates its offsets topic for the first FindCoordinator request.
		_, err := query[kmsg.Response](s, 3, &kmsg.FindCoordinatorRequest{CoordinatorKey: s.name(theGroup)})
		if err != nil {
			return err
		}
		resp, err := query[*kmsg.OffsetFetchResponse](s, 7, &kmsg.OffsetFetchRequest{Group: s.name(theGroup)})
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	if s.transactions {
		s.awaitTransactions()
	}
}

func (s *side) listOffset(index int32, at int64) (p kmsg.ListOffsetsResponseTopicPartition, err error) {
	resp, err := query[*kmsg.ListOffsetsResponse](s, 7, listOffsetsRequest(s.name(theTopic), index, -1, at))
	if err != nil {
		return p, err
	}
	p = resp.Topics[0].Partitions[0]
	return p, kerr.ErrorForCode(p.ErrorCode)
}

func (s *side) end(index int32) int64 {
	end, err := s.listOffset(s.existing(index), -1)
	s.fail(err)
	return end.Offset
}

// contents returns the log of a range.
func (s *side) contents(index int32) *contents {
	state := s.state(index)
	if state.read == nil {
		var err error
		state.read, err = s.readAll(s.existing(index))
		s.fail(err)
	}
	return state.read
}

// readAll fetches a range from its start to its end.
func (s *side) readAll(index int32) (*contents, error) {
	start, err := s.listOffset(index, -2)
	c := &contents{start: start.Offset, end: start.Offset + 1}
	for at := c.start; err == nil && at < c.end; {
		got, err := s.fetchFrom(index, at, 0)
		if err != nil {
			return c, err
		}
		batches := completeBatches(got.RecordBatches)
		if c.end = got.HighWatermark; got.ErrorCode != 0 || at < c.end && endOf(batches) <= at {
			return c, errors.Join(fmt.Errorf("a consumer is stuck at offset %d of %d", at, c.end),
				kerr.ErrorForCode(got.ErrorCode))
		}
		c.batches, at = append(c.batches, batches...), max(at, endOf(batches))
	}
	return c, err
}

func (s *side) fetchFrom(index int32, at int64, isolation int8) (*kmsg.FetchResponseTopicPartition, error) {
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = index, at, noLimit
	req.Topics = []kmsg.FetchRequestTopic{{Topic: s.name(theTopic), Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	req.MinBytes, req.IsolationLevel = 0, isolation
	resp, err := query[*kmsg.FetchResponse](s, 12, req)
	if err != nil {
		return nil, err
	}
	return &resp.Topics[0].Partitions[0], nil
}

// readCommitted returns what franz-go gives a read_committed application, one line for each record, and the last
// stable offset.
func (s *side) readCommitted(index int32) (records string, stable int64) {
	var lines strings.Builder
	for at := s.contents(index).start; ; {
		got, err := s.fetchFrom(index, at, 1)
		if s.fail(err); err != nil {
			return "", 0
		}
		p, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: at, IsolationLevel: kgo.ReadCommitted()},
			got, decompressor, nil)
		for _, r := range p.Records {
			fmt.Fprintf(&lines, "%d key=%s value=%s\n", r.Offset, digest(r.Key), digest(r.Value))
		}
		if s.fail(p.Err); next <= at {
			return fmt.Sprintf("%sstops at %d\n", &lines, at), got.LastStableOffset
		}
		at = next
	}
}

// from returns the batches that end above an offset.
func (c *contents) from(offset int64) []batch.Batch {
	return slices.DeleteFunc(slices.Clone(c.batches), func(b batch.Batch) bool { return int64(b.LastOffset()) < offset })
}

// completeBatches splits the records of a fetch. Kafka may end them with a part of a batch, which clients ignore.
func completeBatches(records []byte) (out []batch.Batch) {
	for len(records) >= batch.HeaderSize && batch.Batch(records).Size() <= len(records) {
		size := batch.Batch(records).Size()
		out, records = append(out, records[:size:size]), records[size:]
	}
	return out
}

func endOf(batches []batch.Batch) int64 {
	if len(batches) == 0 {
		return 0
	}
	return int64(batches[len(batches)-1].LastOffset()) + 1
}

func sizeOf(batches []batch.Batch) (size int) {
	for _, b := range batches {
		size += len(b)
	}
	return size
}

var decompressor = kgo.DefaultDecompressor()

// decode returns the records from an offset on, as franz-go gives them to an application that wants markers.
func decode(batches []batch.Batch, from int64) ([]*kgo.Record, error) {
	p, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: from, KeepControlRecords: true},
		&kmsg.FetchResponseTopicPartition{RecordBatches: slices.Concat(batches...)}, decompressor, nil)
	return p.Records, p.Err
}

func isMarker(r *kgo.Record) bool { return r.Attrs.IsControl() }

// position is an offset in relative terms.
type position struct {
	eighths int64 // of the way from the log start to the end
	plus    int64
}

func anyPosition(r *rand.Rand) position {
	if chance(r, 60) {
		return position{eighths: r.Int64N(9)}
	}
	return oneOf(r, position{0, 0}, position{0, 0}, position{0, -1}, position{0, 1}, position{8, -1}, position{8, 0},
		position{8, 1})
}

func (p position) String() string {
	at := map[int64]string{0: "start", 8: "end"}[p.eighths]
	if at == "" {
		at = fmt.Sprintf("%d/8", p.eighths)
	}
	if p.plus != 0 {
		at += fmt.Sprintf("%+d", p.plus)
	}
	return at
}

func (s *side) offset(index int32, p position) int64 {
	c := s.contents(index)
	return c.start + (c.end-c.start)*p.eighths/8 + p.plus
}

// epoch is a leader epoch in relative terms. The empty string means none.
type epoch string

const futureEpoch = 1_000_000

func anyEpoch(r *rand.Rand) epoch {
	return oneOf[epoch](r, "", "current", "current", "previous", "previous", "first", "first", "future")
}

// usualEpoch is for the field with the client's current epoch, where most other values end the request early.
func usualEpoch(r *rand.Rand) epoch {
	if chance(r, 15) {
		return anyEpoch(r)
	}
	return oneOf[epoch](r, "", "current")
}

func (s *side) epoch(index int32, e epoch) int32 {
	epochs := s.state(index).epochs
	return map[epoch]int32{"": -1, "first": epochs[0], "previous": epochs[max(len(epochs)-2, 0)],
		"current": epochs[len(epochs)-1], "future": futureEpoch}[e]
}

// epochName names a leader epoch after the number of restarts before it.
func (s *side) epochName(index, e int32) string {
	if e < 0 || e == futureEpoch || len(s.ranges) == 0 {
		return fmt.Sprint(e)
	}
	if i := slices.Index(s.state(index).epochs, e); i >= 0 {
		return fmt.Sprintf("epoch#%d", i)
	}
	return fmt.Sprintf("%d, which is none of %s's epochs %v", e, s.server.name, s.state(index).epochs)
}

// timeName names a timestamp. Those that a server or the tester took from the clock cannot be equal.
func timeName(ms int64) string {
	switch {
	case ms < 0:
		return fmt.Sprint(ms)
	case ms >= began && ms <= time.Now().UnixMilli():
		return "now"
	}
	return fmt.Sprintf("T%+d", ms-timeT)
}

func (s *side) producerName(id int64) string {
	if i := slices.Index(s.producers, id); i >= 0 {
		return fmt.Sprintf("producer#%d", i+1)
	}
	return fmt.Sprint(id)
}
