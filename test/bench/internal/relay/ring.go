package relay

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// blockBytes is the alignment of direct I/O.
const blockBytes = 4 << 10

// ring is a file that is overwritten in a circle. A position counts all bytes since the start, so it never repeats.
type ring struct {
	file *os.File
	size int64
	// next is the first position that is not reserved.
	next int64
}

// openRing opens a file and fills it, unless it has its size already. It uses direct I/O if the file system has it.
func openRing(path string, size int64) (*ring, error) {
	if size < bufferBytes {
		return nil, fmt.Errorf("a file of %d bytes is too small: it needs at least %d", size, bufferBytes)
	}
	const flags = os.O_CREATE | os.O_WRONLY | unix.O_DSYNC
	file, err := os.OpenFile(path, flags|unix.O_DIRECT, 0o600)
	if errors.Is(err, unix.EINVAL) {
		file, err = os.OpenFile(path, flags, 0o600)
	}
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	filler, err := newBuffer()
	for at := info.Size(); at < size && err == nil; at += bufferBytes {
		_, err = file.WriteAt(filler[:min(bufferBytes, size-at)], at)
	}
	return &ring{file: file, size: size}, err
}

// newBuffer returns aligned memory whose pages are present. It is not zero, because a virtual disk may not store zeros.
func newBuffer() ([]byte, error) {
	buf, err := unix.Mmap(-1, 0, bufferBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return nil, err
	}
	_ = unix.Madvise(buf, unix.MADV_HUGEPAGE) // small pages work too
	for i := 0; i < len(buf); i += blockBytes {
		buf[i] = 1
	}
	return buf, nil
}

// padded extends the start of a buffer to complete blocks.
func padded(data []byte) []byte { return data[:(len(data)+blockBytes-1)/blockBytes*blockBytes] }

// reserve returns the position for the next blocks. It skips the rest of the file if they don't fit there.
func (r *ring) reserve(bytes int) (position int64) {
	if left := r.size - r.next%r.size; left < int64(bytes) {
		r.next += left
	}
	position = r.next
	r.next += int64(bytes)
	return position
}

// write makes adjacent blocks durable with one system call.
func (r *ring) write(position int64, parts ...[]byte) error {
	want := 0
	for _, part := range parts {
		want += len(part)
	}
	n, err := unix.Pwritev(int(r.file.Fd()), parts, position%r.size)
	if err == nil && n != want {
		err = fmt.Errorf("wrote %d of %d bytes to %s", n, want, r.file.Name())
	}
	return err
}
