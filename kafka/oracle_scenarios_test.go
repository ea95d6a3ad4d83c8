package kafka

import (
	"fmt"
	"sort"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var scenarios = []scenario{
	{"topics are created and deleted", func(s *side) {
		adm := kadm.NewClient(s.client())
		for _, try := range []struct {
			name   string
			ranges int32
			rf     int16
		}{{"a", 3, 1}, {"a", 3, 1}, {"b", 1, 2}, {"c", 0, 1}} {
			_, err := adm.CreateTopic(s.ctx, try.ranges, try.rf, nil, try.name)
			s.record("create %.20s %d %d: %s", try.name, try.ranges, try.rf, errorName(err))
		}
		listed, err := adm.ListTopics(s.ctx)
		for _, d := range listed.Sorted() {
			s.record("topic %s has %d partitions", d.Topic, len(d.Partitions))
		}
		more, _ := adm.UpdatePartitions(s.ctx, 5, "a", "none")
		for _, r := range more.Sorted() {
			s.record("update %s: %s", r.Topic, errorName(r.Err))
		}
		less, _ := adm.UpdatePartitions(s.ctx, 2, "a")
		s.record("fewer: %s %v", errorName(less.Sorted()[0].Err), err)
		gone, _ := adm.DeleteTopics(s.ctx, "a", "none")
		for _, name := range []string{"a", "none"} {
			s.record("delete %s: %s", name, errorName(gone[name].Err))
		}
	}},
	{"records keep their order, keys, headers and timestamps", func(s *side) {
		cl := s.client(kgo.DefaultProduceTopic("r"), kgo.AllowAutoTopicCreation(),
			kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for i := range 20 {
			rec := &kgo.Record{Value: []byte(fmt.Sprint(i)), Timestamp: time.UnixMilli(int64(1000 + i)),
				Headers: []kgo.RecordHeader{{Key: "h", Value: []byte{byte(i)}}}}
			if i%3 == 0 {
				rec.Key = []byte("k")
			}
			out, err := cl.ProduceSync(s.ctx, rec).First()
			s.record("offset %d %s", out.Offset, errorName(err))
		}
		for _, r := range consume(s.t, s.seeds, "r", 20) {
			s.record("%d %s key %v headers %v at %d", r.Offset, r.Value, r.Key, r.Headers, r.Timestamp.UnixMilli())
		}
	}},
	{"offsets by name and time", func(s *side) {
		cl := s.client(kgo.DefaultProduceTopic("o"), kgo.AllowAutoTopicCreation())
		for i := range 6 {
			cl.ProduceSync(s.ctx, &kgo.Record{Value: []byte("v"), Timestamp: time.UnixMilli(int64(1000 * i))})
		}
		adm := kadm.NewClient(cl)
		show := func(what string, l kadm.ListedOffsets, err error) {
			o, _ := l.Lookup("o", 0)
			s.record("%s: %d at %d %s %s", what, o.Offset, o.Timestamp, errorName(o.Err), errorName(err))
		}
		del := func(at int64) {
			r, err := adm.DeleteRecords(s.ctx, kadm.Offsets{"o": {0: {Topic: "o", At: at}}})
			d, _ := r.Lookup("o", 0)
			if d.Err != nil {
				d.LowWatermark = -1 // kfake leaves 0 there, Kafka -1
			}
			s.record("delete before %d: %d %s %s", at, d.LowWatermark, errorName(d.Err), errorName(err))
		}
		ask := func() {
			l, err := adm.ListStartOffsets(s.ctx, "o")
			show("start", l, err)
			l, err = adm.ListEndOffsets(s.ctx, "o")
			show("end", l, err)
			for _, ms := range []int64{0, 1, 3000, 5000, 5001} {
				l, err = adm.ListOffsetsAfterMilli(s.ctx, ms, "o")
				show(fmt.Sprint("after ", ms), l, err)
			}
		}
		ask()
		del(2)
		ask()
		del(100)
		del(-1)
		ask()
	}},
	{"a raw producer sends duplicates", func(s *side) {
		cl := s.client()
		created, err := kadm.NewClient(cl).CreateTopic(s.ctx, 1, 1, nil, "p")
		mustSucceed(s.t, err)
		pid, epoch, err := idempotentID(s.ctx, cl)
		s.record("id epoch %d %s", epoch, errorName(err))
		for _, seq := range []int32{0, 1, 1, 0, 2, 4, 3} {
			req := producerRequest(pid, 0, seq)
			req.Topics[0].TopicID = s.id(created.Topic)
			resp, err := cl.Request(s.ctx, req)
			mustSucceed(s.t, err)
			p := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
			if p.ErrorCode != 0 {
				p.BaseOffset = -1 // kfake leaves 0 there, Kafka -1
			}
			s.record("sequence %d: offset %d %s", seq, p.BaseOffset, errorName(kerr.ErrorForCode(p.ErrorCode)))
		}
	}},
	{"consuming beyond the ends", func(s *side) {
		cl := s.client(kgo.DefaultProduceTopic("f"), kgo.AllowAutoTopicCreation())
		for range 3 {
			cl.ProduceSync(s.ctx, kgo.StringRecord("v"))
		}
		for _, offset := range []int64{0, 2, 3, 4} {
			req := fetchRequest(11, "f", 0, offset)
			req.Topics[0].TopicID = s.id("f")
			resp, err := req.RequestWith(s.ctx, cl)
			mustSucceed(s.t, err)
			p := resp.Topics[0].Partitions[0]
			s.record("fetch %d: %v bytes, %s", offset, len(p.RecordBatches) > 0, errorName(kerr.ErrorForCode(p.ErrorCode)))
		}
		req := fetchRequest(11, "none", 0, 0)
		req.Topics[0].TopicID = randomUUID()
		resp, err := req.RequestWith(s.ctx, cl)
		mustSucceed(s.t, err)
		s.record("fetch of an unknown topic: %s", errorName(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)))
	}},
	{"settings of a topic", func(s *side) {
		adm := kadm.NewClient(s.client())
		minute := "60000"
		adm.CreateTopic(s.ctx, 1, 1, map[string]*string{"retention.ms": &minute}, "s")
		show := func() {
			rs, err := adm.DescribeTopicConfigs(s.ctx, "s", "none")
			s.record("describe %s", errorName(err))
			sort.Slice(rs, func(i, j int) bool { return rs[i].Name < rs[j].Name })
			for _, r := range rs {
				s.record("%s: %s", r.Name, errorName(r.Err))
				for _, kv := range r.Configs {
					if kv.Source == kmsg.ConfigSourceDynamicTopicConfig {
						s.record("%s=%s", kv.Key, kv.MaybeValue())
					}
				}
			}
		}
		show()
		rs, err := adm.AlterTopicConfigs(s.ctx,
			[]kadm.AlterConfig{{Op: kadm.SetConfig, Name: "max.message.bytes", Value: kadm.StringPtr("2000000")},
				{Op: kadm.DeleteConfig, Name: "retention.ms"}}, "s", "none")
		sort.Slice(rs, func(i, j int) bool { return rs[i].Name < rs[j].Name })
		for _, r := range rs {
			s.record("alter %s: %s %s", r.Name, errorName(r.Err), errorName(err))
		}
		show()
	}},
}
