package volume

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// deviceBytes is the size of every volume. Only written blocks take space.
const deviceBytes = 16 << 30

// The parts of linux/fuse.h that a file under a loop device needs.
const (
	opForget, opGetattr, opOpen, opRead, opWrite, opStatfs, opRelease = 2, 3, 14, 15, 16, 17, 18
	opFsync, opInit, opInterrupt, opBatchForget, opFallocate          = 20, 26, 36, 42, 43

	inHeaderBytes, outHeaderBytes, writeInBytes = 40, 16, 40
	initBigWrites, initMaxPages, openDirectIO   = 1 << 5, 1 << 22, 1
)

type (
	initOut struct {
		Major, Minor, MaxReadahead, Flags, _, MaxWrite, _ uint32
		MaxPages                                          uint16
		_                                                 [34]byte
	}
	attrOut struct {
		ValidSeconds, _, Inode, Size uint64
		_                            [44]byte
		Mode, Links                  uint32
		_                            [20]byte
	}
	openOut struct {
		Handle   uint64
		Flags, _ uint32
	}
	statfsOut struct {
		_                              [40]byte
		BlockSize, NameBytes, Fragment uint32
		_                              [28]byte
	}
)

var native = binary.NativeEndian

// device is a FUSE file system with only one file. It serves one request at a time, as the loop device sends them.
type device struct {
	throttle
	fuse int
	// image has the contents. It has no name and is never synced, so the disk under it does not slow the model down.
	image *os.File
}

func mountDevice(base string, limits Limits) (*device, error) {
	image, err := os.CreateTemp(base, "image")
	if err != nil {
		return nil, err
	}
	if err := errors.Join(os.Remove(image.Name()), image.Truncate(deviceBytes)); err != nil {
		return nil, err
	}
	fuse, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/fuse: %w", err)
	}
	options := fmt.Sprintf("fd=%d,rootmode=%o,user_id=0,group_id=0,max_read=%d", fuse, unix.S_IFREG, maxRequestBytes)
	err = unix.Mount("volume", filepath.Join(base, deviceName), "fuse", unix.MS_NOSUID|unix.MS_NODEV, options)
	if err != nil {
		return nil, fmt.Errorf("mount: %w", err)
	}
	return &device{throttle: throttle{Limits: limits}, fuse: fuse, image: image}, nil
}

// serve answers requests until the file is unmounted and closed.
func (d *device) serve() error {
	in, out := make([]byte, maxRequestBytes+4096), make([]byte, outHeaderBytes+maxRequestBytes)
	for {
		n, err := unix.Read(d.fuse, in)
		switch {
		case errors.Is(err, unix.ENODEV):
			return nil
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return err
		}
		op := native.Uint32(in[4:])
		if op == opForget || op == opBatchForget || op == opInterrupt { // these get no answer
			continue
		}
		size, err := d.answer(op, in[inHeaderBytes:n], out[outHeaderBytes:])
		var code unix.Errno
		if err != nil {
			size, code = 0, unix.EIO
			errors.As(err, &code)
		}
		native.PutUint32(out, uint32(outHeaderBytes+size))
		native.PutUint32(out[4:], -uint32(code))
		copy(out[8:outHeaderBytes], in[8:]) // the id of the request
		if _, err := unix.Write(d.fuse, out[:outHeaderBytes+size]); err != nil && !errors.Is(err, unix.ENOENT) {
			return err
		}
	}
}

// answer executes a request, and puts the body of its answer into out.
func (d *device) answer(op uint32, in, out []byte) (size int, err error) {
	now := time.Now()
	offset := func() int64 { return int64(native.Uint64(in[8:])) }
	switch op {
	case opInit:
		return binary.Encode(out, native, initOut{Major: 7, Minor: 31, Flags: initBigWrites | initMaxPages,
			MaxWrite: maxRequestBytes, MaxPages: uint16(maxRequestBytes / os.Getpagesize())})
	case opGetattr:
		return binary.Encode(out, native, attrOut{ValidSeconds: 3600, Inode: 1, Size: deviceBytes,
			Mode: unix.S_IFREG | 0o600, Links: 1})
	case opStatfs:
		return binary.Encode(out, native, statfsOut{BlockSize: 4096, NameBytes: 255, Fragment: 4096})
	case opOpen:
		return binary.Encode(out, native, openOut{Flags: openDirectIO})
	case opRelease:
		return 0, nil
	case opRead:
		size, err = unix.Pread(int(d.image.Fd()), out[:native.Uint32(in[16:])], offset())
		sleepUntil(d.admit(now, size))
		return size, err
	case opWrite:
		written, err := d.image.WriteAt(in[writeInBytes:], offset())
		sleepUntil(d.admit(now, written))
		native.PutUint32(out, uint32(written))
		return 8, err
	case opFsync:
		sleepUntil(now.Add(d.Sync))
		return 0, nil
	case opFallocate: // a discard, or a range of zeros
		return 0, unix.Fallocate(int(d.image.Fd()), native.Uint32(in[24:]), offset(), int64(native.Uint64(in[16:])))
	}
	return 0, unix.ENOSYS
}
