package vfs

import (
	"errors"
	"strings"
	"syscall"
	"testing"
)

func TestCrashFS_KillKeepsTheCache(t *testing.T) {
	c := newData(t)
	f := create(t, c, "/d/a")
	write(t, f, 0, "synced")
	ok(t, f.Sync())
	ok(t, c.SyncDir("/d"))
	write(t, f, 0, "cached")
	create(t, c, "/d/new")
	ok(t, c.Remove("/d/a"))
	next := c.KillClone()
	if got := content(t, next, "/d/a") + content(t, next, "/d/new"); got != "<missing>" {
		t.Errorf("the next process finds %q", got)
	}
	// Case: a later power cut still loses the first process's unsynced changes.
	cut := next.CrashClone(newRand(1), KeepNone())
	if a, b := content(t, cut, "/d/a"), content(t, cut, "/d/new"); a != "synced" || b != "<missing>" {
		t.Errorf("after the power cut: %q and %q", a, b)
	}
	// Case: the changes survive if the next process syncs them.
	ok(t, next.SyncDir("/d"))
	cut = next.CrashClone(newRand(1), KeepNone())
	if a, b := content(t, cut, "/d/a"), content(t, cut, "/d/new"); a != "<missing>" || b != "" {
		t.Errorf("after a sync and the power cut: %q and %q", a, b)
	}
	// Case: the original file system is unaffected.
	write(t, f, 0, "x")
	if got := content(t, c.CrashClone(newRand(1), KeepNone()), "/d/a"); got != "synced" {
		t.Errorf("the first file system has %q", got)
	}
}

// Data lost by a failed write-back looks durable to the next process, unless it drops the cache.
func TestCrashFS_LostBytesOutliveTheProcess(t *testing.T) {
	lines := func(s string) string { return strings.Repeat(s, 2*pageSize) }
	for name, test := range map[string]struct {
		mode SyncFailure
		act  func(f File) error
		want string
	}{
		"synced again":             {KeepCache, File.Sync, "lost"},
		"written again":            {KeepCache, rewrite, "kept"},
		"new blocks written again": {StuckCache, rewrite, "lost"},
		"cache dropped, then written again": {StuckCache, func(f File) error {
			return errors.Join(f.DropCached(0), rewrite(f))
		}, "kept"},
		"truncated, then written again": {StuckCache, func(f File) error {
			return errors.Join(f.Truncate(pageSize), rewrite(f))
		}, "kept"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newData(t)
			c.SetSyncFailure(test.mode)
			f := create(t, c, "/d/a")
			write(t, f, 0, strings.Repeat("a", pageSize))
			ok(t, f.Sync())
			ok(t, c.SyncDir("/d"))
			write(t, f, pageSize, lines("b"))
			c.SetHook(FailOnce(On(OpSync, "a"), syscall.EIO))
			wantErrno(t, f.Sync(), syscall.EIO)
			next := c.KillClone()
			g, err := next.OpenRW("/d/a")
			ok(t, err)
			if got := content(t, next, "/d/a"); !strings.HasSuffix(got, lines("b")) {
				t.Fatal("the next process does not find the bytes in the cache")
			}
			ok(t, test.act(g))
			got := "lost"
			if content(t, next.CrashClone(newRand(1), KeepNone()), "/d/a") == strings.Repeat("a", pageSize)+lines("b") {
				got = "kept"
			}
			if got != test.want {
				t.Errorf("the bytes are %s, want %s", got, test.want)
			}
		})
	}
}

// rewrite writes the same bytes to the same place and syncs them.
func rewrite(f File) error {
	_, err := f.WriteAt([]byte(strings.Repeat("b", 2*pageSize)), pageSize)
	return errors.Join(err, f.Sync())
}

func wantErrno(t testing.TB, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}
