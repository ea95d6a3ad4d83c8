package notebook

import (
	"syscall"
	"testing"

	"github.com/vtop-log/vtop/internal/base/asidenote"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/storage/vfs"
)

func TestBook_RemembersWhatTheDiskDoesNotGet(t *testing.T) {
	fsys, level := vfs.NewCrashFS(1), feature.AsideNotes.Level()-1
	open := func() *Book { return New(fsys, "/", func() uint32 { return level }) }
	want := func(b *Book, when string, want asidenote.Note) {
		t.Helper()
		if got, err := b.Read("a.1"); got != want || err != nil {
			t.Errorf("%s: got %+v (%v), want %+v", when, got, err, want)
		}
	}
	b, note := open(), asidenote.Note{Cause: "moved", Automatic: true}
	if err := b.Write("a.1", note); err != nil {
		t.Fatal(err)
	}
	want(b, "below the level", note)
	want(open(), "below the level, after a restart", asidenote.Note{Cause: "moved"})

	level++
	fsys.SetHook(vfs.Fail(func(op vfs.Op) bool { return op.Kind == vfs.OpWrite }, syscall.ENOSPC))
	if b.Write("a.1", note) == nil || b.Save("a.1") == nil {
		t.Error("a write to a full disk succeeded")
	}
	want(b, "on a full disk", note)
	fsys.SetHook(nil)
	if err := b.Save("a.1"); err != nil {
		t.Fatal(err)
	}
	want(open(), "after a restart", note)
	if err := b.Remove("a.1"); err != nil {
		t.Fatal(err)
	}
	want(b, "after its removal", asidenote.Note{})
}
