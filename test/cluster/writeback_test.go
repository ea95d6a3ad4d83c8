//go:build cluster

package cluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/test/harness"
)

// anyLease is a lease view in which every epoch may act.
type anyLease struct{}

func (anyLease) Hold(_ vtop.Range, _ vtop.Epoch, _ vtop.FenceMode, fn func() error) error {
	return fn()
}

// A thin-provisioned disk runs out of blocks, so the kernel cannot write back the store's data. The process exits,
// the disk gets space, and a new process starts. It still sees the lost bytes in the page cache, and syncing them
// succeeds. All records that it reports as durable must nevertheless survive a power cut (I1).
func TestWriteBack_LostBytesAreNotReportedAsDurable(t *testing.T) {
	disk := harness.NewThinDisk(t, 128<<20)
	r := vtop.Range{Topic: vtop.UUID{1}}
	var store *storage.Store
	open := func() *storage.Log {
		t.Helper()
		var err error
		store, err = storage.Open(vfs.OS(), filepath.Join(disk.Dir, "store"),
			storage.Options{Fence: anyLease{}, TickInterval: -1, Reserve: 1})
		if err != nil {
			t.Fatal(err)
		}
		return store.Get(r)
	}
	// powerCut checks that all records reported as durable survive. A healthy log must end exactly there.
	powerCut := func(l *storage.Log) *storage.Log {
		t.Helper()
		reported, healthy := l.Durable(), l.Err() == nil
		disk.PowerCut()
		_ = store.Close()
		disk.Remount()
		l = open()
		if info := l.Info(); info.State != storage.StateHealthy || info.End < reported || healthy && info.End > reported {
			t.Fatalf("after the power cut the replica is %s and ends at %d, it had reported %d as durable: %s", info.State,
				info.End, reported, info.Reason)
		}
		return l
	}
	write := func(l *storage.Log, epoch vtop.Epoch, batches int) error {
		t.Helper()
		for range batches {
			b := batch.Build(batch.Spec{Records: []batch.Record{{Value: make([]byte, 10_000)}}})
			if _, _, err := l.AppendLead(epoch, b); err != nil {
				return err
			}
		}
		return l.Flush(context.Background())
	}

	open()
	l, err := store.Create(r, 1, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := write(l, 1, 50); err != nil {
		t.Fatal(err)
	}
	if _, err := l.CloseTail(1); err != nil { // continue in a new file; see Exhaust
		t.Fatal(err)
	}
	harness.Eventually(t, 2*time.Minute, "the segment is closed", func() error {
		if len(l.Closed()) == 0 {
			return errors.New("not yet")
		}
		return nil
	})
	refill := disk.Exhaust()
	if err := write(l, 1, 50); !errors.Is(err, vtop.ErrStorage) {
		t.Fatalf("the sync without blocks answered %v, want an error of the disk", err)
	}
	_ = store.Close() // it can't write its journal
	refill()
	tail := filepath.Join(disk.Dir, "store", "ranges", r.Topic.String()+"-0", "00000000000000000050.log")
	if lost, err := os.ReadFile(tail); err != nil || batch.Batch(lost).Check() != nil && len(lost) < 10_000 {
		t.Fatalf("the lost bytes are not in the cache, so that this test shows nothing: %d bytes, %v", len(lost), err)
	}

	l = open()
	if err := l.Reopen(); err != nil { // the kernel may have reported the failed write-back once more
		// Some kernels fail reads of the lost blocks until the next mount. The log must then stay out of service: an
		// unreadable block could also hold acknowledged records, so it must not be truncated (I8).
		if _, readErr := os.ReadFile(tail); !errors.Is(readErr, syscall.EIO) {
			t.Fatal(err)
		}
		t.Logf("mounting the disk again after: %v", err)
		if err := write(l, 2, 1); !errors.Is(err, vtop.ErrStorage) {
			t.Fatalf("a write to the unreadable log returned %v, want a disk error", err)
		}
		l = powerCut(l)
	}
	t.Logf("the next process reports %d of 100 records as durable", l.Durable())
	if l.Durable() < 50 {
		t.Errorf("%d records are left, 50 were synced", l.Durable())
	}
	if err := write(l, 2, 10); err != nil {
		t.Fatal(err)
	}
	powerCut(l)
	_ = store.Close()
}
