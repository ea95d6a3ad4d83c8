package storage

import (
	"errors"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
)

// A disk without any space cannot even delete segments. So writes must not run through the reserve between two probes.
func TestAppend_KeepsTheReserveWithoutAProbe(t *testing.T) {
	fsys := vfs.NewCrashFS(1)
	const reserve = 8 << 20
	s, l := newLogOn(t, fsys, func(o *Options) { o.Reserve = reserve })
	free, total, err := fsys.Free(testDir)
	ok(t, err)
	fsys.SetCapacity(int64(total - free + 2*reserve))
	ok(t, s.space.measure())
	for err == nil {
		if _, _, err = l.AppendLead(1, plainBatch(1, reserve/16, 0)); err == nil {
			mustFlush(t, l)
		}
	}
	if free, _, _ = fsys.Free(testDir); !errors.Is(err, vtop.ErrNoSpace) || errors.Is(err,
		vtop.ErrStorage) || free < reserve/2 {
		t.Errorf("writes end with %v, and leave %d bytes of a reserve of %d", err, free, reserve)
	}
}
