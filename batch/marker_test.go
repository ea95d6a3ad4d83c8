package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
)

// kmsgMarker encodes a marker with franz-go, and with the fields of Kafka's MemoryRecords.withEndTransactionMarker.
func kmsgMarker(m Marker, ms int64) []byte {
	key := []byte{0, 0, 0, 0} // ControlRecordType: a version, then 0 for an abort or 1 for a commit
	if m.Commit {
		key[3] = 1
	}
	value := kmsg.EndTxnMarker{CoordinatorEpoch: m.Number}
	record := kmsg.Record{Key: key, Value: value.AppendTo(nil)}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	b := kmsg.RecordBatch{Magic: 2, Attributes: 0x30, FirstTimestamp: ms, MaxTimestamp: ms, ProducerID: m.ProducerID,
		ProducerEpoch: m.ProducerEpoch, FirstSequence: -1, NumRecords: 1, Records: record.AppendTo(nil)}
	b.Length = int32(len(b.AppendTo(nil)) - 12)
	b.CRC = int32(crc32.Checksum(b.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	return b.AppendTo(nil)
}

func TestMarker_IsKafkasControlBatch(t *testing.T) {
	for _, m := range []Marker{{}, {7, 3, 41, true}, {1 << 62, 32767, 1<<31 - 1, false}} {
		want := Batch(kmsgMarker(m, 1_700_000_000_123))
		if got := m.Batch(1_700_000_000_123); !bytes.Equal(got, want) {
			t.Errorf("%+v:\n got %x\nwant %x", m, got, want)
		}
		if err := want.CheckUncompacted(); err != nil || want.Marker() != m {
			t.Errorf("%+v: read as %+v: %v", m, want.Marker(), err)
		}
		if err := want.Check(); !errors.Is(err, vtop.ErrUnsupportedBatch) {
			t.Errorf("%+v from a client: %v", m, err)
		}
	}
}

func TestCheckStored_RefusesOtherControlBatches(t *testing.T) {
	for name, edit := range map[string]func(Batch) Batch{
		"a leader change":      func(b Batch) Batch { b[offMarkerType] = 2; return b },
		"a later key version":  func(b Batch) Batch { b[offMarkerType-2] = 1; return b },
		"a negative number":    func(b Batch) Batch { b[offMarkerNumber] = 0xff; return b },
		"no producer":          func(b Batch) Batch { binary.BigEndian.PutUint64(b[offProducerID:], 1<<64-1); return b },
		"not transactional":    func(b Batch) Batch { b[offAttributes+1] = maskControl; return b },
		"compressed":           func(b Batch) Batch { b[offAttributes+1] |= 1; return b },
		"stretched":            func(b Batch) Batch { b[offLastDelta+3] = 1; return b },
		"a byte too few":       func(b Batch) Batch { return b[:len(b)-1] },
		"a header and no more": func(b Batch) Batch { b[offCount+3] = 0; return b[:HeaderSize] },
	} {
		b := edit(Marker{ProducerID: 1}.Batch(0))
		if b.Reseal(); !errors.Is(b.CheckStored(), vtop.ErrUnsupportedBatch) {
			t.Errorf("%s: %v", name, b.CheckStored())
		}
	}
}

func TestSetTransactional(t *testing.T) {
	plain := idempotent(3, CodecGzip)
	b := Batch(bytes.Clone(plain))
	if b.SetTransactional(true); !b.IsTransactional() || b.CheckUncompacted() != nil || b.Check() == nil {
		t.Errorf("attributes %#x: %v, and from a client: %v", b.Attributes(), b.CheckUncompacted(), b.Check())
	}
	if b.SetTransactional(false); !bytes.Equal(b, plain) {
		t.Errorf("got %x, want %x", b, plain)
	}
	b = Build(Spec{Records: []Record{{}}})
	if b.SetTransactional(true); !errors.Is(b.CheckStored(), vtop.ErrCorruptBatch) {
		t.Errorf("a transactional batch without a producer: %v", b.CheckStored())
	}
}
