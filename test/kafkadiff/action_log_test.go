//go:build cluster

package kafkadiff

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// createTopic is the first step of every script. It also gets the ids of the producers.
type createTopic struct {
	Ranges   int
	Settings []setting
	// Transactions says that the script needs their coordinator.
	Transactions bool
}

func anyCreateTopic(r *rand.Rand, ranges int) action {
	return createTopic{Ranges: ranges, Settings: sometimes(r, 40, []setting{oneOf(r, effectiveSettings...)})}
}

func (c createTopic) run(s *side) answer {
	t := kmsg.CreateTopicsRequestTopic{Topic: s.name(theTopic), NumPartitions: int32(c.Ranges), ReplicationFactor: 1}
	for _, set := range append([]setting{noCompaction}, c.Settings...) {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: set.name, Value: &set.value})
	}
	resp := s.send(&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{t}, TimeoutMillis: 120_000})
	s.fail(s.server.settle())
	for range c.Ranges {
		s.ranges = append(s.ranges, &rangeState{edges: map[int64]bool{}})
	}
	s.transactions = c.Transactions
	s.awaitLeader()
	s.await("look up the topic", func() error {
		meta, err := query[*kmsg.MetadataResponse](s, 12,
			&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &t.Topic}}})
		if err == nil {
			s.topicID, err = meta.Topics[0].TopicID, kerr.ErrorForCode(meta.Topics[0].ErrorCode)
		}
		return err
	})
	for range producersPerScript {
		s.await("get a producer id", func() error {
			id, err := query[*kmsg.InitProducerIDResponse](s, 4, kmsg.NewPtrInitProducerIDRequest())
			if err == nil && id.ProducerID == 0 {
				return errors.New("0 is also the id in some answers with an error")
			}
			if err != nil || id.ErrorCode == 0 {
				s.producers = append(s.producers, id.ProducerID)
				return err
			}
			return kerr.ErrorForCode(id.ErrorCode)
		})
	}
	return s.answer(resp)
}

// restart waits for the servers, which the runner has restarted.
type restart struct{ Crash bool }

func (restart) run(s *side) answer {
	s.awaitLeader()
	a := consume{}.run(s)
	for i, state := range s.ranges {
		c := s.contents(int32(i))
		state.emptyAtRestart = state.emptyAtRestart || c.start == c.end && c.end > 0
	}
	return a
}

// deleteRecords moves the log start to a position, or with All to the end.
type deleteRecords struct {
	target
	Before position
	All    bool
}

func anyDeleteRecords(r *rand.Rand, ranges int) action {
	return deleteRecords{anyTarget(r, ranges), anyPosition(r), chance(r, 10)}
}

func (d deleteRecords) run(s *side) answer {
	p := kmsg.DeleteRecordsRequestTopicPartition{Partition: d.Range, Offset: s.offset(d.Range, d.Before)}
	if d.All {
		p.Offset = -1
	}
	name, _ := s.topic(d.target)
	state := s.state(d.Range)
	state.edges[s.contents(d.Range).end], state.read = true, nil
	return s.ask(&kmsg.DeleteRecordsRequest{TimeoutMillis: 60_000, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{p}}}})
}

// retention lets all records expire. How much a longer retention deletes depends on the segments.
type retention struct{}

func (retention) run(s *side) answer {
	s.while([]setting{{"cleanup.policy", "delete"}, {"retention.ms", "1"}, {"segment.ms", "1"}}, func() {
		for i, state := range s.ranges {
			end := s.end(int32(i))
			state.edges[end] = true
			s.await("wait for retention", func() error {
				start, err := s.listOffset(int32(i), -2)
				if err == nil && start.Offset < end {
					err = fmt.Errorf("the log starts at %d and ends at %d", start.Offset, end)
				}
				return err
			})
		}
	})
	return consume{}.run(s)
}

// noCompaction keeps both servers from compacting at a time of their own choice.
var noCompaction = setting{"min.compaction.lag.ms", "31536000000"}

// compaction lets the servers compact everything that was written so far.
//
// Kafka closes a segment only for a write, never compacts the open one, and removes a tombstone in its second pass. So
// the action writes three markers. The first two repeat a key, which shows when a pass has covered them.
type compaction struct{ TombstonesExpire, EndWithTombstone bool }

// finalPasses is enough time for vtop to close the last segment, compact it, and make another pass for its tombstones.
const finalPasses = 8 * time.Second

func (c compaction) run(s *side) answer {
	if s.compactions++; s.compactions == 1 {
		s.tombstonesExpire = c.TombstonesExpire
	}
	settings := []setting{{"cleanup.policy", "compact"}, {"segment.ms", "1"}, {"min.cleanable.dirty.ratio", "0"},
		{"min.compaction.lag.ms", "0"}, {"max.message.bytes", "1048588"}, {"max.decompressed.message.bytes", "1000000"},
		{"delete.retention.ms", "86400000"}}
	if s.tombstonesExpire {
		settings[len(settings)-1].value = "0"
	}
	s.while(settings, func() {
		s.mark("x", 1, 1)
		s.mark("y", 1, 1)
		s.awaitCompacted(2, false)
		if c.EndWithTombstone {
			s.mark("z", -1)
		} else {
			s.mark("z", 1)
		}
		if s.awaitCompacted(1, s.tombstonesExpire); c.EndWithTombstone {
			time.Sleep(finalPasses) // nothing may change, so there is nothing to wait for
		}
	})
	for i, state := range s.ranges {
		state.compacted = s.end(int32(i)) - 1
	}
	return consume{}.run(s)
}

// mark writes a batch with a new key and values of the given sizes to every range. It starts a segment in Kafka.
func (s *side) mark(key string, sizes ...int) {
	for i, state := range s.ranges {
		nextMillisecond()
		var records []record
		for _, size := range sizes {
			records = append(records, record{Key: fmt.Sprint(key, s.compactions), Size: size})
		}
		d := newDraft(records, "")
		d.FirstTimestamp = time.Now().UnixMilli()
		d.MaxTimestamp = d.FirstTimestamp
		resp, err := query[*kmsg.ProduceResponse](s, 9,
			produceRequest(s.name(theTopic), s.topicID, int32(i), -1, d.encode("")))
		if s.fail(err); err != nil {
			return
		}
		p := resp.Topics[0].Partitions[0]
		s.fail(kerr.ErrorForCode(p.ErrorCode))
		state.edges[p.BaseOffset], state.edges[p.BaseOffset+int64(len(sizes))] = true, true
	}
	nextMillisecond()
}

// awaitCompacted waits until no key is repeated, except in the last few offsets of a range.
func (s *side) awaitCompacted(except int64, noTombstones bool) {
	for i := range s.ranges {
		s.await("wait for compaction", func() error {
			c, err := s.readAll(int32(i))
			records, undecodable := decode(c.batches, c.start)
			seen := map[string]bool{}
			for _, r := range slices.DeleteFunc(records, isMarker) {
				if r.Key != nil && r.Offset < c.end-except && (seen[string(r.Key)] || noTombstones && r.Value == nil) {
					return fmt.Errorf("the record at offset %d, or an earlier one with its key, is left", r.Offset)
				}
				seen[string(r.Key)] = seen[string(r.Key)] || r.Key != nil
			}
			return errors.Join(err, undecodable)
		})
	}
}

// while calls fn with some settings of the topic changed. Afterwards they have their defaults.
func (s *side) while(settings []setting, fn func()) {
	var set, reset []kmsg.IncrementalAlterConfigsRequestResourceConfig
	for _, one := range settings {
		set = append(set, one.operation(kmsg.IncrementalAlterConfigOpSet))
		if one.name == noCompaction.name {
			reset = append(reset, noCompaction.operation(kmsg.IncrementalAlterConfigOpSet))
		} else {
			reset = append(reset, one.operation(kmsg.IncrementalAlterConfigOpDelete))
		}
	}
	alter := func(ops []kmsg.IncrementalAlterConfigsRequestResourceConfig) {
		resp, err := query[*kmsg.IncrementalAlterConfigsResponse](s, 1, alterRequest(s.name(theTopic), ops...))
		if s.fail(err); err == nil {
			s.fail(errors.Join(kerr.ErrorForCode(resp.Resources[0].ErrorCode), s.server.settle()))
		}
	}
	alter(set)
	fn()
	alter(reset)
}
