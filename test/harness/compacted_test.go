package harness

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestCheckLatest_FindsPlantedBreaches(t *testing.T) {
	var acks []Ack
	var log []*kgo.Record
	for offset, id := range []uint64{1, 54, 3, 56} { // two values of one key; a value and a tombstone of another
		acks = append(acks, Ack{ID: id, Offset: int64(offset)})
		log = append(log, &kgo.Record{Value: Payload(id, 32), Offset: int64(offset)})
		keyHook{}.OnProduceRecordBuffered(log[offset])
	}
	for _, read := range [][]*kgo.Record{log, log[1:2], {log[1], log[3]}} {
		if err := CheckLatest(acks, read); err != nil {
			t.Error(err)
		}
	}
	for name, read := range map[string][]*kgo.Record{
		"the latest value is lost": log[:1],
		"a deleted value is back":  log[:3],
		"a record is read twice":   slices.Repeat(log[1:2], 2),
		"an old value has moved":   {{Key: log[0].Key, Value: log[0].Value, Offset: 1}},
	} {
		if CheckLatest(acks, read) == nil {
			t.Errorf("not found: %s", name)
		}
	}
}
