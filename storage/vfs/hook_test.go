package vfs

import (
	"errors"
	"math/rand/v2"
	"syscall"
	"testing"
)

func TestCrashFS_Hooks(t *testing.T) {
	f := NewCrashFS(1)
	name := "/a.log"
	file := create(t, f, name)
	defer file.Close()

	// Case: exactly one call fails, and names the path.
	f.SetHook(FailOnce(On(OpSyncData, "*.log"), syscall.EIO))
	if err := file.SyncData(); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v", err)
	}
	ok(t, file.SyncData())

	// Case: a short write, like on a full disk.
	f.SetHook(FailOnce(On(OpWrite, "*"), &ShortWrite{N: 5, Err: syscall.ENOSPC}))
	n, err := file.WriteAt([]byte("12345678"), 0)
	if n != 5 || !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("wrote %d, %v", n, err)
	}
	if got := content(t, f, name); got != "12345" {
		t.Errorf("on disk %q", got)
	}
	write(t, file, 5, "678")

	// Case: reads can fail, and only modifying calls are numbered.
	before := f.Ops()
	f.SetHook(Chain(nilHook, Fail(On(OpRead, "*"), syscall.EIO)))
	if _, err := file.ReadAt(make([]byte, 1), 0); !errors.Is(err, syscall.EIO) {
		t.Errorf("read: %v", err)
	}
	if f.Ops() != before {
		t.Errorf("a read was numbered")
	}

	// Case: the free space follows the capacity.
	f.SetCapacity(10)
	if free, total, err := f.Free("/"); free != 2 || total != 10 || err != nil {
		t.Errorf("free %d of %d, %v", free, total, err)
	}
	ok(t, errors.Join(file.Sync(), f.SyncDir("/")))

	// Case: after a power cut nothing reaches the disk.
	f.SetHook(Fail(On(OpWrite, "*"), ErrPowerCut))
	for range 2 {
		if _, err := file.WriteAt([]byte("X"), 0); !errors.Is(err, ErrPowerCut) {
			t.Errorf("got %v", err)
		}
		f.SetHook(nil)
	}
	if _, err := f.Stat(name); !errors.Is(err, ErrPowerCut) {
		t.Errorf("stat after the cut: %v", err)
	}
	if got := content(t, f.CrashClone(rand.New(rand.NewPCG(1, 1)), KeepNone()), name); got != "12345678" {
		t.Errorf("on disk %q", got)
	}
}

func nilHook(Op) error { return nil }
