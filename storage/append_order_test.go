package storage

import (
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
)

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
