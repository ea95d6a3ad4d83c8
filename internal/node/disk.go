package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/internal/base/diskreserve"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/wait"
)

const (
	// startReserveName is a file that reserves startReserve bytes on the data disk. A node writes small files at
	// startup, so on a full disk it deletes this file first. It must be able to start, because only running nodes can
	// delete topics.
	startReserveName = "start-reserve"
	startReserve     = diskreserve.Start
	// startReserveEvery is how often the node checks whether the file fits on the disk.
	startReserveEvery = 10 * time.Second
	// fullDiskRetry is the longest pause between two attempts to start on a full disk.
	fullDiskRetry = 4 * time.Second
)

// noRoomToStart says how much space to free and where, after a write has failed on a full disk.
func noRoomToStart(dir string) (why string, free uint64) {
	free, _, err := vfs.OS().Free(dir)
	for at := dir; err != nil && at != filepath.Dir(at); { // a new node may have failed to create its directory
		at = filepath.Dir(at)
		free, _, err = vfs.OS().Free(at)
	}
	if free >= startReserve {
		return fmt.Sprintf("vtopd cannot start: the file system of %s has %s free, but reports no space: check its "+
			"inodes (df -i) and quotas", dir, humanize.IBytes(free)), free
	}
	return fmt.Sprintf("vtopd cannot start on a full disk: free %s (%d bytes) on the file system of %s, so that df "+
		"shows %s available", humanize.IBytes(startReserve-free), startReserve-free, dir,
		humanize.IBytes(startReserve)), free
}

// releaseStartReserve deletes the file if less than startReserve bytes are free.
func releaseStartReserve(dir string) error {
	free, _, err := vfs.OS().Free(dir)
	if errors.Is(err, fs.ErrNotExist) || err == nil && free >= startReserve {
		return nil
	}
	if err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(dir, startReserveName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// keepStartReserve creates the file as soon as the disk is not full. It returns when the file exists or ctx ends.
func (n *Node) keepStartReserve(ctx context.Context) {
	name := filepath.Join(n.cfg.DataDir, startReserveName)
	for pause := time.Duration(0); wait.Sleep(ctx, pause) == nil; pause = startReserveEvery {
		if _, full := n.Cluster.FullDisk(); full {
			continue
		}
		if info, err := os.Stat(name); err == nil && info.Size() == startReserve {
			return
		}
		if err := vfs.WriteFileAtomic(vfs.OS(), name, make([]byte, startReserve)); err != nil {
			n.log.Warn("failed to reserve disk space for startup", "error", err)
		}
	}
}

// startCluster tests the disk and starts the node. It retries while the test fails or the disk is full; meanwhile only
// the admin port is open, and reports the reason. If ctx ends first, it returns ErrInterrupted.
func (n *Node) startCluster(ctx context.Context, cfg cluster.Config) error {
	dir := cfg.DataDir
	for pause := time.Second; ; pause = min(2*pause, 30*time.Second) {
		if err := releaseStartReserve(dir); err != nil {
			n.log.Warn("failed to release the disk space reserved for startup", "error", err)
		}
		err := testWrite(dir)
		if err == nil {
			n.operators.SetStatus("starting")
			if n.Cluster, err = cluster.Start(cfg); !diskreserve.MentionsFull(err) {
				return err
			}
		}
		if diskreserve.MentionsFull(err) {
			pause = min(pause, fullDiskRetry)
			why, free := noRoomToStart(dir)
			n.operators.SetNoRoomToStart(why, dir, free, startReserve)
			n.log.Error("the disk is full; waiting for space", "dir", dir, "reason", why, "error", err, "retry", pause)
		} else {
			n.operators.SetStatus(fmt.Sprintf("data directory %s can't be written: %v", dir, err))
			n.log.Error("data directory can't be written and synced; waiting for the disk", "dir", dir, "error", err,
				"retry", pause)
		}
		if wait.Sleep(ctx, pause) != nil {
			return ErrInterrupted
		}
	}
}

// testWrite writes and fsyncs a file in the data directory.
func testWrite(dir string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	probe := filepath.Join(dir, "probe")
	if err := vfs.WriteFileAtomic(vfs.OS(), probe, []byte("vtop proves its disk\n")); err != nil {
		return err
	}
	return os.Remove(probe)
}
