package harness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Keyed is a client option that makes a Ledger write to a compacted topic: each record gets the key of KeyOf.
func Keyed() kgo.Opt { return kgo.WithHooks(keyHook{}) }

type keyHook struct{}

// OnProduceRecordBuffered implements kgo.HookProduceRecordBuffered.
func (keyHook) OnProduceRecordBuffered(r *kgo.Record) {
	id, _ := PayloadID(r.Value) // a Ledger writes only payloads
	key, tombstone := KeyOf(id)
	if r.Key = []byte(key); tombstone {
		r.Value = nil
	}
}

// KeyOf returns the key of a record, and whether the record deletes it. Most records update a few busy keys. The other
// keys are used for a while and then never again, so that no later update hides a lost value or a lost deletion.
func KeyOf(id uint64) (key string, tombstone bool) {
	if id%5 == 0 {
		return fmt.Sprintf("quiet-%d-%d", id/1000, id%19), id%7 == 0
	}
	return fmt.Sprintf("busy-%d", id%53), id%7 == 0
}

// EndKey is the key of the record that ReadCompacted appends.
const EndKey = "end"

// ReadCompacted reads range 0 of a topic from the beginning. The last offsets of a compacted log may have no records,
// so it first appends a record with EndKey, and reads up to that. Such records are not returned.
func (c *Cluster) ReadCompacted(topic string) (read []*kgo.Record, err error) {
	client, err := c.connect(c.Bootstrap(), audit.ProducerOptions(topic, 1)...)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, cancel := WithLimit(context.Background(), 2*time.Minute)
	defer cancel()
	end, err := client.ProduceSync(ctx, kgo.KeyStringRecord(EndKey, "end")).First()
	if err != nil {
		return nil, err
	}
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}})
	err = audit.ReadTo(ctx, client, map[int32]int64{0: end.Offset + 1}, func(r *kgo.Record) {
		if string(r.Key) != EndKey {
			read = append(read, r)
		}
	})
	return read, err
}

// ErrStaleValue: a consumer read a value, but not the tombstone that deletes it. That is allowed only if the consumer
// took longer than delete.retention.ms.
var ErrStaleValue = errors.New("a deleted key has a value")

// CheckLatest compares the records of a compacted range with the acknowledgements of Keyed ledgers, in offset order.
// Each record must be the one that was acknowledged at its offset, and each key must end with its latest value.
func CheckLatest(acks []Ack, read []*kgo.Record) error {
	ids, want := map[int64]uint64{}, map[string]int64{}
	for _, a := range acks {
		key, tombstone := KeyOf(a.ID)
		if ids[a.Offset], want[key] = a.ID, a.Offset; tombstone {
			delete(want, key)
		}
	}
	got := map[string]int64{}
	for i, r := range read {
		if i > 0 && r.Offset <= read[i-1].Offset {
			return fmt.Errorf("read offset %d after offset %d", r.Offset, read[i-1].Offset)
		}
		id, acked := ids[r.Offset]
		key, tombstone := KeyOf(id)
		if !acked || key != string(r.Key) || tombstone != (r.Value == nil) ||
			!tombstone && !bytes.Equal(r.Value, Payload(id, len(r.Value))) {
			return fmt.Errorf("the record at offset %d with key %q was not acknowledged there", r.Offset, r.Key)
		}
		if got[key] = r.Offset; tombstone {
			delete(got, key)
		}
	}
	for key, offset := range want {
		if at, found := got[key]; !found || at != offset {
			return fmt.Errorf("the latest value of key %q, at offset %d, is missing", key, offset)
		}
	}
	for key, offset := range got {
		if _, live := want[key]; !live {
			return fmt.Errorf("%w: key %q at offset %d", ErrStaleValue, key, offset)
		}
	}
	return nil
}

// CompactedTo returns the compaction status of range 0 of a topic, and an error unless it has reached an offset.
func (c *Cluster) CompactedTo(topic string, offset int64) (adminapi.Compaction, error) {
	var detail adminapi.TopicDetail
	if err := c.Running()[0].Get("/v1/topics/"+topic, &detail); err != nil {
		return adminapi.Compaction{}, err
	}
	if len(detail.Compaction) == 0 || detail.Compaction[0].CompactedTo < offset {
		return adminapi.Compaction{}, fmt.Errorf("%s/0 is not compacted to offset %d: %+v", topic, offset, detail.Compaction)
	}
	return detail.Compaction[0], nil
}

// MustCtl runs vtopctl until it succeeds, and returns its output.
func (c *Cluster) MustCtl(args ...string) (stdout string) {
	c.T.Helper()
	c.Eventually(2*time.Minute, fmt.Sprint("vtopctl ", args), func() error {
		out, stderr, code := c.Running()[0].Ctl(args...)
		if stdout = out; code != 0 {
			return fmt.Errorf("exit %d: %s", code, stderr)
		}
		return nil
	})
	return stdout
}
