package storage

import (
	"testing"

	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// A sealed segment loses its manifest and has no producer snapshot at its end, which is normal for repaired segments.
// It must be sealed again with the same root (E7, I9; found by the chaos tests).
func TestDamage_ManifestGoneWithoutASnapshot(t *testing.T) {
	_, l := damaged(t, func(fsys *vfs.CrashFS, _ *Log) {
		s := openStore(t, fsys)
		l := s.Get(testRange(0))
		second := l.Closed()[0].Base
		root, _, err := l.Root(second)
		ok(t, err)
		ok(t, l.Seal(second, root))
		ok(t, s.Close())
		ok(t, fsys.Remove(l.path(0, layout.Manifest)))
		ok(t, fsys.Remove(l.path(second, layout.Producers)))
	})
	if closed := l.Closed(); len(closed) != 1 || closed[0].Base != 0 {
		t.Fatalf("closed and not sealed: %+v, want the first", closed)
	}
	root, _, err := l.Root(0)
	ok(t, err)
	ok(t, l.Seal(0, root))
	checkLog(t, l)
	mustRead(t, l, 0, 95)
}
