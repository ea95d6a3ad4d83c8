package vfstest

import (
	"bytes"
	"errors"
	"testing"
)

// dropCached checks that synced data is still readable, and the file still writable, after DropCached.
func (s suite) dropCached(t *testing.T) {
	f, err := s.fs.Create(s.path("a"))
	must(t, err)
	want := bytes.Repeat([]byte("0123456789"), 500_000) // larger than the largest folio
	_, err = f.WriteAt(want, 0)
	must(t, err)
	must(t, f.Sync())
	for _, off := range []int64{0, 4_500_000, 5_000_000, 6_000_000} {
		if err := f.DropCached(off); err != nil && !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("drop from %d on: %v", off, err)
		}
		got := make([]byte, len(want))
		_, err = f.ReadAt(got, 0)
		must(t, err)
		if !bytes.Equal(got, want) {
			t.Errorf("the content changed after dropping the cache from position %d", off)
		}
	}
	_, err = f.WriteAt([]byte("x"), 4_999_999)
	must(t, err)
	must(t, f.Sync())
	must(t, f.Close())
	if err := f.DropCached(0); err == nil || errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("dropped the cache of a closed file: %v", err)
	}
}
