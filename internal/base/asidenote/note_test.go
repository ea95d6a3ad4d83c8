package asidenote

import (
	"syscall"
	"testing"

	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/storage/vfs"
)

func TestDecode_Notes(t *testing.T) {
	for name, c := range map[string]struct {
		text string
		want Note
	}{
		"of an earlier release": {"replaced by the repaired replica 7\n", Note{Cause: "replaced by the repaired replica 7"}},
		"with every line": {"moved\ndelete: automatically\ndisk: old copy\nkeep: it has lost records\n",
			Note{Cause: "moved", Automatic: true, OldCopy: true, Kept: "it has lost records"}},
		"saved on Windows":          {"moved\r\ndelete: automatically\r\n\r\n", Note{Cause: "moved", Automatic: true}},
		"with an operator's remark": {"moved\ndelete: automatically\nask Ops\n", Note{"moved", true, false, "ask Ops", false}},
		"empty":                     {"", Note{}},
	} {
		if got := decode([]byte(c.text)); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte("moved\ndelete: automatically\ndisk: old copy\nkeep: keep: why\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if n := decode(data); decode(n.encode()) != n {
			t.Errorf("%+v became %+v", n, decode(n.encode()))
		}
	})
}

func TestBook_RemembersWhatTheDiskDoesNotGet(t *testing.T) {
	fsys, level := vfs.NewCrashFS(1), feature.AsideNotes.Level()-1
	open := func() *Book { return NewBook(fsys, "/", func() uint32 { return level }) }
	want := func(b *Book, when string, want Note) {
		t.Helper()
		if got, err := b.Read("a.1"); got != want || err != nil {
			t.Errorf("%s: got %+v (%v), want %+v", when, got, err, want)
		}
	}
	b, note := open(), Note{Cause: "moved", Automatic: true}
	if err := b.Write("a.1", note); err != nil {
		t.Fatal(err)
	}
	want(b, "below the level", note)
	want(open(), "below the level, after a restart", Note{Cause: "moved"})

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
	want(b, "after its removal", Note{})
}
