package storage

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/repeat"
	"github.com/vtop-log/vtop/storage/vfs"
)

// attempt is a batch with one record, which a client has encoded at the given time.
func attempt(sequence int32, value string, at int64, codec batch.Codec) batch.Batch {
	return batch.Build(batch.Spec{Codec: codec, Producer: &batch.Producer{ID: 7, Sequence: sequence},
		Records: []batch.Record{{Timestamp: at, Key: []byte("k"), Value: []byte(value)}}})
}

func wantDuplicate(t *testing.T, l *Log, e vtop.Epoch, b batch.Batch, of vtop.Offset) {
	t.Helper()
	if _, dup, err := l.AppendLead(e, b); err != nil || dup == nil || dup.Base != of {
		t.Fatalf("got the duplicate %v and %v, want a duplicate of offset %d", dup, err, of)
	}
}

func TestAppendLead_ComparesARepeatWhereverItsTwinIs(t *testing.T) {
	fsys, s, l := newDiskLog(t)
	mustLead(t, l, 1, attempt(0, "b", 1, batch.CodecGzip))
	expect := func(e vtop.Epoch) {
		t.Helper()
		wantDuplicate(t, l, e, attempt(0, "b", 2, batch.CodecZstd), 0)
		_, _, err := l.AppendLead(e, attempt(0, "c", 1, batch.CodecGzip))
		wantErr(t, err, vtop.ErrOverloaded)
	}
	expect(1)
	_, err := l.CloseTail(1)
	ok(t, err)
	ok(t, s.Close())
	l = openStore(t, fsys).Get(testRange(0))
	expect(2)
}

func TestAppendLead_ProducerContinuesAfterAReusedSequence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, l := newLogOn(t, vfs.NewCrashFS(1))
		defer s.Close()
		mustLead(t, l, 1, attempt(0, "a", 1, batch.CodecNone))
		mustLead(t, l, 1, attempt(1, "b", 1, batch.CodecNone))
		_, _, err := l.AppendLead(1, attempt(0, "c", 2, batch.CodecNone))
		wantErr(t, err, vtop.ErrOverloaded)
		time.Sleep(repeat.Wait)
		for i, value := range []string{"c", "b"} { // the second b is no retry: the client has counted c in front of it
			want := vtop.Offset(2 + i)
			if base := mustLead(t, l, 1, attempt(int32(i), value, 3, batch.CodecNone)); base != want {
				t.Fatalf("%s has offset %d, want %d", value, base, want)
			}
			wantDuplicate(t, l, 1, attempt(int32(i), value, 4, batch.CodecNone), want)
		}
	})
}

// A retry stays a duplicate when its original can no longer be compared.
func TestAppendLead_RetryOfACompactedOrDeletedBatch(t *testing.T) {
	s, l := newLogOn(t, vfs.NewCrashFS(1))
	retry := func(at int64) batch.Batch {
		return batch.Build(batch.Spec{Producer: &batch.Producer{ID: 7}, Records: []batch.Record{
			{Timestamp: at, Key: []byte("k"), Value: []byte("old")}, {Timestamp: at, Key: []byte("stays")}}})
	}
	mustLead(t, l, 1, retry(1))
	mustLead(t, l, 1, batch.Build(batch.Spec{Records: []batch.Record{{Key: []byte("k"), Value: []byte("new")}}}))
	_, err := l.CloseTail(1)
	ok(t, err)
	ld := &leader{s: s, l: l}
	ld.seal(t)
	wantDuplicate(t, l, 1, retry(2), 0)
	mustCompact(t, l, ld.all...)
	wantDuplicate(t, l, 1, retry(3), 0)
	ok(t, l.SetLogStart(3))
	wantDuplicate(t, l, 1, retry(4), 0)
}

func TestAppendInOrder_EvictedProducerContinuesWithItsOldestBatch(t *testing.T) {
	_, l := newLogOn(t, vfs.NewCrashFS(1), func(o *Options) { o.MaxProducers = 1 })
	write := func(id int64, sequence int32, oldest bool) error {
		_, _, err := l.AppendInOrder(1, producerBatch(id, 0, sequence, 1), nil, oldest)
		return err
	}
	ok(t, write(1, 0, false))
	ok(t, write(1, 1, false))
	ok(t, write(2, 0, false))
	wantErr(t, write(1, 2, false), vtop.ErrUnknownProducer)
	ok(t, write(1, 2, true))
	ok(t, write(1, 3, false))
	wantErr(t, write(1, 5, true), vtop.ErrOutOfOrderSequence)
}

// Release 0.2 takes a batch of more than 16 MiB for damage.
func TestAppendLead_ALargeBatchWaitsForItsLevel(t *testing.T) {
	s, l := newLogOn(t, vfs.NewCrashFS(1), func(o *Options) { o.MaxBatchBytes = 0 })
	large := plainBatch(1, 16<<20, 1)
	_, _, err := l.AppendLead(1, large)
	if wantErr(t, err, vtop.ErrBatchTooLarge); !strings.Contains(err.Error(), "vtopctl upgrade finalize") {
		t.Errorf("the error does not name the next step: %v", err)
	}
	ok(t, s.SetLevel(feature.LargeBatches.Level()))
	mustLead(t, l, 1, large)
	mustFlush(t, l)
	if !bytes.Equal(mustRead(t, l, 0, 1), large) {
		t.Error("the batch that was read differs")
	}
}
