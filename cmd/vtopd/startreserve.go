package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/dustin/go-humanize"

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
func (d *daemon) keepStartReserve(ctx context.Context) {
	name := filepath.Join(d.cfg.DataDir, startReserveName)
	for pause := time.Duration(0); wait.Sleep(ctx, pause) == nil; pause = startReserveEvery {
		if _, full := d.node.FullDisk(); full {
			continue
		}
		if info, err := os.Stat(name); err == nil && info.Size() == startReserve {
			return
		}
		if err := vfs.WriteFileAtomic(vfs.OS(), name, make([]byte, startReserve)); err != nil {
			d.log.Warn("failed to reserve disk space for startup", "error", err)
		}
	}
}
