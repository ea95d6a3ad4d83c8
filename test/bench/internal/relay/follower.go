package relay

import (
	"cmp"
	"encoding/binary"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// follow stores the leader's requests. It needs one thread and three system calls for all requests that are waiting:
// a read, a synchronous write, and the answer, which is the number of bytes that it has stored so far.
func follow(listener *net.TCPListener, file *ring, ready func()) error {
	buf, err := newBuffer()
	if err != nil {
		return err
	}
	ready()
	leader, err := acceptBlocking(listener)
	if err != nil {
		return err
	}
	answer := make([]byte, 8)
	for stored := 0; ; {
		frames, err := readFrames(leader, buf)
		if err != nil {
			return err
		}
		for frame := range eachFrame(frames) {
			if _, _, err := decode(frame); err != nil {
				return err
			}
		}
		blocks := padded(frames)
		if err := file.write(file.reserve(len(blocks)), blocks); err != nil {
			return err
		}
		stored += len(frames)
		binary.BigEndian.PutUint64(answer, uint64(stored))
		if _, err := leader.Write(answer); err != nil {
			return err
		}
	}
}

// acceptBlocking returns a connection that bypasses Go's poller, which would add two system calls to each wait.
func acceptBlocking(listener *net.TCPListener) (*os.File, error) {
	conn, err := listener.AcceptTCP()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	var fd int
	failed := raw.Control(func(polled uintptr) { fd, err = unix.Dup(int(polled)) })
	if err := cmp.Or(failed, err); err != nil {
		return nil, err
	}
	if err := unix.SetNonblock(fd, false); err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), "leader"), nil
}
