package vfs

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// osSyncer calls syncfs(2) on a descriptor that it keeps open. The kernel reports a failed write-back once to each
// descriptor that was open at the time, so a descriptor opened later could miss the error.
type osSyncer struct {
	dir *os.File
	dev uint64
}

// SyncFS supports only ext4 on Linux 6.13 or later.
//
//   - syncfs reports failed write-backs since 5.8, and journal and device flush errors since 5.17. Since 6.13, ext4
//     also returns an error after it was shut down or remounted read-only by an error. Earlier versions returned
//     success without syncing.
//   - ext4 ends a syncfs by flushing the device's cache, which other file systems may not do. The check uses the
//     type's name, because ext2 has the same magic number.
//   - ext4 delays block allocation. If allocation fails during syncfs, it drops the data and returns success. Syncer
//     therefore requires File.WriteOut, which allocates the blocks first.
func (osFS) SyncFS(name string) (_ Syncer, err error) {
	dir, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, dir.Close())
		}
	}()
	var st unix.Stat_t
	if err := control(dir, func(fd int) error { return unix.Fstat(fd, &st) }); err != nil {
		return nil, &os.PathError{Op: "fstat", Path: name, Err: err}
	}
	s := &osSyncer{dir: dir, dev: uint64(st.Dev)}
	if err := s.supported(); err != nil {
		return nil, fmt.Errorf("sync the file system of %s: %w", name, err)
	}
	if s.Sync() == nil { // the first sync may report an old, unrelated error
		return s, nil
	}
	if err := s.Sync(); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *osSyncer) supported() error {
	var uts unix.Utsname
	if err := unix.Uname(&uts); err != nil {
		return err
	}
	release := unix.ByteSliceToString(uts.Release[:])
	if !syncfsReportsErrors(release) {
		return fmt.Errorf("%w under Linux %s, want 6.13 or later", errors.ErrUnsupported, release)
	}
	mounts, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return fmt.Errorf("%w: the type of the file system is not known: %w", errors.ErrUnsupported, err)
	}
	defer mounts.Close()
	kind, err := mountType(mounts, unix.Major(s.dev), unix.Minor(s.dev))
	if err == nil && kind != "ext4" {
		err = fmt.Errorf("%w on %q, want ext4", errors.ErrUnsupported, kind)
	}
	return err
}

// syncfsReportsErrors reports whether a kernel release, such as "6.13.0-amd64", is recent enough.
func syncfsReportsErrors(release string) bool {
	var major, minor int
	if n, _ := fmt.Sscanf(release, "%d.%d", &major, &minor); n != 2 {
		return false
	}
	return major > 6 || major == 6 && minor >= 13
}

// mountType returns a device's file system type from /proc mountinfo, or "" if it is not listed. Each line has the
// form "id parent major:minor root point options tags… - type source options".
func mountType(mountinfo io.Reader, major, minor uint32) (string, error) {
	dev := fmt.Sprintf("%d:%d", major, minor)
	lines := bufio.NewScanner(mountinfo)
	for lines.Scan() {
		before, after, ok := strings.Cut(lines.Text(), " - ")
		left, right := strings.Fields(before), strings.Fields(after)
		if ok && len(left) > 2 && len(right) > 0 && left[2] == dev {
			return right[0], nil
		}
	}
	return "", lines.Err()
}

func (s *osSyncer) Sync() error {
	if err := control(s.dir, unix.Syncfs); err != nil {
		return &os.PathError{Op: "syncfs", Path: s.dir.Name(), Err: err}
	}
	return nil
}

// Covers compares devices, because another file system may be mounted or symlinked below the directory.
func (s *osSyncer) Covers(f File) bool {
	file, ok := f.(osFile)
	var st unix.Stat_t
	return ok && control(file.File, func(fd int) error { return unix.Fstat(fd, &st) }) == nil && uint64(st.Dev) == s.dev
}

func (s *osSyncer) Close() error { return s.dir.Close() }
