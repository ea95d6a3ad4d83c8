package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/share"
)

// shareRequestTime limits a request of a shareSession. It is longer than a leader waits for the metadata.
const shareRequestTime = 10 * time.Second

// closesSession is the epoch of a session's last request.
const closesSession = -1

// shareSession is the session of a worker with one leader. Its requests ignore the end of their context: the records of
// a response that nobody reads would lose a delivery.
type shareSession struct {
	client        *kgo.Client
	leader        int32
	group, member string
	topic         [16]byte

	// epoch is that of the next request, and ranges are those that the leader knows.
	epoch  int32
	ranges []int32
	// unread has the parts of the last response that have records.
	unread []kmsg.ShareFetchResponseTopicPartition
	// held has the locked offsets of each range, with the verdict on those that were written. It is 0 for the others.
	held map[int32]map[int64]Verdict
	// lockedAt is when the oldest lock began or was renewed. renewedAt includes failed renewals, and unrenewed is the
	// error of the last one.
	lockedAt, renewedAt time.Time
	unrenewed           error
	lockTime            time.Duration
}

// fetch locks at most limit records. It may do that even if it returns the error of a range.
func (s *shareSession) fetch(ctx context.Context, ranges []int32, limit int32, maxWait time.Duration) error {
	err := s.fetchOnce(ctx, ranges, limit, maxWait)
	if errors.Is(err, kerr.ShareSessionNotFound) && s.epoch == 0 { // its connection was idle during a long job
		return s.fetchOnce(ctx, ranges, limit, maxWait)
	}
	return err
}

func (s *shareSession) fetchOnce(ctx context.Context, ranges []int32, limit int32, maxWait time.Duration) error {
	if s.leader < 0 {
		return kerr.LeaderNotAvailable
	}
	req := kmsg.NewPtrShareFetchRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch = &s.group, &s.member, s.epoch
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(maxWait.Milliseconds()), 1, rangeBytes
	req.MaxRecords, req.BatchSize, req.ShareAcquireMode = limit, limit, 1 // the limit is strict
	req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: s.topic}}
	for _, index := range ranges {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: index})
	}
	gone := slices.DeleteFunc(s.ranges, func(index int32) bool { return slices.Contains(ranges, index) })
	if s.ranges = ranges; len(gone) > 0 && s.epoch > 0 {
		req.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{{TopicID: s.topic, Partitions: gone}}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shareRequestTime)
	defer cancel()
	resp, err := req.RequestWith(ctx, s.client.Broker(int(s.leader)))
	if err == nil {
		err = refusalOf(resp.ErrorCode, resp.ErrorMessage)
	}
	if s.advance(err); err != nil {
		return err
	}
	s.lockTime = time.Duration(resp.AcquisitionLockTimeoutMillis) * time.Millisecond
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err = cmp.Or(err, refusalOf(p.ErrorCode, p.ErrorMessage)); len(p.AcquiredRecords) > 0 {
				s.hold(p)
			}
		}
	}
	return err
}

// advance counts a request. After an error of the complete request, the next fetch opens the session again.
func (s *shareSession) advance(err error) {
	if s.epoch++; err != nil || s.epoch < 0 {
		s.epoch = 0
	}
}

func (s *shareSession) hold(p kmsg.ShareFetchResponseTopicPartition) {
	if s.holds() == 0 {
		s.held, s.unrenewed = map[int32]map[int64]Verdict{}, nil
		s.lockedAt, s.renewedAt = time.Now(), time.Now()
	}
	if s.held[p.Partition] == nil {
		s.held[p.Partition] = map[int64]Verdict{}
	}
	for _, locked := range p.AcquiredRecords {
		for offset := locked.FirstOffset; offset <= locked.LastOffset; offset++ {
			s.held[p.Partition][offset] = 0
		}
	}
	s.unread = append(s.unread, p)
}

// each visits the locked records of the last response, and keeps their verdicts. Its batches have other records too.
func (s *shareSession) each(d *Decoder, topic string, visit func(*Record) (Verdict, error)) error {
	parts := s.unread
	s.unread = nil
	for _, p := range parts {
		held := s.held[p.Partition]
		visitHeld := func(r *Record) (err error) {
			if verdict, locked := held[r.Offset]; locked && verdict == 0 {
				if verdict, err = visit(r); err == nil {
					held[r.Offset] = verdict
				}
			}
			return err
		}
		for b, err := range batch.All(p.Records) {
			if err == nil {
				err = b.CheckStored()
			}
			if err == nil {
				err = d.Each(topic, p.Partition, b, visitHeld)
			}
			if Malformed(err) {
				return fmt.Errorf("can't decode %s/%d at or after offset %d: %w", topic, p.Partition,
					p.AcquiredRecords[0].FirstOffset, err)
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

// acknowledged is the outcome for the records of one range.
type acknowledged struct {
	index   int32
	records int64
	err     error
}

var errUnanswered = errors.New("the response lacks the range")

// acknowledge sends the verdicts on the written records, and forgets those.
func (s *shareSession) acknowledge(ctx context.Context) []acknowledged {
	out := s.send(ctx, func(v Verdict) Verdict { return v })
	for _, held := range s.held {
		maps.DeleteFunc(held, func(_ int64, v Verdict) bool { return v != 0 })
	}
	return out
}

// renew asks for another lock time for all held records.
func (s *shareSession) renew(ctx context.Context) {
	s.renewedAt, s.unrenewed = time.Now(), nil
	for _, r := range s.send(ctx, func(Verdict) Verdict { return renew }) {
		s.unrenewed = cmp.Or(s.unrenewed, r.err)
	}
	if s.unrenewed == nil {
		s.lockedAt = s.renewedAt
	}
}

// release ends the remaining locks, whose deliveries count. It returns their number.
func (s *shareSession) release(ctx context.Context) (records int64) {
	for _, r := range s.send(ctx, func(Verdict) Verdict { return Release }) {
		records += r.records // after an error, the locks have ended or will expire
	}
	s.held = nil
	return records
}

// handBack ends the session and its locks. It reports whether their deliveries are undone, which an older node refuses.
func (s *shareSession) handBack(ctx context.Context) (undone bool) {
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.UnknownTags.Set(share.HandBackTag, nil)
	if _, err := s.ask(ctx, req); err != nil {
		return false
	}
	req = kmsg.NewPtrShareAcknowledgeRequest()
	req.ShareSessionEpoch, s.epoch, s.held = closesSession, 0, nil
	_, _ = s.ask(ctx, req) // the end of the connection has the same effect
	return true
}

// holds counts the held records.
func (s *shareSession) holds() (records int64) {
	for _, held := range s.held {
		records += int64(len(held))
	}
	return records
}

// send acknowledges each held record with what choose returns for its verdict. It leaves out those for which that is 0.
func (s *shareSession) send(ctx context.Context, choose func(Verdict) Verdict) (out []acknowledged) {
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.ShareSessionEpoch, req.IsRenewAck = s.epoch, choose(0) == renew
	req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{TopicID: s.topic}}
	for index, held := range s.held {
		if p, result := verdictsOf(index, held, choose); result.records > 0 {
			req.Topics[0].Partitions, out = append(req.Topics[0].Partitions, p), append(out, result)
		}
	}
	if len(out) == 0 {
		return nil
	}
	results, err := s.ask(ctx, req)
	s.advance(err)
	for i := range out {
		var answered bool
		if out[i].err, answered = results[out[i].index]; !answered || err != nil {
			out[i].err = cmp.Or(err, errUnanswered)
		}
	}
	return out
}

// ask returns the result for each range.
func (s *shareSession) ask(ctx context.Context, req *kmsg.ShareAcknowledgeRequest) (map[int32]error, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shareRequestTime)
	defer cancel()
	req.GroupID, req.MemberID = &s.group, &s.member
	resp, err := req.RequestWith(ctx, s.client.Broker(int(s.leader)))
	if err != nil {
		return nil, err
	}
	if resp.AcquisitionLockTimeoutMillis > 0 && req.IsRenewAck {
		s.lockTime = time.Duration(resp.AcquisitionLockTimeoutMillis) * time.Millisecond
	}
	results := map[int32]error{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			results[p.Partition] = refusalOf(p.ErrorCode, p.ErrorMessage)
		}
	}
	return results, refusalOf(resp.ErrorCode, resp.ErrorMessage)
}

func verdictsOf(index int32, held map[int64]Verdict, choose func(Verdict) Verdict) (
	p kmsg.ShareAcknowledgeRequestTopicPartition, n acknowledged) {
	p.Partition, n.index = index, index
	for _, offset := range slices.Sorted(maps.Keys(held)) {
		verdict, runs := int8(choose(held[offset])), p.AcknowledgementBatches
		if verdict == 0 {
			continue
		}
		n.records++
		if last := len(runs) - 1; last >= 0 && runs[last].LastOffset == offset-1 &&
			runs[last].AcknowledgeTypes[0] == verdict {
			runs[last].LastOffset = offset
			continue
		}
		p.AcknowledgementBatches = append(runs, kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
			FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{verdict}})
	}
	return p, n
}
