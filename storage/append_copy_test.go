package storage

import (
	"bytes"
	"errors"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/vfs"
)

func TestAppendCopy_KeepsOffsetsOrRefuses(t *testing.T) {
	fsys, s, l := newDiskLog(t)
	var refusal error
	put := func(b batch.Batch) error { return l.AppendCopy(1, b, func() error { return refusal }) }
	sparse := batch.Build(batch.Spec{Base: 100, Records: []batch.Record{{Value: []byte("v")}}})
	sparse.SetLastOffset(109)
	wantErr(t, put(attempt(0, "with a producer", 1, batch.CodecNone)), vtop.ErrUnsupportedBatch)
	ok(t, put(batch.Empty(0, 99, 0)))
	for _, base := range []vtop.Offset{99, 101} {
		if err := put(batch.Empty(base, 200, 0)); !errors.As(err, new(*GapError)) {
			t.Errorf("a batch at offset %d gets %v", base, err)
		}
	}
	refusal = errors.New("cancelled")
	wantErr(t, put(sparse), refusal)
	refusal = nil
	ok(t, put(sparse))
	ok(t, s.Close())

	stored, next, _, err := openStore(t, fsys).Get(testRange(0)).Read(0, 1<<20, 110, nil)
	if ok(t, err); next != 110 || !bytes.HasSuffix(stored, sparse) {
		t.Fatalf("got %x up to offset %d", stored, next)
	}
	_, follower := newLogOn(t, vfs.NewCrashFS(1))
	if end, err := follower.AppendFollow(1, vtop.FenceFollow, 0, stored); end != 110 {
		t.Errorf("the follower ends at %d: %v", end, err)
	}
	compacted := attempt(0, "with a producer", 1, batch.CodecNone)
	compacted.Stamp(110, 1)
	compacted.SetLastOffset(119)
	_, err = follower.AppendFollow(1, vtop.FenceFollow, 0, compacted)
	wantErr(t, err, vtop.ErrCorruptBatch)
}
