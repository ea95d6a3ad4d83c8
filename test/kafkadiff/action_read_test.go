//go:build cluster

package kafkadiff

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
)

// fetch reads from one range, and with Both also from the start of the other one.
type fetch struct {
	target
	Both                 bool
	From                 position
	RangeLimit, Limit    limit
	Epoch, LastEpoch     epoch
	MinBytes, WaitMillis int32
	Committed, Session   bool
}

// limit is a number of bytes: the size of the next few batches, plus a few. The zero value means no limit.
type limit struct{ batches, plus int }

const noLimit = 16 << 20

func (l limit) String() string { return fmt.Sprintf("%dbatches%+dB", l.batches, l.plus) }

func (l limit) bytes(next []batch.Batch) int32 {
	if l == (limit{}) {
		return noLimit
	}
	return int32(max(sizeOf(next[:min(l.batches, len(next))])+l.plus, 0))
}

func anyFetch(r *rand.Rand, ranges int) action {
	anyLimit := func() limit { return sometimes(r, 35, limit{r.IntN(4), oneOf(r, -1, 0, 1, 70)}) }
	f := fetch{target: anyTarget(r, ranges), From: anyPosition(r), RangeLimit: anyLimit(), Limit: anyLimit(),
		Epoch: usualEpoch(r), LastEpoch: sometimes(r, 40, anyEpoch(r)), MinBytes: oneOf[int32](r, 0, 1, 1, 1<<20),
		WaitMillis: sometimes[int32](r, 20, 20), Committed: chance(r, 30), Session: chance(r, 10)}
	f.Both = ranges == 2 && f.Range < 2 && chance(r, 50)
	return f
}

func (f fetch) request(s *side) *kmsg.FetchRequest {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset = f.Range, s.offset(f.Range, f.From)
	p.CurrentLeaderEpoch, p.LastFetchedEpoch = s.epoch(f.Range, f.Epoch), s.epoch(f.Range, f.LastEpoch)
	next := s.contents(f.Range).from(p.FetchOffset)
	p.PartitionMaxBytes = f.RangeLimit.bytes(next)
	t := kmsg.FetchRequestTopic{Partitions: []kmsg.FetchRequestTopicPartition{p}}
	if t.Topic, t.TopicID = s.topic(f.target); f.Both {
		p = kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = 1-f.Range, s.contents(1-f.Range).start, noLimit
		t.Partitions = append(t.Partitions, p)
	}
	req := kmsg.NewPtrFetchRequest()
	req.Topics, req.MaxBytes = []kmsg.FetchRequestTopic{t}, f.Limit.bytes(next)
	req.MinBytes, req.MaxWaitMillis = f.MinBytes, f.WaitMillis
	if f.Committed {
		req.IsolationLevel = 1
	}
	if f.Session {
		req.SessionEpoch = 0
	}
	return req
}

func (f fetch) run(s *side) answer {
	req := f.request(s)
	resp := s.send(req)
	a := s.answer(resp)
	if resp == nil || len(resp.(*kmsg.FetchResponse).Topics) == 0 {
		return a
	}
	var all []batch.Batch
	for _, asked := range req.Topics[0].Partitions {
		for _, p := range resp.(*kmsg.FetchResponse).Topics[0].Partitions {
			if p.Partition != asked.Partition {
				continue
			}
			batches := completeBatches(p.RecordBatches)
			all = append(all, batches...)
			path, sent := fmt.Sprintf("Range[%d].", p.Partition), endOf(batches)
			batches = s.pastEdges(p.Partition, batches, int(min(asked.PartitionMaxBytes, req.MaxBytes)))
			if f.Committed {
				batches = slices.DeleteFunc(batches,
					func(b batch.Batch) bool { return int64(b.BaseOffset()) >= max(sent, p.LastStableOffset) })
				a[path+"Aborted"] = s.aborted(&p, batches)
			}
			s.addBatches(a, path, p.Partition, batches, asked.FetchOffset)
		}
	}
	a["WithinLimit"] = fmt.Sprint(len(all) <= 1 || sizeOf(all) <= int(req.MaxBytes))
	return a
}

// aborted returns the aborted transactions that a client needs for the batches; Kafka also lists others. For batches
// that pastEdges has added to the response p, it fetches again.
func (s *side) aborted(p *kmsg.FetchResponseTopicPartition, batches []batch.Batch) string {
	list := p.AbortedTransactions
	for at := endOf(completeBatches(p.RecordBatches)); at < endOf(batches); {
		next, err := s.fetchFrom(p.Partition, at, 1)
		if s.fail(err); err != nil || len(next.RecordBatches) == 0 {
			break
		}
		list, at = append(list, next.AbortedTransactions...), endOf(completeBatches(next.RecordBatches))
	}
	var needed []string
	for _, t := range list {
		if slices.ContainsFunc(batches, func(b batch.Batch) bool {
			return b.ProducerID() == t.ProducerID && int64(b.BaseOffset()) >= t.FirstOffset
		}) {
			needed = append(needed, fmt.Sprintf("%s from %d", s.producerName(t.ProducerID), t.FirstOffset))
		}
	}
	slices.Sort(needed)
	return fmt.Sprint(slices.Compact(needed))
}

// pastEdges maps segment boundaries. A fetch ends at the end of a segment, and each server has its own segments. So if
// the batches end at a possible boundary, it adds those that would have fit.
func (s *side) pastEdges(index int32, batches []batch.Batch, room int) []batch.Batch {
	if len(batches) == 0 || !s.state(index).edges[endOf(batches)] {
		return batches
	}
	for _, b := range s.contents(index).from(endOf(batches)) {
		if sizeOf(batches)+len(b) > room {
			break
		}
		batches = append(batches, b)
	}
	return batches
}

// consume reads every range from its start to its end, and the offsets of the group.
type consume struct{}

func (consume) run(s *side) answer {
	resp, err := query[kmsg.Response](s, 7, &kmsg.OffsetFetchRequest{Group: s.name(theGroup)})
	s.fail(err)
	a := s.answer(resp)
	for i, state := range s.ranges {
		state.read = nil
		c, path := s.contents(int32(i)), fmt.Sprintf("Range[%d].", i)
		a[path+"Start"], a[path+"End"] = fmt.Sprint(c.start), fmt.Sprint(c.end)
		s.addBatches(a, path, int32(i), c.batches, c.start)
		if s.transactions {
			records, stable := s.readCommitted(int32(i))
			a[path+"Committed"], a[path+"LastStableOffset"] = records, fmt.Sprint(stable)
		}
	}
	return a
}

// seek asks for the offset of a time relative to timeT, or for a Special one such as -1.
type seek struct {
	target
	Time, Special int64
	Epoch         epoch
	Committed     bool
}

func anySeek(r *rand.Rand, ranges int) action {
	k := seek{target: anyTarget(r, ranges), Epoch: usualEpoch(r), Committed: chance(r, 30),
		Special: sometimes[int64](r, 45, -1, -1, -2, -2, -3, -3, -3, -4, -5, -6, -9)}
	if k.Special == 0 {
		k.Time = r.Int64N(44)*250 - 250
	}
	return k
}

func (k seek) run(s *side) answer {
	at := k.Special
	if at == 0 {
		at = timeT + k.Time
	}
	name, _ := s.topic(k.target)
	req := listOffsetsRequest(name, k.Range, s.epoch(k.Range, k.Epoch), at)
	if k.Committed {
		req.IsolationLevel = 1
	}
	return s.ask(req)
}

func listOffsetsRequest(topic string, index, epoch int32, at int64) *kmsg.ListOffsetsRequest {
	return &kmsg.ListOffsetsRequest{ReplicaID: -1, TimeoutMillis: 60_000, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{
			{Partition: index, CurrentLeaderEpoch: epoch, Timestamp: at}}}}}
}

// epochEnd asks where the epoch Of ended.
type epochEnd struct {
	target
	Epoch, Of epoch
}

func anyEpochEnd(r *rand.Rand, ranges int) action {
	return epochEnd{anyTarget(r, ranges), usualEpoch(r), anyEpoch(r)}
}

func (e epochEnd) run(s *side) answer {
	name, _ := s.topic(e.target)
	return s.ask(&kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{
		Topic: name, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{
			{Partition: e.Range, CurrentLeaderEpoch: s.epoch(e.Range, e.Epoch), LeaderEpoch: s.epoch(e.Range, e.Of)}}}}})
}
