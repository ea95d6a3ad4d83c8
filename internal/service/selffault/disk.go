package selffault

import (
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop/storage/vfs"
)

// Disk delays syncs, which then succeed as usual. The zero value delays nothing. It is safe for concurrent use.
type Disk struct {
	slow atomic.Pointer[slowness]
}

type slowness struct {
	delay time.Duration
	until time.Time
}

// Slow makes each sync take longer by delay, from now on and for length. It replaces an earlier call.
func (d *Disk) Slow(delay, length time.Duration) {
	d.slow.Store(&slowness{delay, time.Now().Add(length)})
}

// BeforeSync waits for the delay of one sync, but not beyond the end of the fault.
func (d *Disk) BeforeSync() {
	if s := d.slow.Load(); s != nil {
		time.Sleep(min(s.delay, time.Until(s.until)))
	}
}

// FS returns a file system that calls BeforeSync before each sync of a file or a directory.
func (d *Disk) FS(inner vfs.FS) vfs.FS { return slowFS{inner, d} }

type slowFS struct {
	vfs.FS
	disk *Disk
}

func (s slowFS) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return slowFile{f, s.disk}, nil
}

func (s slowFS) Create(name string) (vfs.File, error)    { return s.wrap(s.FS.Create(name)) }
func (s slowFS) CreateNew(name string) (vfs.File, error) { return s.wrap(s.FS.CreateNew(name)) }
func (s slowFS) Open(name string) (vfs.File, error)      { return s.wrap(s.FS.Open(name)) }
func (s slowFS) OpenRW(name string) (vfs.File, error)    { return s.wrap(s.FS.OpenRW(name)) }

// SameFile unwraps f, because the inner file system recognizes only its own files.
func (s slowFS) SameFile(name string, f vfs.File) (bool, error) {
	if slow, ok := f.(slowFile); ok {
		f = slow.File
	}
	return s.FS.SameFile(name, f)
}

func (s slowFS) SyncDir(name string) error {
	s.disk.BeforeSync()
	return s.FS.SyncDir(name)
}

type slowFile struct {
	vfs.File
	disk *Disk
}

func (f slowFile) Sync() error {
	f.disk.BeforeSync()
	return f.File.Sync()
}

func (f slowFile) SyncData() error {
	f.disk.BeforeSync()
	return f.File.SyncData()
}
