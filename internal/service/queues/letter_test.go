package queues

import (
	"reflect"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/topicconfig"
)

func TestBundle_FitsItsTopicAndKeepsEveryLetter(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		limit := rapid.IntRange(600, 3000).Draw(t, "limit")
		codec := rapid.SampledFrom([]string{"producer", "gzip", "snappy", "lz4", "zstd"}).Draw(t, "codec")
		b := newLetterBundle(map[string]string{topicconfig.MaxMessageBytes: strconv.Itoa(limit),
			topicconfig.CompressionType: codec}, 7)
		l := Letter{Topic: "jobs", Range: 3, Offset: 1 << 40, Group: "workers", Deliveries: 5, Message: "why",
			TopicID: "an id"}
		var values [][]byte
		for {
			size := rapid.IntRange(0, 2*limit).Draw(t, "size")
			value := rapid.SliceOfN(rapid.Byte(), size, size).Draw(t, "value")
			if !b.Add(l, &batch.Record{Value: value}) {
				break
			}
			values = append(values, value)
		}
		out, err := b.Batch()
		if err != nil || out.Check() != nil || len(out) > limit || int(out.Count()) != len(values) ||
			codec != "producer" && out.Codec().String() != codec {
			t.Fatalf("got %d bytes for %d letters, and %v", len(out), len(values), err)
		}
		if err := out.Records(1<<20, func(r batch.Record) error {
			got, _ := ParseLetter(r.Headers)
			want := values[r.Offset]
			if got.NoCopy != "" && len(want) > limit-600 {
				got.NoCopy, want = "", nil
			}
			if got != l || !reflect.DeepEqual(r.Value, want) {
				t.Fatalf("letter %d is %+v with %d bytes, want %d", r.Offset, got, len(r.Value), len(want))
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	})
}

func TestBundle_NamesALimitThatNoLetterFits(t *testing.T) {
	b := newLetterBundle(map[string]string{topicconfig.MaxMessageBytes: "100"}, 7)
	if added := b.Add(Letter{Topic: "jobs"}, &batch.Record{}); added {
		t.Fatal("the letter was added")
	}
	if _, err := b.Batch(); err == nil {
		t.Error("an empty batch was built")
	}
}

func FuzzParseLetter(f *testing.F) {
	f.Add("jobs", "0", "17", "5")
	f.Add("", "-1", "9223372036854775807", "x")
	f.Fuzz(func(t *testing.T, topic, index, offset, deliveries string) {
		l, ok := ParseLetter([]batch.Header{{Key: HeaderTopic, Value: []byte(topic)},
			{Key: headerRange, Value: []byte(index)},
			{Key: headerOffset, Value: []byte(offset)}, {Key: headerDeliveries, Value: []byte(deliveries)}})
		if again, _ := ParseLetter(l.headers()); ok && (again != l || l.Range < 0 || l.Offset+1 <= 0) {
			t.Errorf("got %+v, and from its headers %+v", l, again)
		}
	})
}
