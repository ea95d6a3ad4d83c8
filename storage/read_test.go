package storage

import (
	"bytes"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
)

func TestLog_ReadAtMostDoesNotLoadALargerBatch(t *testing.T) {
	_, l := newLogOn(t, vfs.NewCrashFS(1))
	const limit = 1000
	sizes := []int{50, 20_000, 50, 50}
	for i, size := range sizes {
		mustLead(t, l, 1, plainBatch(1, size, uint64(i)))
	}
	for _, flushed := range []bool{false, true} {
		if flushed {
			mustFlush(t, l)
		}
		for i, size := range sizes {
			from := vtop.Offset(i)
			want, wantNext, _, err := l.Read(from, limit, 100, nil)
			ok(t, err)
			if size > limit {
				want, wantNext = nil, from
			}
			got, next, _, err := l.ReadAtMost(from, limit, 100, nil)
			if err != nil || !bytes.Equal(got, want) || next != wantNext || size > limit && cap(got) >= size {
				t.Errorf("flushed %t, offset %d: %d of %d bytes up to %d, %v; want %d up to %d", flushed, from, len(got),
					cap(got), next, err, len(want), wantNext)
			}
		}
	}
}
